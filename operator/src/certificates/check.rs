//! Checks one certificate of the user as etcd and the operator will check it. Pure.

use jiff::Timestamp;
use rustls::CertificateError;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use x509_parser::certificate::X509Certificate;
use x509_parser::error::X509Error;
use x509_parser::parse_x509_certificate;
use x509_parser::x509::X509Version;

use crate::certificates::secrets::SecretContent;
use crate::certificates::x509::chain;

/// How a certificate is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateUse<'a> {
    As(&'a str),
    ByClient,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusedCertificate {
    pub message: String,
    /// Only the names are wrong, so that other names may be covered.
    pub is_name: bool,
}

/// Whether key and certificates can be read, and fit.
pub fn readable(content: &SecretContent) -> Result<etcd::Tls, RefusedCertificate> {
    let own = (content.certificate.as_bytes(), content.key.expose().as_bytes());
    etcd::Tls::from_pem(content.ca_bundle.as_bytes(), Some(own))
        .map_err(|error| refused(content, &error.to_string(), false))
}

/// Whether etcd takes a client with this certificate for its user root.
pub fn is_of_root(content: &SecretContent) -> bool {
    common_name(content).is_some_and(|name| name == etcd::ROOT)
}

/// The user that etcd takes a client with this certificate for. Go uses the last of several names.
pub fn common_name(content: &SecretContent) -> Option<String> {
    let own = CertificateDer::from_pem_slice(content.certificate.as_bytes()).ok()?;
    let (_, own) = parse_x509_certificate(&own).ok()?;
    let name = own.subject().iter_common_name().last()?.as_str().ok()?;
    (!name.is_empty()).then(|| name.to_owned())
}

/// Whether a program with the CAs of `trusts` accepts the certificate at this time.
pub fn accepted(
    content: &SecretContent,
    trusts: &SecretContent,
    shown: CertificateUse<'_>,
    now: Timestamp,
) -> Result<(), RefusedCertificate> {
    let outcome = verified(&content.certificate, &trusts.ca_bundle, shown, now);
    outcome.map_err(|error| explained(content, trusts, shown, &error))?;
    let links = chain::links(&content.certificate, &trusts.ca_bundle);
    let has_ended = |link: &&chain::ParsedCertificate| link.is_ca && link.until < now;
    let Some(ca) = links.iter().find(has_ended) else { return Ok(()) };
    let ended = ca.until.strftime("%Y-%m-%d");
    let (bundle, secret) = (trusts.keys.ca_bundle, &trusts.secret);
    let why = format!("its CA, in {bundle} of Secret {secret}, expired on {ended}");
    Err(refused(content, &why, false))
}

fn verified(
    chain: &str,
    ca_bundle: &str,
    shown: CertificateUse<'_>,
    now: Timestamp,
) -> Result<(), rustls::Error> {
    let (own, between) = split(chain)?;
    if parse_x509_certificate(&own).is_ok_and(|(_, it)| it.version() == X509Version::V1) {
        return match shown {
            // Names are in an extension, and version 1 has none.
            CertificateUse::As(_) => Err(CertificateError::NotValidForName.into()),
            CertificateUse::ByClient => verified_v1(chain, ca_bundle, now).map_err(Into::into),
        };
    }
    let trusted = trust::Bundle::new(certificates(ca_bundle))?;
    let seconds = u64::try_from(now.as_second()).unwrap_or_default();
    let at = UnixTime::since_unix_epoch(std::time::Duration::from_secs(seconds));
    match shown {
        CertificateUse::As(host) => {
            let name = ServerName::try_from(host.to_owned())
                .map_err(|error| rustls::Error::General(error.to_string()))?;
            trusted.verify_server_cert(&own, &between, &name, &[], at)?;
        }
        CertificateUse::ByClient => trusted.accepts_client(&own, &between, at)?,
    }
    if is_for(&own, shown) { Ok(()) } else { Err(CertificateError::InvalidPurpose.into()) }
}

/// etcd accepts a client certificate of X.509 version 1, which webpki cannot read. This only predicts etcd's answer.
fn verified_v1(chain: &str, ca_bundle: &str, now: Timestamp) -> Result<(), CertificateError> {
    let (chain, ca_bundle) = (certificates(chain), certificates(ca_bundle));
    let (links, trusted) = (parsed(&chain), parsed(&ca_bundle));
    let mut next = links.first();
    // Certificates may have signed each other, so no more are followed than there are.
    for _ in &links {
        let Some(own) = next else { break };
        if now.as_second() < own.validity().not_before.timestamp() {
            return Err(CertificateError::NotValidYet);
        }
        if now.as_second() > own.validity().not_after.timestamp() {
            return Err(CertificateError::Expired);
        }
        if trusted.iter().any(|it| it.as_raw() == own.as_raw() || has_signed(it, own)) {
            return Ok(());
        }
        next = links.iter().find(|it| it.is_ca() && has_signed(it, own));
    }
    Err(CertificateError::UnknownIssuer)
}

fn parsed<'a>(all: &'a [CertificateDer<'static>]) -> Vec<X509Certificate<'a>> {
    all.iter().filter_map(|der| Some(parse_x509_certificate(der).ok()?.1)).collect()
}

/// A signature that cannot be checked here, such as one with P-521, is left to etcd.
fn has_signed(issuer: &X509Certificate<'_>, own: &X509Certificate<'_>) -> bool {
    issuer.subject().as_raw() == own.issuer().as_raw()
        && matches!(
            own.verify_signature(Some(issuer.public_key())),
            Ok(()) | Err(X509Error::SignatureUnsupportedAlgorithm)
        )
}

/// Whether the extended key usage fits. webpki does not check this if the certificate itself is trusted, and etcd does.
fn is_for(own: &CertificateDer<'_>, shown: CertificateUse<'_>) -> bool {
    let Ok((_, own)) = parse_x509_certificate(own) else { return false };
    match own.extended_key_usage() {
        Ok(Some(usage)) => {
            usage.value.any
                || match shown {
                    CertificateUse::As(_) => usage.value.server_auth,
                    CertificateUse::ByClient => usage.value.client_auth,
                }
        }
        _ => true,
    }
}

fn certificates(pem: &str) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).filter_map(Result::ok).collect()
}

