//! Kubernetes Events: one for each change of state. A reconcile without a change has none.

use api::decisions::render::warnings;
use api::names::reason::Reason;
use api::resources::status::ClusterStatus;
use planner::names::ClusterName;
use planner::{Plan, PodData, Record, RecordChange, Step};

use crate::error::Error;
use crate::k8s::events::ClusterEvent;
use crate::status::outcome::StepOutcome;
use crate::status::{maintenance_events, phase_events, recovery, rollout_events};

/// The Events of this reconcile: the differences between two statuses, and the step. `record` is what the step was
/// decided on.
pub fn events(
    cluster: &ClusterName,
    record: &Record,
    before: &ClusterStatus,
    after: &ClusterStatus,
    plan: &Plan,
    outcome: Option<&StepOutcome>,
) -> Vec<ClusterEvent> {
    let done = plan.step.as_ref().filter(|_| outcome == Some(&StepOutcome::Done));
    let step = done.and_then(|step| {
        restore_event(step, cluster, after)
            .or_else(|| step_event(step, cluster))
            .or_else(|| recovery::event(step, plan, record))
            .or_else(|| rollout_events::event(step, plan, cluster))
            .or_else(|| maintenance_events::event(step, plan, cluster))
            .or_else(|| adoption_event(step, plan))
    });
    let phase = phase_events::event(cluster, record, before, after, plan);
    // The Warning of a new phase may say the same, and so does the step that records the end of an upgrade.
    let is_for_good = after.upgrade.as_ref().is_some_and(|upgrade| upgrade.stopped.is_some());
    let mut problems = warnings(before, after);
    problems.retain(|(reason, note)| {
        phase.as_ref().is_none_or(|it| !it.warning || it.note != *note)
            && !(is_for_good && *reason == Reason::UpgradeStopped.name())
    });
    let problems = problems.into_iter().map(|(reason, note)| ClusterEvent {
        warning: true,
        reason,
        note,
        pod: None,
    });
    step.into_iter().chain(phase).chain(problems).collect()
}

/// The kind and the name of the object, if the error is that another owner uses its name.
pub fn clashing_object(error: &Error) -> Option<(&'static str, String)> {
    match error {
        Error::Clash { kind, name } => Some((kind, name.clone())),
        Error::KeptVolume { claim, .. } => Some(("PersistentVolumeClaim", claim.clone())),
        _ => None,
    }
}

