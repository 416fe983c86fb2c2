//! A problem with certificates or credentials, for a condition.

use api::names::condition::{self, reason};

/// What is wrong, and what the user has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateProblem {
    /// Type of the condition.
    pub condition: &'static str,
    /// Reason of the condition.
    pub reason: &'static str,
    /// One sentence.
    pub message: String,
    /// A member that starts now would fail, or the other members would refuse it.
    pub concerns_members: bool,
}

impl CertificateProblem {
    /// A Secret or a key of it is missing.
    pub fn missing(message: String) -> Self {
        Self::new(condition::TLS_READY, reason::CERTIFICATE_MISSING, message)
    }

    /// A certificate cannot be used.
    pub fn unusable(message: String) -> Self {
        Self::new(condition::TLS_READY, reason::CERTIFICATE_UNUSABLE, message)
    }

    /// `spec.auth.rootSecret` cannot be used.
    pub fn user(message: String) -> Self {
        Self::new(condition::AUTH_READY, reason::SECRET_UNUSABLE, message).of_operator()
    }

    /// `spec.etcd.jwt.keySecret` cannot be used.
    pub fn token_key(message: String) -> Self {
        Self::new(condition::AUTH_READY, reason::TOKEN_KEY_UNUSABLE, message).of_operator()
    }

    /// The Secret for applications cannot be written.
    pub fn connection(message: String) -> Self {
        Self::new(condition::DEGRADED, reason::SECRET_UNUSABLE, message).of_operator()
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

    fn new(condition: &'static str, reason: &'static str, message: String) -> Self {
        Self { condition, reason, message, concerns_members: true }
    }
}
