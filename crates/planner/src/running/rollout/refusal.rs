//! Classifies the API server's refusal of a new member's pod or PVC. It reads the message, because the status code is
//! the same for a quota and a policy.

/// Whether this refusal comes from a policy or a validation rule, so that only a person can help. A full quota does not
/// count, because it may have room later.
pub fn refusal_needs_user(message: &str) -> bool {
    // These may pass without help: the pod names an object that does not exist yet, the operator does not have its RBAC
    // role yet, or the API server is not ready for the request.
    let transient = ["not found", "cannot create resource", "not yet ready", "at this time"];
    matches!(Refused::of(message), Refused::Claim | Refused::Pod)
        && !transient.iter().any(|words| message.contains(words))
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
    pub(super) fn of(message: &str) -> Self {
        let has_any = |words: &[&str]| words.iter().any(|phrase| message.contains(phrase));
        // The operator adds the prefix "PVC: " if the message does not name the PVC itself.
        let is_claim = has_any(&["persistentvolumeclaims \"", "PersistentVolumeClaim \""])
            || message.starts_with("PVC: ");
        match (is_claim, has_any(&["exceeded quota", "status unknown for quota"])) {
            (true, true) => Self::ClaimOverQuota,
            (true, false) => Self::Claim,
            (false, true) => Self::PodOverQuota,
            (false, false) if has_any(&["not found", "no PriorityClass"]) => Self::PodWithoutObject,
            (false, false) => Self::Pod,
        }
    }

    /// Names the refused object in a message.
    pub(super) fn object(self) -> &'static str {
        match self {
            Self::ClaimOverQuota | Self::Claim => "the new member's PVC",
            Self::PodOverQuota | Self::PodWithoutObject | Self::Pod => "a pod with this template",
        }
    }

    /// Tells the user what to do.
    pub(super) fn remedy(self) -> &'static str {
        match self {
            Self::ClaimOverQuota | Self::PodOverQuota => "raise the quota, or revert the change",
            Self::Claim => "correct spec.storage, or the policy that refuses it",
            Self::PodWithoutObject => "create what is missing, or correct spec.pod",
            Self::Pod => "correct spec.pod",
        }
    }
}
