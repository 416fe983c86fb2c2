//! Chains of certificates. etcd accepts a certificate only until the first of its chain ends, the CA included
//! (`isValid` in Go's `crypto/x509/verify.go`). webpki does not check when a CA ends.

use jiff::Timestamp;
use x509_parser::certificate::X509Certificate;
use x509_parser::parse_x509_certificate;
use x509_parser::pem::Pem;

use crate::certificates::x509::has_to_remind;
use crate::certificates::x509::leaf::{ca_key, subject_key};
use crate::spec::pod_template::hash;

const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";

/// One certificate of a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ParsedCertificate {
    pub from: Timestamp,
    pub until: Timestamp,
    /// It is trusted, and has signed another one of the chain.
    pub is_ca: bool,
}

impl ParsedCertificate {
    /// Whether the user has to be reminded of it.
    pub fn expires_soon(self, now: Timestamp) -> bool {
        has_to_remind((self.from, self.until), now)
    }
}

pub fn validity(certificate: &str) -> Option<ParsedCertificate> {
    validity_of_der(&read(certificate).first()?.contents)
}

/// A certificate as a handshake carries it.
pub fn validity_of_der(certificate: &[u8]) -> Option<ParsedCertificate> {
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    Some(link(&parsed, false))
}

/// The certificate, its intermediates and its CA, as far as `chain` and `ca_bundle` (PEM) hold them. The chain
/// ends before a certificate that cannot be read.
pub fn links(chain: &str, ca_bundle: &str) -> Vec<ParsedCertificate> {
    let (chain, trusted) = (read(chain), read(ca_bundle));
    let mut links = Vec::new();
    let mut next = chain.first();
    // Two certificates may name each other as issuer, so no more are followed than there are.
    for _ in &chain {
        let Some(pem) = next else { break };
        let Ok(own) = pem.parse_x509() else { break };
        links.push(link(&own, false));
        // A certificate that is trusted itself needs no issuer.
        if trusted.iter().any(|one| one.contents == pem.contents) {
            break;
        }
        let issuers = trusted.iter().filter_map(|one| one.parse_x509().ok());
        let issuers = issuers.filter(|one| has_signed(one, &own)).map(|one| link(&one, true));
        if let Some(ca) = issuers.max_by_key(|ca| ca.until) {
            links.push(ca);
            break;
        }
        let mut between = chain.iter().skip(1);
        next = between.find(|one| one.parse_x509().is_ok_and(|one| has_signed(&one, &own)));
    }
    links
}

/// The certificate of a chain that ends first, if the user has to be reminded of it now.
pub fn ending(chain: &str, ca_bundle: &str, now: Timestamp) -> Option<ParsedCertificate> {
    let all = links(chain, ca_bundle).into_iter();
    all.filter(|link| link.expires_soon(now)).min_by_key(|link| link.until)
}

/// A hash of subject and public key. Two certificates of a CA with the same hash verify the same signatures.
pub fn identity(certificate: &str) -> Option<String> {
    let (_, pem) = x509_parser::pem::parse_x509_pem(certificate.trim().as_bytes()).ok()?;
    let parsed = pem.parse_x509().ok()?;
    Some(hash(&format!("{:?} {:?}", parsed.subject().as_raw(), parsed.public_key().raw)))
}

/// The certificates of a bundle one by one, each as PEM.
pub fn each(bundle: &str) -> impl Iterator<Item = &str> {
    // Text between certificates is allowed, and ignored.
    let each = bundle.split_inclusive(END).filter(|one| one.contains(END));
    each.filter_map(|one| one.get(one.find(BEGIN)?..))
}

fn read(pem: &str) -> Vec<Pem> {
    Pem::iter_from_buffer(pem.as_bytes()).filter_map(Result::ok).collect()
}

fn link(certificate: &X509Certificate<'_>, is_ca: bool) -> ParsedCertificate {
    let validity = certificate.validity();
    // A certificate without an end has the last second of 9999 (RFC 5280, 4.1.2.5), which `Timestamp` cannot hold.
    let (first, last) = (Timestamp::MIN.as_second(), Timestamp::MAX.as_second());
    let time = |at: x509_parser::time::ASN1Time| {
        Timestamp::from_second(at.timestamp().clamp(first, last)).unwrap_or(Timestamp::MAX)
    };
    ParsedCertificate { from: time(validity.not_before), until: time(validity.not_after), is_ca }
}

/// Compares the names, and the keys if both certificates name them. The signature was verified before.
fn has_signed(issuer: &X509Certificate<'_>, own: &X509Certificate<'_>) -> bool {
    let is_named = issuer.subject().as_raw() == own.issuer().as_raw();
    let keys = ca_key(own).zip(subject_key(issuer));
    is_named && keys.is_none_or(|(wanted, key)| wanted == key)
}
