//! Certificates of servers and clients, signed by a CA.

use std::net::IpAddr;

use jiff::{SignedDuration, Timestamp};
use rcgen::{
    CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, KeyPair,
    KeyUsagePurpose, SanType,
};
use telemetry::Secret;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::pem::parse_x509_pem;

use crate::certificates::x509::{CertifiedKey, is_due, life, set_life};
use crate::error::CertificateError;

/// A year.
pub const LIFE: SignedDuration = SignedDuration::from_hours(365 * 24);

/// The use that a certificate is limited to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    Server,
    Client,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateRequest {
    /// Common name of the subject; empty for a certificate that names no user.
    pub common_name: String,
    /// DNS names and IP addresses.
    pub names: Vec<String>,
    /// Extended key usage.
    pub purpose: Purpose,
}

impl CertificateRequest {
    /// Signs a certificate with a new key, valid for a year.
    #[cfg(test)]
    pub fn sign(
        &self,
        ca: &CertifiedKey,
        now: Timestamp,
    ) -> Result<CertifiedKey, CertificateError> {
        self.sign_for(LIFE, ca, now)
    }

    pub fn sign_for(
        &self,
        life: SignedDuration,
        ca: &CertifiedKey,
        now: Timestamp,
    ) -> Result<CertifiedKey, CertificateError> {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        match self.common_name.as_str() {
            // A certificate without other names must have a subject (RFC 5280, section 4.1.2.6).
            "" => params.distinguished_name.push(DnType::OrganizationName, "etcd clients"),
            name => params.distinguished_name.push(DnType::CommonName, name),
        }
        for name in &self.names {
            params.subject_alt_names.push(match name.parse() {
                Ok(address) => SanType::IpAddress(address),
                Err(_) => SanType::DnsName(name.as_str().try_into()?),
            });
        }
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![match self.purpose {
            Purpose::Server => ExtendedKeyUsagePurpose::ServerAuth,
            Purpose::Client => ExtendedKeyUsagePurpose::ClientAuth,
        }];
        params.use_authority_key_identifier_extension = true;
        set_life(&mut params, now, life)?;
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &ca.issuer()?)?.pem();
        Ok(CertifiedKey { certificate, key: Secret::new(key.serialize_pem()) })
    }

    /// Whether a stored certificate can stay: this CA has signed it for these names, its key fits, and less than
    /// two thirds of its life are over. A certificate that cannot be read is issued again.
    pub fn is_met_by(&self, stored: &CertifiedKey, ca: &CertifiedKey, now: Timestamp) -> bool {
        let pem = &stored.certificate;
        let is_fresh = life("a certificate", pem).is_ok_and(|life| !is_due(life, now));
        is_fresh && has_its_key(stored) && self.is_signed(pem, ca).unwrap_or(false)
    }

    fn is_signed(&self, pem: &str, ca: &CertifiedKey) -> Option<bool> {
        let (_, leaf) = parse_x509_pem(pem.as_bytes()).ok()?;
        let (_, issuer) = parse_x509_pem(ca.certificate.as_bytes()).ok()?;
        let (leaf, issuer) = (leaf.parse_x509().ok()?, issuer.parse_x509().ok()?);
        let names = match leaf.subject_alternative_name().ok()? {
            Some(names) => names.value.general_names.iter().map(name).collect(),
            None => Vec::new(),
        };
        // An IPv6 address has several forms.
        let canonical =
            |name: &String| name.parse().map_or(name.clone(), |it: IpAddr| it.to_string());
        let wanted: Vec<_> = self.names.iter().map(canonical).collect();
        let is_same_key = ca_key(&leaf) == subject_key(&issuer);
        let has_unwanted_user =
            self.common_name.is_empty() && leaf.subject().iter_common_name().next().is_some();
        Some(
            is_same_key
                && leaf.issuer() == issuer.subject()
                && names == wanted
                && !has_unwanted_user,
        )
    }
}

fn name(name: &GeneralName<'_>) -> String {
    match name {
        GeneralName::DNSName(name) => (*name).to_owned(),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            let address = v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from));
            address.map_or_else(|_| String::new(), |address| address.to_string())
        }
        other => other.to_string(),
    }
}

/// Whether certificate and key belong together. With others etcd refuses every connection.
fn has_its_key(CertifiedKey { certificate, key }: &CertifiedKey) -> bool {
    let own = (certificate.as_bytes(), key.expose().as_bytes());
    etcd::Tls::from_pem(certificate.as_bytes(), Some(own)).is_ok()
}

/// The key that has signed a certificate, as the certificate names it.
pub(crate) fn ca_key<'a>(leaf: &'a X509Certificate<'a>) -> Option<&'a [u8]> {
    leaf.iter_extensions().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(id) => Some(id.key_identifier.as_ref()?.0),
        _ => None,
    })
}

/// The key of a CA, as its certificate names it.
pub(crate) fn subject_key<'a>(issuer: &'a X509Certificate<'a>) -> Option<&'a [u8]> {
    issuer.iter_extensions().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0),
        _ => None,
    })
}
