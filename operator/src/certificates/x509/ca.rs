//! A certificate authority (CA), and how its successor takes over without a refused connection.
//!
//! The successor signs once everybody trusts it. [`TrustedBy`] says when that is:
//!
//! ```text
//! sidecars   signs    A ──────────────────────────────────> B
//!            trusted  A ── A is due ──> A + B ── a week ──> B + A
//!
//! etcd       signs    A ───────────────────────────────────────────────────────> B
//!            trusted  A + B ── A is due, and every member has started with B ──> B + A + C
//! ```
//!
//! After a leak, A and B are retired. Each of the two arrows needs new pods:
//!
//! ```text
//! etcd       signs    A ──────────> C
//!            trusted  A + B + C ──> C + D, and clients also trust A ──> C + D
//! ```

use jiff::{SignedDuration, Timestamp};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, KeyPair, KeyUsagePurpose,
};
use telemetry::Secret;

use crate::certificates::x509::{
    CertifiedKey, EARLIER, chain, fingerprint, is_due, life, set_life,
};
use crate::error::CertificateError;

/// How long sidecars and the operator trust a successor before it signs. A changed Secret reaches a pod within two
/// minutes. The rest is for times without an operator.
const WEEK: SignedDuration = SignedDuration::from_hours(7 * 24);
const WHAT: &str = "a CA";

pub const OF_SIDECARS: CaOptions<'static> = CaOptions {
    name: "etcd-operator",
    life: SignedDuration::from_hours(10 * 365 * 24),
    trusted_by: TrustedBy::Sidecars,
};

#[derive(Clone, PartialEq, Eq)]
pub struct CertificateAuthority {
    /// Signs now.
    pub current: CertifiedKey,
    /// Signs next. It is trusted already.
    pub next: Option<CertifiedKey>,
    /// All trusted certificates, as PEM. They include the previous CA, whose signatures are still in use.
    pub trusted: String,
    /// The certificates, as PEM, of the CAs that may have leaked. Empty once no member trusts them.
    pub retired: String,
}

#[derive(Clone, Copy, Debug)]
pub struct CaOptions<'a> {
    /// Common name in the certificate.
    pub name: &'a str,
    pub life: SignedDuration,
    pub trusted_by: TrustedBy<'a>,
}

/// The programs that must trust a successor before it signs.
#[derive(Clone, Copy, Debug)]
pub enum TrustedBy<'a> {
    /// Sidecars and the operator read a changed bundle while they run. So they trust a successor after a week.
    Sidecars,
    /// etcd reads its bundle only when it starts. So the successor is made together with the CA, years before
    /// it signs. Here are the annotations [`TRUSTS`](api::names::annotations::TRUSTS) of the members' pods.
    Members(&'a [String]),
}

impl CaOptions<'_> {
    /// Whether every program trusts this successor.
    fn is_trusted(&self, next: &CertifiedKey, now: Timestamp) -> Result<bool, CertificateError> {
        match self.trusted_by {
            TrustedBy::Sidecars => {
                let (begin, _) = life(WHAT, &next.certificate)?;
                Ok(now.duration_since(begin) >= WEEK + EARLIER)
            }
            TrustedBy::Members(pods) => {
                let next = fingerprint(&next.certificate);
                Ok(pods.iter().all(|pod| pod.split(',').any(|one| one == next)))
            }
        }
    }
}

impl CertificateAuthority {
    pub fn first(options: &CaOptions<'_>, now: Timestamp) -> Result<Self, CertificateError> {
        let current = make(options.name, options.life, now)?;
        let first = Self {
            trusted: current.certificate.clone(),
            current,
            next: None,
            retired: String::new(),
        };
        Ok(first.rotated(options, now)?.unwrap_or(first))
    }

    /// Whether it is retired or two thirds of its life are over, so that the successor has to sign.
    pub fn is_due(&self, now: Timestamp) -> Result<bool, CertificateError> {
        Ok(self.is_retired(&self.current.certificate)
            || is_due(life(WHAT, &self.current.certificate)?, now))
    }

