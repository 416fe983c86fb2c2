//! Kubernetes Events: one for each change of state. A reconcile without a change has none.

use api::names::condition::reason;
use api::resources::status::ClusterStatus;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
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
    let problems = after.conditions.iter().filter(|now| is_new_problem(before, now));
    let unsupported = problems.map(|condition| ClusterEvent {
        warning: true,
        reason: if condition.type_ == api::names::condition::UNSUPPORTED_VERSION {
            api::names::condition::UNSUPPORTED_VERSION
        } else {
            api::names::condition::UNSUPPORTED_FIELD
        },
        note: condition.message.clone(),
        pod: None,
    });
    let is_news = |it: &ClusterEvent| {
        phase.as_ref().is_none_or(|phase| !phase.warning || phase.note != it.note)
    };
    let problems = after.conditions.iter().filter_map(|now| new_problem(before, now));
    let problems: Vec<_> = problems.filter(is_news).collect();
    let stopped = after.conditions.iter().find(|now| is_new_stop(before, after, now));
    let stopped = stopped.map(|condition| ClusterEvent {
        warning: true,
        reason: reason::UPGRADE_STOPPED,
        note: condition.message.clone(),
        pod: None,
    });
    let all = step.into_iter().chain(phase).chain(unsupported).chain(problems).chain(stopped);
    all.chain(stalled_event(before, after)).collect()
}

