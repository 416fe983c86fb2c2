//! Sizes of volumes that Kubernetes refused.

use std::collections::HashMap;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;

/// After this time the operator tries again: the storage class may let volumes grow by then.
const RETRY_AFTER: SignedDuration = SignedDuration::from_mins(5);

/// The refusals, by the UID of the `PersistentVolumeClaim`.
#[derive(Default)]
pub struct RefusedSizes(HashMap<String, Refusal>);

struct Refusal {
    at: Timestamp,
    wanted: String,
    why: String,
}

impl RefusedSizes {
    pub fn why(&self, claim: &PersistentVolumeClaim, wanted: &str) -> Option<&str> {
        self.refusal(claim, wanted).map(|refusal| refusal.why.as_str())
    }

    /// Whether Kubernetes refused this size a short time ago.
    pub fn is_recent(&self, claim: &PersistentVolumeClaim, wanted: &str, now: Timestamp) -> bool {
        self.refusal(claim, wanted)
            .is_some_and(|refusal| now.duration_since(refusal.at) < RETRY_AFTER)
    }

    /// Notes the answer of Kubernetes to a request for this size: why it was refused, or nothing.
    pub fn note(
        &mut self,
        claim: &PersistentVolumeClaim,
        wanted: &str,
        refusal: Option<String>,
        at: Timestamp,
    ) {
        // An old refusal is of a PersistentVolumeClaim that is gone or has grown.
        self.0.retain(|_, other| at.duration_since(other.at) < RETRY_AFTER * 2);
        let Some(uid) = claim.uid() else { return };
        match refusal {
            Some(why) => self.0.insert(uid, Refusal { at, wanted: wanted.to_owned(), why }),
            None => self.0.remove(&uid),
        };
    }

    fn refusal(&self, claim: &PersistentVolumeClaim, wanted: &str) -> Option<&Refusal> {
        self.0.get(&claim.uid()?).filter(|refusal| refusal.wanted == wanted)
    }
}
