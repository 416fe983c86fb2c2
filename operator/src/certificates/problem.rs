//! A problem with certificates or credentials, for a condition.

use api::names::reason::Reason;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateProblem {
    pub reason: Reason,
    pub message: String,
    /// A member that starts now would fail, or the other members would refuse it.
    pub concerns_members: bool,
}

impl CertificateProblem {
    /// A Secret or a key of it is missing.
    pub fn missing(message: String) -> Self {
        Self::new(Reason::CertificateMissing, message)
    }

    pub fn unusable(message: String) -> Self {
        Self::new(Reason::CertificateUnusable, message)
    }

    /// `spec.auth.rootSecret` cannot be used.
    pub fn user(message: String) -> Self {
        Self::new(Reason::SecretUnusable, message).of_operator()
    }

    /// `spec.etcd.jwt.keySecret` cannot be used.
    pub fn token_key(message: String) -> Self {
        Self::new(Reason::TokenKeyUnusable, message).of_operator()
    }

    /// The Secret for applications cannot be written.
    pub fn connection(message: String) -> Self {
        Self::new(Reason::ConnectionUnwritten, message).of_operator()
    }

    /// Both problems in one sentence, so that the user can correct them together.
    pub fn both(first: Option<Self>, second: Self) -> Self {
        match first {
            Some(first) => {
                let message = format!("{}; {}", first.message, second.message);
                Self { message, ..first }
            }
            None => second,
        }
    }

    /// Only connections of the operator and the sidecar to members are concerned.
    #[must_use]
    pub fn of_operator(self) -> Self {
        Self { concerns_members: false, ..self }
    }

    fn new(reason: Reason, message: String) -> Self {
        Self { reason, message, concerns_members: true }
    }
}
