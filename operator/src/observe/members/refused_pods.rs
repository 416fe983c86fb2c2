//! Pods that Kubernetes refused: members' pods as the spec wants them, and pods that pull an image.

use std::collections::HashMap;

use jiff::{SignedDuration, Timestamp};
use planner::{PodRefusal, Record, Refusal};

/// After this time the operator tries again: a quota may have room by then, or a missing class may exist.
const ASK_AGAIN_AFTER: SignedDuration = SignedDuration::from_mins(1);
const FORGET_AFTER: SignedDuration = SignedDuration::from_mins(2);
/// What any refusal of a new member is remembered under.
pub const NEW_MEMBER: &str = "new member";

/// The refusals, by the template or the image that the pod was for.
#[derive(Default)]
pub struct RefusedPods(HashMap<String, LastRefusal>);

struct LastRefusal {
    refusal: PodRefusal,
    since: Timestamp,
    at: Timestamp,
}

/// What the refusal of a member is remembered under. Any new spec may be the remedy, also one with the same template.
pub fn member_key(template: &str, generation: Option<i64>) -> String {
    format!("{template}/{}", generation.unwrap_or_default())
}

impl RefusedPods {
    /// Why Kubernetes refused a pod with this template or image a short time ago. The operator does not try again yet.
    pub fn recent(&self, refused: &str, now: Timestamp) -> Option<&PodRefusal> {
        let last = self.0.get(refused)?;
        (now.duration_since(last.at) < ASK_AGAIN_AFTER).then_some(&last.refusal)
    }

    /// Why Kubernetes refuses the pod that pulls the image of the rollout. It stays while the operator tries again.
    pub fn pull(&self, record: &Record) -> Option<Refusal> {
        let image = &record.rollout.as_ref()?.to.reference;
        self.0
            .get(image)
            .map(|last| Refusal { why: last.refusal.message.clone(), since: last.since })
    }

    /// Why and since when this has been refused, also while the operator tries again.
    pub fn lasting(&self, refused: &str, now: Timestamp) -> Option<Refusal> {
        let last = self.0.get(refused).filter(|it| now.duration_since(it.at) < FORGET_AFTER)?;
        Some(Refusal { why: last.refusal.message.clone(), since: last.since })
    }

    pub fn forget(&mut self, refused: &[&str]) {
        self.0.retain(|key, _| !refused.contains(&key.as_str()));
    }

    pub fn note(&mut self, refused: &str, refusal: PodRefusal, at: Timestamp) {
        self.0.retain(|_, last| at.duration_since(last.at) < FORGET_AFTER);
        let since = self.0.get(refused).map_or(at, |last| last.since);
        self.0.insert(refused.to_owned(), LastRefusal { refusal, since, at });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::UNIX_EPOCH + SignedDuration::from_secs(second)
    }

    #[test]
    fn a_refusal_holds_for_a_minute_and_for_the_template_of_that_pod() {
        let mut refused = RefusedPods::default();
        refused.note("as-now", PodRefusal::of_pod("exceeded quota"), at(0));
        assert_eq!(refused.recent("as-now", at(59)), Some(&PodRefusal::of_pod("exceeded quota")));
        assert_eq!(refused.recent("as-now", at(60)), None);
        assert_eq!(refused.recent("other", at(1)), None);
        refused.note("other", PodRefusal::of_pod("why"), at(120));
        assert_eq!(refused.0.len(), 1, "old refusals are forgotten");
    }

    #[test]
    fn a_corrected_spec_does_not_inherit_a_refusal() {
        let mut refused = RefusedPods::default();
        refused.note(
            &member_key("same", Some(1)),
            PodRefusal::of_pod("the PVC is too large"),
            at(0),
        );
        assert!(refused.recent(&member_key("same", Some(1)), at(1)).is_some());
        assert_eq!(refused.recent(&member_key("same", Some(2)), at(1)), None);
    }

    #[test]
    fn a_refusal_that_is_repeated_lasts_since_the_first_one() {
        let image =
            |to: &str| planner::Image { reference: to.into(), version: "3.7.3".parse().unwrap() };
        let rollout = |to: &str| planner::Rollout {
            from: image(to),
            to: image(to),
            template: None,
            began: at(0),
            attempt: 0,
            backup: None,
            rolling: false,
            again: [].into(),
            replaced: [].into(),
            recreating: None,
            size: None,
            stopped: None,
        };
        let mut refused = RefusedPods::default();
        refused.note("etcd:v3.7.3", PodRefusal::of_pod("exceeded quota"), at(5));
        refused.note("etcd:v3.7.3", PodRefusal::of_pod("exceeded quota"), at(66));
        let pull = |to| refused.pull(&Record { rollout: Some(rollout(to)), ..Record::default() });
        assert_eq!(pull("etcd:v3.7.3").map(|it| it.since), Some(at(5)));
        assert_eq!(pull("etcd:v3.7.4"), None);
    }
}
