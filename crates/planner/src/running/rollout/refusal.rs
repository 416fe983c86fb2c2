//! Classifies the API server's refusal of a new member's pod or PVC. It reads the message, because the status code is
//! the same for a quota and a policy.

use crate::values::revision::PodRefusal;

const OVER_QUOTA: [&str; 2] = ["exceeded quota", "status unknown for quota"];
const MISSING_OBJECT: [&str; 2] = ["not found", "no PriorityClass"];

/// Whether this refusal comes from a policy or a validation rule, so that only a person can help. A full quota does not
/// count, because it may have room later.
pub fn refusal_needs_user(message: &str) -> bool {
    // A missing object may still be created. These may pass without help too: the operator does not have its RBAC role
    // yet, or the API server is not ready for the request.
    let transient = ["cannot create resource", "not yet ready", "at this time"];
    ![&OVER_QUOTA[..], &MISSING_OBJECT, &transient].iter().any(|phrases| has_any(message, phrases))
}

fn has_any(message: &str, phrases: &[&str]) -> bool {
    phrases.iter().any(|phrase| message.contains(phrase))
}

/// What was refused, and why. `Claim` and `Pod` stand for all other reasons.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Refused {
    ClaimOverQuota,
    Claim,
    PodOverQuota,
    /// The pod names an object that does not exist, such as a `PriorityClass`.
    PodWithoutObject,
    Pod,
}

impl Refused {
    pub(super) fn of(PodRefusal { message, is_claim, .. }: &PodRefusal) -> Self {
        match (is_claim, has_any(message, &OVER_QUOTA)) {
            (true, true) => Self::ClaimOverQuota,
            (true, false) => Self::Claim,
            (false, true) => Self::PodOverQuota,
            (false, false) if has_any(message, &MISSING_OBJECT) => Self::PodWithoutObject,
            (false, false) => Self::Pod,
        }
    }

    pub(super) fn remedy(self) -> &'static str {
        match self {
            Self::ClaimOverQuota | Self::PodOverQuota => "raise the quota, or revert the change",
            Self::Claim => "correct spec.storage, or the policy that refuses it",
            Self::PodWithoutObject => "create what is missing, or correct spec.pod",
            Self::Pod => "correct spec.pod",
        }
    }
}