    /// Retires all that is trusted now. The successor's key is in the same Secret, so it may have leaked too.
    #[must_use]
    pub fn retire(self) -> Self {
        Self { retired: self.trusted.clone(), next: None, ..self }
    }

    /// Whether the CA that signs was made before this time.
    pub fn is_older_than(&self, time: Timestamp) -> bool {
        !life(WHAT, &self.current.certificate)
            .is_ok_and(|(begin, _)| time.duration_since(begin) <= EARLIER)
    }

    fn is_retired(&self, certificate: &str) -> bool {
        self.retired.contains(certificate.trim())
    }

    /// The CAs whose clients a member that starts now accepts.
    pub fn accepted(&self) -> String {
        if self.retired.is_empty() || self.is_retired(&self.current.certificate) {
            return self.trusted.clone();
        }
        chain::each(&self.trusted)
            .filter(|one| !self.is_retired(one))
            .flat_map(|one| [one, "\n"])
            .collect()
    }

    /// The [fingerprints](fingerprint) of the CAs that members must forget now.
    pub fn unwanted(&self) -> Vec<String> {
        let is_replaced = !self.is_retired(&self.current.certificate);
        chain::each(&self.retired).filter(|_| is_replaced).map(fingerprint).collect()
    }

    /// The CA with the successor that it lacks, or with the one that signs from now on. `None` if nothing
    /// changes.
    pub fn rotated(
        &self,
        options: &CaOptions<'_>,
        now: Timestamp,
    ) -> Result<Option<Self>, CertificateError> {
        let is_due = self.is_due(now)?;
        let Some(next) = &self.next else {
            let life = match options.trusted_by {
                TrustedBy::Sidecars if !is_due => return Ok(None),
                TrustedBy::Members(_) if !self.is_retired(&self.current.certificate) => {
                    // It signs when most of this CA's life is over.
                    options.life * 2
                }
                _ => options.life,
            };
            let next = make(options.name, life, now)?;
            let trusted = format!("{}{}", self.trusted, next.certificate);
            return Ok(Some(Self { next: Some(next), trusted, ..self.clone() }));
        };
        if let (TrustedBy::Members(pods), unwanted @ [_, ..]) =
            (options.trusted_by, self.unwanted().as_slice())
            && !pods.iter().any(|pod| unwanted.iter().any(|one| pod.contains(one)))
        {
            return Ok(Some(Self {
                trusted: self.accepted(),
                retired: String::new(),
                ..self.clone()
            }));
        }
        if !is_due || !options.is_trusted(next, now)? {
            return Ok(None);
        }
        let trusted = format!("{}{}", next.certificate, self.current.certificate);
        let signs =
            Self { current: next.clone(), next: None, trusted, retired: self.retired.clone() };
        Ok(Some(signs.rotated(options, now)?.unwrap_or(signs)))
    }

    /// The successor, as its [fingerprint], if it has to sign and some members do not trust it yet. Only after
    /// [`Self::rotated`]: a trusted successor signs by then.
    pub fn awaited(&self, now: Timestamp) -> Result<Option<String>, CertificateError> {
        let next = self.next.as_ref().map(|next| fingerprint(&next.certificate));
        Ok(if self.is_due(now)? { next } else { None })
    }

    /// The annotation [`TRUSTS`](api::names::annotations::TRUSTS) of a pod that starts now.
    pub fn annotation(&self) -> String {
        let all = std::iter::once(&self.current).chain(&self.next);
        all.map(|one| fingerprint(&one.certificate)).collect::<Vec<_>>().join(",")
    }
}

pub fn make(
    name: &str,
    life: SignedDuration,
    now: Timestamp,
) -> Result<CertifiedKey, CertificateError> {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    set_life(&mut params, now, life)?;
    let key = KeyPair::generate()?;
    let certificate = params.self_signed(&key)?.pem();
    Ok(CertifiedKey { certificate, key: Secret::new(key.serialize_pem()) })
}