fn split(
    chain: &str,
) -> Result<(CertificateDer<'static>, Vec<CertificateDer<'static>>), rustls::Error> {
    let mut all = certificates(chain).into_iter();
    let own =
        all.next().ok_or_else(|| rustls::Error::General("it contains no certificate".into()))?;
    Ok((own, all.collect()))
}

fn explained(
    content: &SecretContent,
    trusts: &SecretContent,
    shown: CertificateUse<'_>,
    error: &rustls::Error,
) -> RefusedCertificate {
    let rustls::Error::InvalidCertificate(why) = error else {
        return refused(content, &error.to_string(), false);
    };
    let is_name = matches!(
        why,
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }
    );
    let text = match why {
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "it has expired".to_owned()
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "it is not valid yet".to_owned()
        }
        _ if is_name => match shown {
            CertificateUse::As(host) => format!("it is not valid for {host}"),
            CertificateUse::ByClient => "it is not valid for this name".to_owned(),
        },
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            format!("{} of Secret {} does not contain its CA", trusts.keys.ca_bundle, trusts.secret)
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            match shown {
                CertificateUse::As(_) => {
                    "its extended key usage lacks server authentication".to_owned()
                }
                CertificateUse::ByClient => {
                    "its extended key usage lacks client authentication".to_owned()
                }
            }
        }
        other => other.to_string(),
    };
    refused(content, &text, is_name)
}

fn refused(content: &SecretContent, why: &str, is_name: bool) -> RefusedCertificate {
    let message = format!(
        "the certificate {} in Secret {} cannot be used: {why}; put a valid one into the same Secret",
        content.keys.certificate, content.secret
    );
    RefusedCertificate { message, is_name }
}

#[cfg(test)]
mod tests {
    use testbed::{V1_CA, V1_CERTIFICATE};

    use super::*;

    #[test]
    fn a_client_certificate_of_version_1_is_checked_like_any_other() {
        let check = |ca: &str, year: u32| {
            let now = format!("{year}-06-01T00:00:00Z").parse().unwrap();
            verified(V1_CERTIFICATE, ca, CertificateUse::ByClient, now)
        };
        assert_eq!(check(V1_CA, 2026), Ok(()));
        assert_eq!(check(V1_CA, 2019), Err(CertificateError::NotValidYet.into()));
        assert_eq!(check(V1_CA, 2121), Err(CertificateError::Expired.into()));
        let mut same_name = rcgen::CertificateParams::default();
        same_name.distinguished_name.push(rcgen::DnType::CommonName, "ca");
        let same_name = same_name.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
        assert_eq!(check(&same_name.pem(), 2026), Err(CertificateError::UnknownIssuer.into()));
    }
}