/// The Event for a cluster that has become `Stalled` for a reason that has no warning of its own.
fn stalled_event(before: &ClusterStatus, after: &ClusterStatus) -> Option<ClusterEvent> {
    use reason::{CREATING, HEALING, MEMBER_KEPT, SCALING, SERVICE_MISSING, UPGRADING};
    let is_stalled = |it: &&Condition| it.type_ == api::names::condition::STALLED;
    let now = after.conditions.iter().find(is_stalled)?;
    let is_new = before.conditions.iter().find(is_stalled).is_none();
    let is_silent = [CREATING, HEALING, MEMBER_KEPT, SCALING, SERVICE_MISSING, UPGRADING]
        .contains(&now.reason.as_str());
    (is_new && is_silent).then(|| ClusterEvent {
        warning: true,
        reason: api::names::condition::STALLED,
        note: now.message.clone(),
        pod: None,
    })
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

/// Reasons of conditions that have an Event: etcd's alarms, errors of a restore, and problems with what members
/// need. The Warning of a new phase with the same message replaces the Event.
const PROBLEMS: [(&str, &str); 25] = [
    (api::names::condition::AUTH_READY, reason::TOKEN_KEY_UNUSABLE),
    (api::names::condition::DEGRADED, reason::SERVICE_CLASH),
    (api::names::condition::DEGRADED, reason::OLD_ETCD_SERVES),
    (api::names::condition::DEGRADED, reason::CLIENTS_REFUSED),
    (api::names::condition::DEGRADED, reason::KUBERNETES_REFUSED),
    (api::names::condition::DEGRADED, reason::NO_BACKUP_POLICY),
    (api::names::condition::IGNORED_FIELD, reason::CLUSTER_HAS_DATA),
    (api::names::condition::IGNORED_FIELD, reason::OTHER_STORAGE_TYPE),
    (api::names::condition::STORAGE_READY, reason::VOLUME_TOO_SMALL),
    (api::names::condition::DEGRADED, reason::NAME_CLASH),
    (api::names::condition::DEGRADED, reason::FAILED_CREATE),
    (api::names::condition::DEGRADED, reason::NO_SPACE),
    (api::names::condition::DEGRADED, reason::CORRUPT),
    (api::names::condition::TLS_READY, reason::CERTIFICATE_MISSING),
    (api::names::condition::TLS_READY, reason::CERTIFICATE_UNUSABLE),
    (api::names::condition::TLS_READY, reason::CERTIFICATE_ENDING),
    (api::names::condition::AUTH_READY, reason::SECRET_UNUSABLE),
    (api::names::condition::STORAGE_READY, reason::VOLUME_PENDING),
    (api::names::condition::STORAGE_READY, reason::VOLUME_GOING),
    (api::names::condition::STORAGE_READY, reason::FOREIGN_DATA),
    (api::names::condition::STORAGE_READY, reason::VOLUME_NOT_GROWN),
    (api::names::condition::PROGRESSING, reason::RESTORE_STORE_FAILS),
    (api::names::condition::PROGRESSING, reason::RESTORE_DISK_FAILS),
    (api::names::condition::PROGRESSING, reason::RESTORE_VERSION_UNFIT),
    (api::names::condition::PROGRESSING, reason::RESTORE_FAILS),
];

/// The Event for a condition whose reason is new.
fn new_problem(before: &ClusterStatus, now: &Condition) -> Option<ClusterEvent> {
    let is_it = |it: &Condition| it.type_ == now.type_ && it.reason == now.reason;
    let (_, reason) = PROBLEMS.into_iter().find(|it| *it == (&*now.type_, &*now.reason))?;
    let is_new = !before.conditions.iter().any(is_it);
    is_new.then(|| ClusterEvent { warning: true, reason, note: now.message.clone(), pod: None })
}

/// Whether an upgrade now waits for the user. An upgrade that stopped for good has the Event of the step that
/// records it.
fn is_new_stop(before: &ClusterStatus, after: &ClusterStatus, now: &Condition) -> bool {
    let is = |it: &Condition| {
        it.type_ == api::names::condition::PROGRESSING && it.reason == reason::UPGRADE_STOPPED
    };
    let is_for_good = after.upgrade.as_ref().is_some_and(|upgrade| upgrade.stopped.is_some());
    is(now) && !is_for_good && !before.conditions.iter().any(is)
}

fn is_new_problem(before: &ClusterStatus, now: &Condition) -> bool {
    let unsupported =
        [api::names::condition::UNSUPPORTED_VERSION, api::names::condition::UNSUPPORTED_FIELD];
    let was = before.conditions.iter().find(|condition| condition.type_ == now.type_);
    unsupported.contains(&now.type_.as_str()) && was.is_none_or(|was| was.message != now.message)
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
    use api::resources::status::Phase;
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
            image_to_pull: None,
            prospects: Vec::new(),
            must_stay: [].into(),
            question: None,
            requeue: Requeue::Soon,
        }
    }

    fn status(phase: Phase) -> ClusterStatus {
        serde_json::from_value(serde_json::json!({"phase": phase, "message": "why"})).unwrap()
    }

    fn with_conditions(phase: Phase, conditions: Vec<Condition>) -> ClusterStatus {
        let mut status = status(phase);
        status.conditions = conditions;
        status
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
        let says = |reason: &str| {
            let type_ = if reason.starts_with("Volume") { "StorageReady" } else { "Progressing" };
            let condition = serde_json::json!({
                "type": type_, "status": "False", "reason": reason, "message": "the disk is full",
                "lastTransitionTime": "2026-11-24T03:00:09Z",
            });
            let conditions = vec![serde_json::from_value(condition).unwrap()];
            with_conditions(Phase::Recovering, conditions)
        };
        let events_between = |before: &str, after: &str| {
            let (before, after) = (says(before), says(after));
            let events = events(&cluster(), &Record::default(), &before, &after, &plan(None), None);
            events.into_iter().map(|it| (it.reason, it.note)).collect::<Vec<_>>()
        };
        let full = (reason::RESTORE_DISK_FAILS, "the disk is full".to_owned());
        assert_eq!(
            events_between(reason::QUORUM_LOST, reason::RESTORE_DISK_FAILS),
            std::slice::from_ref(&full)
        );
        assert_eq!(events_between(reason::RESTORE_STORE_FAILS, reason::RESTORE_DISK_FAILS), [full]);
        assert_eq!(events_between(reason::RESTORE_DISK_FAILS, reason::RESTORE_DISK_FAILS), []);
        assert_eq!(events_between(reason::RESTORE_DISK_FAILS, reason::QUORUM_LOST), []);
        assert_eq!(events_between(reason::VOLUMES_AS_SPECIFIED, reason::VOLUME_GOING).len(), 1);
        assert_eq!(events_between(reason::VOLUME_GOING, reason::VOLUMES_AS_SPECIFIED), []);
    }

    #[test]
    fn an_upgrade_that_waits_for_the_user_has_one_event() {
        let condition = |reason: &str| -> Condition {
            serde_json::from_value(serde_json::json!({"type": api::names::condition::PROGRESSING, "status": "False",
                "reason": reason, "message": "no node takes it", "lastTransitionTime": "2026-11-24T03:00:09Z"}))
            .unwrap()
        };
        let with = |reason| with_conditions(Phase::Upgrading, vec![condition(reason)]);
        let events_of = |before: &ClusterStatus, after: &ClusterStatus| {
            events(&cluster(), &Record::default(), before, after, &plan(None), None)
        };
        let (before, after) = (with("Upgrading"), with(reason::UPGRADE_STOPPED));
        let events = events_of(&before, &after);
        assert!(events[0].warning && events[0].note == "no node takes it", "{events:?}");
        assert_eq!(events_of(&after, &after), []);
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
        let with = |type_: &str, reason: &str| -> ClusterStatus {
            let condition = serde_json::json!({"type": type_, "status": "True", "reason": reason,
                "message": "why", "lastTransitionTime": "2026-11-24T03:00:00Z"});
            serde_json::from_value(serde_json::json!({"conditions": [condition]})).unwrap()
        };
        let (working, stalled) = (with("Reconciling", "Healing"), with("Stalled", "Healing"));
        let event = stalled_event(&working, &stalled).unwrap();
        assert_eq!((event.warning, event.reason, &*event.note), (true, "Stalled", "why"));
        assert!(stalled_event(&stalled, &stalled).is_none());
        assert!(stalled_event(&working, &with("Stalled", "NameClash")).is_none());
    }
}
