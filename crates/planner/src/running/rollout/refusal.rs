//! Reads why the API server refuses a new member. Its status code is the same for a quota and a policy.

/// Whether a policy or a validation rule has refused an object in these words, so that only a person can help. Room in a
/// quota, an object that it names and the operator's role may still arrive, and the API server may be starting.
pub fn refusal_needs_user(message: &str) -> bool {
    let passing = ["not found", "cannot create resource", "not yet ready", "at this time"];
    matches!(Refused::of(message), Refused::Claim | Refused::Pod)
        && !passing.iter().any(|words| message.contains(words))
}

/// What was refused, and why.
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
        let has_any = |words: &[&str]| words.iter().any(|it| message.contains(it));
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

    pub(super) fn object(self) -> &'static str {
        match self {
            Self::ClaimOverQuota | Self::Claim => "the new member's PVC",
            Self::PodOverQuota | Self::PodWithoutObject | Self::Pod => "a pod with this template",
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
