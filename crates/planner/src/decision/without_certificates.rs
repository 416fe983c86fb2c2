//! Limits a plan to the steps that are safe while a cluster's TLS certificates cannot be used.

use crate::values::input::UnusableCertificates;
use crate::values::observed::{Membership, Observed};
use crate::values::plan::{Phase, Plan, PodData, RecordChange, Requeue, Step};

/// Returns `plan` if the cluster is paused or the plan has a safe step. Otherwise it drops any step, and reports the
/// problem with the certificates.
///
/// If the members' certificates are unusable, a member that starts would not come up, so only steps that let clients
/// write again are safe, and only while etcd answers.
///
/// If only the operator's certificate is unusable, etcd may still accept the earlier one. While etcd answers, every
/// step is safe. Otherwise, only the steps that Kubernetes' state justifies are safe.
///
/// `is_stopping` says that all members should stop, for a hibernation or a restore in place.
pub(crate) fn limit(
    plan: Plan,
    certificates: &UnusableCertificates,
    is_stopping: bool,
    observed: &Observed,
) -> Plan {
    // A paused plan has no step to drop, and keeps its message.
    if plan.phase == Phase::Paused {
        return plan;
    }
    // `Known` takes a linearizable read, so a member that answers without a quorum does not count.
    let etcd_answers = matches!(observed.membership, Membership::Known(_));
    let is_safe = |step: &Step| match certificates {
        UnusableCertificates::OfMembers(_) => etcd_answers && resumes_writes(step, is_stopping),
        UnusableCertificates::OfOperator(_) => etcd_answers || needs_no_answer(step, observed),
    };
    if plan.step.as_ref().is_some_and(is_safe) {
        return plan;
    }
    Plan { step: None, message: certificates.message().to_owned(), requeue: Requeue::Later, ..plan }
}

/// Whether the step helps to call off a hibernation or a restore in place, for which etcd was frozen to refuse writes.
/// None of these steps starts or stops a member.
fn resumes_writes(step: &Step, is_stopping: bool) -> bool {
    match step {
        // These end the freeze, or remove a restore in place from the status. Its last stage is recorded as a recovery.
        Step::SetFrozen(false)
        | Step::SaveRecord(RecordChange::RecoveryCancelled | RecordChange::InPlace(None)) => true,
        // Recording a `failure` gives the restore up.
        Step::SaveRecord(RecordChange::InPlace(Some(restore))) => restore.failure.is_some(),
        // If the members should no longer stop, a change of this record leads back to a running cluster.
        Step::SaveRecord(RecordChange::Hibernation(_)) => !is_stopping,
        _ => false,
    }
}

/// Whether the step is justified without an answer from etcd.
///
/// Restarting a member on its volume is, because the membership stays. So is recording and rolling back an image whose
/// container has failed. A rollback after a timeout is not, since the operator may only be unable to reach the member.
/// Nor is a recovery, whose end the operator could not see.
fn needs_no_answer(step: &Step, observed: &Observed) -> bool {
    let has_failed = |number: &u32| {
        let change = observed.revisions.get(number).and_then(|revision| revision.change.as_ref());
        change.is_some_and(|change| change.failure.is_some())
    };
    match step {
        Step::CreatePod { data: PodData::Volume { .. }, .. } | Step::RecreatePod { .. } => true,
        Step::SetImage { number, .. } => has_failed(number),
        // Without an answer from etcd, only a rollback changes this record.
        Step::SaveRecord(RecordChange::Rollout(_)) => observed.revisions.keys().any(has_failed),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::values::revision::{Image, ImageChange, ImageFailure, MemberRevision};

    fn observed(failure: Option<ImageFailure>) -> Observed {
        let image = |version: &str| Image {
            reference: format!("etcd:{version}"),
            version: version.parse().unwrap(),
        };
        let since = "2026-11-24T10:00:00Z".parse().unwrap();
        let change = ImageChange {
            from: image("3.6.15"),
            since,
            again: false,
            back: false,
            started: true,
            failure,
        };
        let revision = MemberRevision {
            image: image("3.6.16"),
            reports: None,
            storage_version: None,
            lag: None,
            change: Some(change),
            pull: None,
            template: None,
            must_recreate: false,
            unschedulable: None,
            failure: None,
        };
        Observed { revisions: BTreeMap::from([(4, revision)]), ..Observed::default() }
    }

    /// The step that is left of a plan, and its message.
    fn held(
        step: &Step,
        certificates: &UnusableCertificates,
        observed: &Observed,
    ) -> (Option<Step>, String) {
        let plan = Plan::act(Phase::Healing, step.clone(), "as planned");
        let is_stopping = false;
        let plan = limit(plan, certificates, is_stopping, observed);
        (plan.step, plan.message)
    }

    /// The step by which member 4 returns on its volume.
    fn returns() -> Step {
        Step::CreatePod {
            number: 4,
            data: PodData::Volume { initial: [3, 4, 5].into(), marked: true },
        }
    }

    #[test]
    fn a_member_returns_on_its_volume_though_the_operator_has_no_certificate() {
        let ours = UnusableCertificates::OfOperator("it has expired".into());
        let theirs = UnusableCertificates::OfMembers("it has expired".into());
        let observed = observed(None);
        assert_eq!(held(&returns(), &ours, &observed), (Some(returns()), "as planned".into()));
        assert_eq!(held(&returns(), &theirs, &observed), (None, "it has expired".into()));
    }

    #[test]
    fn an_image_is_rolled_back_without_a_certificate_only_when_its_container_failed() {
        let ours = UnusableCertificates::OfOperator("it has expired".into());
        let image = Image { reference: "etcd:3.6.15".into(), version: "3.6.15".parse().unwrap() };
        let back = Step::SetImage { number: 4, image, again: false };
        let ended = ImageFailure { why: "etcd ended with 1".into(), ended: true };
        assert_eq!(held(&back, &ours, &observed(Some(ended))).0, Some(back.clone()));
        assert_eq!(held(&back, &ours, &observed(None)).0, None);
    }

    #[test]
    fn no_recovery_begins_whose_end_the_operator_could_not_see() {
        let ours = UnusableCertificates::OfOperator("Secret operators is missing".into());
        let seed = Step::CreatePod { number: 7, data: PodData::Empty };
        assert_eq!(held(&seed, &ours, &observed(None)).0, None);
    }
}
