//! Certificates that the operator makes: a CA, and what it signs.
//!
//! Pure: the time is an argument, and nothing is read or written. A certificate is renewed once two thirds of its life
//! are over. So an operator that does not run for a month does no harm.

pub mod ca;
pub mod chain;
pub mod leaf;
#[cfg(test)]
pub(crate) mod tests;

use jiff::{SignedDuration, Timestamp};
use rcgen::{CertificateParams, Issuer, KeyPair};
use telemetry::Secret;
use time::OffsetDateTime;
use x509_parser::pem::parse_x509_pem;

use crate::error::CertificateError;
use crate::spec::pod_template;

#[derive(Clone, PartialEq, Eq)]
pub struct CertifiedKey {
    pub certificate: String,
    pub key: Secret<String>,
}

impl CertifiedKey {
    /// Signs with the certificate and key of a CA.
    pub fn issuer(&self) -> Result<Issuer<'static, KeyPair>, CertificateError> {
        let unreadable = |error: rcgen::Error| CertificateError::Read {
            what: "a CA",
            detail: error.to_string(),
        };
        let key = KeyPair::from_pem(self.key.expose()).map_err(unreadable)?;
        Issuer::from_ca_cert_pem(&self.certificate, key).map_err(unreadable)
    }
}

/// Clocks differ, so a certificate is valid from this long before it was made.
const EARLIER: SignedDuration = SignedDuration::from_hours(1);

fn set_life(
    params: &mut CertificateParams,
    now: Timestamp,
    life: SignedDuration,
) -> Result<(), CertificateError> {
    let time = |at: Result<Timestamp, jiff::Error>| {
        let second = at.map(Timestamp::as_second).ok();
        second
            .and_then(|second| OffsetDateTime::from_unix_timestamp(second).ok())
            .ok_or(CertificateError::Time(now))
    };
    params.not_before = time(now.checked_sub(EARLIER))?;
    params.not_after = time(now.checked_add(life))?;
    Ok(())
}

/// Begin and end of a certificate.
fn life(what: &'static str, pem: &str) -> Result<(Timestamp, Timestamp), CertificateError> {
    let unreadable = |detail: String| CertificateError::Read { what, detail };
    let (_, pem) = parse_x509_pem(pem.as_bytes()).map_err(|error| unreadable(error.to_string()))?;
    let parsed = pem.parse_x509().map_err(|error| unreadable(error.to_string()))?;
    let validity = parsed.validity();
    let time = |at: x509_parser::time::ASN1Time| {
        Timestamp::from_second(at.timestamp()).map_err(|error| unreadable(error.to_string()))
    };
    Ok((time(validity.not_before)?, time(validity.not_after)?))
}

/// Whether two thirds of a certificate's life are over, or it is not valid yet.
fn is_due((begin, end): (Timestamp, Timestamp), now: Timestamp) -> bool {
    let life = end.duration_since(begin).saturating_sub(EARLIER);
    now < begin || end.duration_since(now) <= life / 3
}

/// The user is reminded this long before a certificate ends, and of one that is valid for less than three months in its
/// last quarter. Tools such as cert-manager have renewed it by then.
const REMINDER: SignedDuration = SignedDuration::from_hours(21 * 24);

/// When a certificate ends, if the user has to be reminded now.
pub fn ends_soon(pem: &str, now: Timestamp) -> Option<Timestamp> {
    let life = life("a certificate", pem).ok()?;
    has_to_remind(life, now).then_some(life.1)
}

fn has_to_remind((begin, end): (Timestamp, Timestamp), now: Timestamp) -> bool {
    end.duration_since(now) <= REMINDER.min(end.duration_since(begin) / 4)
}

/// A hash of a certificate, short enough for an annotation.
pub fn fingerprint(pem: &str) -> String {
    pod_template::hash(pem.trim())
}