/// The Event for such an object, unless the last reconcile has `reported` it.
pub fn name_clash_event(
    reported: Option<&(&'static str, String)>,
    error: &Error,
) -> Option<ClusterEvent> {
    let is_new = reported != Some(&clashing_object(error)?);
    is_new.then(|| ClusterEvent {
        warning: true,
        reason: error.reason(),
        note: error.message(),
        pod: None,
    })
}

/// The Event for a finished restore, with the message of the status.
fn restore_event(
    step: &Step,
    cluster: &ClusterName,
    after: &ClusterStatus,
) -> Option<ClusterEvent> {
    let Step::FinishRestore { number, .. } = step else { return None };
    let note = after.last_restore.as_ref()?.message.clone()?;
    let pod = Some(cluster.member(*number));
    Some(ClusterEvent { warning: false, reason: "Restored", note, pod })
}

/// The Event for a finished step. Steps that only write the operator's own records have none.
fn step_event(step: &Step, cluster: &ClusterName) -> Option<ClusterEvent> {
    let (reason, number, what) = match step {
        Step::CreatePod { number, data: PodData::Empty | PodData::Backup(_) } => {
            ("PodCreated", number, "created as the first member")
        }
        Step::CreatePod { number, data: PodData::Members { .. } } => {
            ("PodCreated", number, "created; waiting to join")
        }
        Step::DeletePod { number } => ("PodDeleted", number, "deleted"),
        Step::CreatePod { number, data: PodData::Volume { .. } } => {
            ("MemberReturned", number, "created on its volume")
        }
        Step::RecreatePod { number, .. } => {
            ("PodDeleted", number, "deleted; it will return on its volume")
        }
        Step::DeleteVolume { number } => {
            ("VolumeDeleted", number, "is no longer a member: its volume was deleted")
        }
        Step::AddLearner { number } => ("LearnerAdded", number, "added to etcd as a learner"),
        Step::PromoteLearner { number, .. } => {
            ("MemberPromoted", number, "was promoted to a voter")
        }
        Step::RemoveMember { number, .. } => ("MemberRemoved", number, "removed from etcd"),
        Step::MoveLeader { number, .. } => ("LeaderMoved", number, "is the leader now"),
        Step::OrderBackup { member: Some(number), .. } => {
            ("SnapshotOrdered", number, "is being backed up before the cluster is recreated")
        }
        Step::FinishRestore { number, .. } => ("Restored", number, "is serving the restored data"),
        Step::MarkHasData { .. }
        | Step::RemoveOldMember { .. }
        | Step::SaveRecord(_)
        | Step::OrderBackup { member: None, .. }
        | Step::SetImage { .. }
        | Step::ConfirmImage { .. }
        | Step::Compact { .. }
        | Step::Defragment { .. }
        | Step::ClearAlarm(_)
        | Step::SetFrozen(_)
        | Step::SetSourceFrozen(_) => return None,
    };
    let pod = cluster.member(*number);
    Some(ClusterEvent { warning: false, reason, note: format!("{pod} {what}"), pod: Some(pod) })
}

/// An adoption begins and ends with a record.
fn adoption_event(step: &Step, plan: &Plan) -> Option<ClusterEvent> {
    let reason = match step {
        Step::SaveRecord(RecordChange::Adoption(_)) => "AdoptionBegun",
        Step::SaveRecord(RecordChange::AdoptionFinished) => "Adopted",
        Step::RemoveOldMember { .. } => "OldMemberRemoved",
        Step::SetSourceFrozen(true) => "SourceFrozen",
        Step::SetSourceFrozen(false) => "SourceReleased",
        _ => return None,
    };
    Some(ClusterEvent { warning: false, reason, note: plan.message.clone(), pod: None })
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::names::reason::Need;
    use api::resources::status::Phase;
    use api::resources::status::Problem;
    use planner::Requeue;

    fn cluster() -> ClusterName {
        ClusterName { namespace: "shop".into(), name: "orders".into() }
    }

    fn plan(step: Option<Step>) -> Plan {
        let message = "as planned".to_owned();
        Plan {
            phase: planner::Phase::Healing,
            message,
            step,
            ..Plan::wait(planner::Phase::Running, Requeue::Soon, "")
        }
    }

    fn status(phase: Phase) -> ClusterStatus {
        serde_json::from_value(serde_json::json!({"phase": phase, "message": "why"})).unwrap()
    }

    fn with_problem(reason: Reason, need: Need) -> ClusterStatus {
        ClusterStatus {
            problems: vec![Problem::new(reason, "why").needing(need)],
            ..status(Phase::Recovering)
        }
    }

    fn warnings_between(before: &ClusterStatus, after: &ClusterStatus) -> Vec<&'static str> {
        let events = events(&cluster(), &Record::default(), before, after, &plan(None), None);
        events.iter().filter(|it| it.warning && it.note == "why").map(|it| it.reason).collect()
    }

    #[test]
    fn a_reconcile_without_a_change_has_no_event() {
        let same = status(Phase::Healing);
        assert_eq!(events(&cluster(), &Record::default(), &same, &same, &plan(None), None), []);
    }

    #[test]
    fn only_a_finished_step_has_an_event() {
        let same = status(Phase::Healing);
        let plan = plan(Some(Step::PromoteLearner { id: 7, number: 3 }));
        let not_yet = StepOutcome::NotYet("wait".into());
        assert_eq!(events(&cluster(), &Record::default(), &same, &same, &plan, Some(&not_yet)), []);
        let events =
            events(&cluster(), &Record::default(), &same, &same, &plan, Some(&StepOutcome::Done));
        assert_eq!(events[0].reason, "MemberPromoted");
        assert_eq!(events[0].note, "orders-0003 was promoted to a voter");
    }

    #[test]
    fn only_a_name_clash_has_an_event_and_it_has_one() {
        let taken = |name: &str| Error::Clash { kind: "Pod", name: name.into() };
        let clash = name_clash_event(None, &taken("orders-0003")).unwrap();
        assert!(clash.warning && clash.reason == "NameClash", "{clash:?}");
        let reported = clashing_object(&taken("orders-0003"));
        assert_eq!(name_clash_event(reported.as_ref(), &taken("orders-0003")), None);
        assert!(name_clash_event(reported.as_ref(), &taken("orders-0004")).is_some());
        assert_eq!(name_clash_event(None, &Error::Conflict { what: "a test" }), None);
    }

    #[test]
    fn each_reason_has_one_event() {
        use Reason::{
            Credentials, Denied, QuorumLost, RestoreDiskFails, RestoreStoreFails, UpgradeStopped,
        };
        for (before, after, expected) in [
            (QuorumLost, RestoreDiskFails, &["RestoreDiskFails"][..]),
            (RestoreStoreFails, RestoreDiskFails, &["RestoreDiskFails"]),
            (RestoreDiskFails, RestoreDiskFails, &[]),
            (RestoreDiskFails, QuorumLost, &[]),
            (QuorumLost, UpgradeStopped, &["UpgradeStopped"]),
            (QuorumLost, Denied, &["BackupUnhealthy"]),
            (Denied, Credentials, &[]),
        ] {
            let [before, after] = [before, after].map(|it| with_problem(it, Need::User));
            assert_eq!(warnings_between(&before, &after), expected);
        }
    }

    #[test]
    fn a_new_phase_has_one_event_and_a_bad_one_is_a_warning() {
        let (before, after) = (status(Phase::Running), status(Phase::QuorumLost));
        let events = events(&cluster(), &Record::default(), &before, &after, &plan(None), None);
        assert_eq!(events.len(), 1);
        assert!(events[0].warning && events[0].reason == "QuorumLost" && events[0].note == "why");
    }

    #[test]
    fn stalled_work_has_one_warning_and_a_cause_with_its_own_has_no_second() {
        let [working, stalled] =
            [Need::Work, Need::User].map(|it| with_problem(Reason::Healing, it));
        assert_eq!(warnings_between(&working, &stalled), ["Stalled"]);
        assert_eq!(warnings_between(&stalled, &stalled), [""; 0]);
        assert_eq!(
            warnings_between(&working, &with_problem(Reason::NameClash, Need::User)),
            ["NameClash"]
        );
    }
}
