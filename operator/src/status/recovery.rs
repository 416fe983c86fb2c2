//! The conditions `Recovering` and `Unrecoverable`, and the Events of restores. Both conditions appear
//! with the first recovery and say afterwards how it ended.

use api::names::condition::{self, reason, status};
use api::resources::status::{ClusterStatus, RestoreCause};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use planner::{Phase, Plan, Record, RecordChange, Restore, Step};

use crate::k8s::events::ClusterEvent;
use crate::observe::pods::restore::report_of;
use crate::observe::state::{ClusterState, without_service_labels};
use crate::status::condition::ConditionValue;

/// The conditions about a recovery. `now` is the status as it was written last.
pub fn conditions(now: &ClusterStatus, plan: &Plan, before: &[Condition]) -> Vec<ConditionValue> {
    [recovering(now, plan, before), unrecoverable(plan, before)].into_iter().flatten().collect()
}

fn recovering(now: &ClusterStatus, plan: &Plan, before: &[Condition]) -> Option<ConditionValue> {
    let type_ = condition::RECOVERING;
    let is_recorded = now.restore.as_ref().is_some_and(|it| it.cause == RestoreCause::Recovery);
    // A restore in place may be given up while the members still run, and then nothing was recovered.
    let is_in_place = matches!(plan.step, Some(Step::SaveRecord(RecordChange::InPlace(_))))
        || now.in_place_restores.last().is_some_and(|row| row.finished.is_none());
    if is_recorded || plan.phase == Phase::Recovering && !is_in_place {
        return Some((type_, status::TRUE, reason::RESTORING, plan.message.clone()));
    }
    let old = before.iter().find(|other| other.type_ == type_)?;
    if old.status == status::FALSE {
        let known = [reason::RESTORED, reason::QUORUM_BACK].into_iter();
        let reason = known.into_iter().find(|known| *known == old.reason)?;
        return Some((type_, status::FALSE, reason, old.message.clone()));
    }
    // The last restore is this recovery, unless the recovery was cancelled.
    let restored = now.last_restore.as_ref().filter(|last| last.cause == RestoreCause::Recovery);
    let restored = restored.filter(|last| match &plan.step {
        Some(Step::FinishRestore { .. }) => true,
        Some(Step::SaveRecord(RecordChange::RecoveryCancelled)) => false,
        // The reconcile that ended the restore did not write the condition.
        _ => last.time.0 >= old.last_transition_time.0,
    });
    if let Some(message) = restored.and_then(|last| last.message.clone()) {
        return Some((type_, status::FALSE, reason::RESTORED, message));
    }
    let why = "the quorum returned on its own, and nothing was restored";
    Some((type_, status::FALSE, reason::QUORUM_BACK, why.into()))
}

fn unrecoverable(plan: &Plan, before: &[Condition]) -> Option<ConditionValue> {
    let type_ = condition::UNRECOVERABLE;
    if plan.phase == Phase::Unrecoverable {
        return Some((type_, status::TRUE, reason::NO_USABLE_BACKUP, plan.message.clone()));
    }
    before.iter().find(|other| other.type_ == type_)?;
    let why = "the cluster is no longer waiting for a usable backup";
    Some((type_, status::FALSE, reason::AS_SPECIFIED, why.into()))
}

/// The message of a paused cluster with restored members that no Service leads to yet.
pub fn unreachable_members(current: &ClusterState, plan: &Plan) -> Option<String> {
    let pods = without_service_labels(&current.cluster, &current.pods);
    let names: Vec<String> = pods.map(|pod| pod.name_any()).collect();
    (plan.phase == Phase::Paused && !names.is_empty()).then(|| {
        let names = names.join(", ");
        format!("clients cannot reach the restored member {names} while the cluster is paused: set spec.paused to false")
    })
}

/// The Event for a finished step of a restore. `before` is the record before that step.
pub fn event(step: &Step, plan: &Plan, before: &Record) -> Option<ClusterEvent> {
    let event = |warning, reason, note: &str| {
        Some(ClusterEvent { warning, reason, note: note.to_owned(), pod: None })
    };
    match step {
        Step::SaveRecord(RecordChange::Restore(record)) => {
            let (warning, reason) = reason_of(record, before);
            event(warning, reason, &plan.message)
        }
        Step::SaveRecord(RecordChange::InPlace(Some(it))) => match it.failure {
            None => event(false, "InPlaceRestoreBegun", &plan.message),
            Some(_) => event(true, "InPlaceRestoreFailed", &plan.message),
        },
        Step::SaveRecord(RecordChange::RecoveryCancelled) => {
            event(false, "RecoveryCalledOff", &plan.message)
        }
        _ => None,
    }
}

/// The warning that the restore in this member's pod has left out a part of the change log.
pub fn log_refused(pod: &Pod) -> Option<ClusterEvent> {
    let note = report_of(pod).log_refused?;
    Some(ClusterEvent { warning: true, reason: "BackupRefused", note, pod: Some(pod.name_any()) })
}

fn reason_of(record: &Restore, before: &Record) -> (bool, &'static str) {
    let refused = before.restore.as_ref().map_or(0, |restore| restore.refused.len());
    let stage = before.restore.as_ref().map(|restore| &restore.stage);
    let chose = matches!(stage, Some(planner::RestoreStage::Restoring { .. }));
    match (&record.stage, record.cause) {
        _ if record.refused.len() > refused => (true, "BackupRefused"),
        (_, planner::RestoreCause::Manual) => (false, "RestoreBegun"),
        _ if before.hibernation.as_ref().is_some_and(|it| it.ending) => (false, "RestoreBegun"),
        (_, planner::RestoreCause::Recovery(number)) if number > before.recoveries => {
            (true, "RecoveryBegun")
        }
        (planner::RestoreStage::Saving { .. }, _) => (true, "SnapshotRepeated"),
        (planner::RestoreStage::Restoring { .. }, _) if chose => (false, "NewerBackupFound"),
        (planner::RestoreStage::Restoring { saved: None, .. }, _) => (false, "RestoreBegun"),
        (planner::RestoreStage::Restoring { .. }, _) => (false, "SurvivorSaved"),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use api::names::labels;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
    use planner::{BackupRef, Requeue};

    use super::*;
    use crate::observe::etcd::EtcdState;
    use crate::spec;

    fn plan(phase: Phase) -> Plan {
        Plan {
            phase,
            message: "why".into(),
            step: None,
            image_to_pull: None,
            prospects: Vec::new(),
            must_stay: [].into(),
            question: None,
            requeue: Requeue::Soon,
        }
    }

    fn condition(type_: &str, status: &str, reason: &str) -> Condition {
        Condition {
            type_: type_.into(),
            status: status.into(),
            reason: reason.into(),
            message: "old".into(),
            observed_generation: None,
            last_transition_time: Time("2026-11-24T03:00:09Z".parse().unwrap()),
        }
    }

    fn restored_at(time: &str) -> ClusterStatus {
        let backup = serde_json::json!({
            "id": "b", "manifestDigest": "ab", "location": "s3://b", "revision": 4,
            "finishTime": "2026-11-24T02:00:00Z",
        });
        serde_json::from_value(serde_json::json!({"lastRestore": {
            "cause": "Recovery", "backup": backup, "revision": 5, "time": time, "message": "b is back",
        }}))
        .unwrap()
    }

    fn record(cause: planner::RestoreCause, refused: &[&str]) -> Restore {
        let backup = BackupRef {
            id: "b".into(),
            manifest_digest: "ab".into(),
            location: "s3://b".into(),
            revision: 4,
            applied: None,
            cluster_id: None,
            finished: "2026-11-24T02:00:00Z".parse().unwrap(),
        };
        Restore {
            cause,
            first: 3,
            stage: planner::RestoreStage::Restoring { backup, saved: None },
            refused: refused.iter().map(ToString::to_string).collect(),
        }
    }

    #[test]
    fn a_cluster_that_never_recovered_has_no_condition_about_it() {
        assert!(conditions(&ClusterStatus::default(), &plan(Phase::Running), &[]).is_empty());
    }

    #[test]
    fn the_condition_of_a_finished_recovery_names_the_restored_backup() {
        let before = [condition(condition::RECOVERING, status::TRUE, reason::RESTORING)];
        let now = restored_at("2026-11-24T03:00:30Z");
        let ended = conditions(&now, &plan(Phase::Healing), &before);
        assert_eq!(ended[0].1, status::FALSE);
        assert_eq!((ended[0].2, ended[0].3.as_str()), (reason::RESTORED, "b is back"));
        let earlier = restored_at("2026-11-20T00:00:00Z");
        let called_off = conditions(&earlier, &plan(Phase::Healing), &before);
        assert_eq!(called_off[0].2, reason::QUORUM_BACK);
    }

    #[test]
    fn clocks_do_not_decide_whether_anything_was_restored() {
        let before = [condition(condition::RECOVERING, status::TRUE, reason::RESTORING)];
        for (time, step, expected) in [
            (
                "2026-11-24T02:00:00Z",
                Step::FinishRestore { cluster_id: 7, number: 3 },
                reason::RESTORED,
            ),
            (
                "2026-11-24T04:00:00Z",
                Step::SaveRecord(RecordChange::RecoveryCancelled),
                reason::QUORUM_BACK,
            ),
        ] {
            let plan = Plan { step: Some(step), ..plan(Phase::Recovering) };
            let plan = Plan { phase: Phase::Healing, ..plan };
            assert_eq!(conditions(&restored_at(time), &plan, &before)[0].2, expected);
        }
    }

    #[test]
    fn the_condition_of_the_last_recovery_stays() {
        let before = [condition(condition::RECOVERING, status::FALSE, reason::RESTORED)];
        let conditions = conditions(&ClusterStatus::default(), &plan(Phase::Running), &before);
        assert_eq!((conditions[0].1, conditions[0].3.as_str()), (status::FALSE, "old"));
    }

    #[test]
    fn a_cluster_is_unrecoverable_while_it_has_no_usable_backup() {
        let now = ClusterStatus::default();
        let lost = conditions(&now, &plan(Phase::Unrecoverable), &[]);
        assert_eq!((lost[0].0, lost[0].1), (condition::UNRECOVERABLE, status::TRUE));
        let before = [condition(condition::UNRECOVERABLE, status::TRUE, reason::NO_USABLE_BACKUP)];
        let found = conditions(&now, &plan(Phase::Recovering), &before);
        assert_eq!((found[1].0, found[1].1), (condition::UNRECOVERABLE, status::FALSE));
    }

    /// A restored member with this component label, in a cluster with this record of a restore.
    fn restored(component: &str, restore: &serde_json::Value) -> ClusterState {
        let cluster: api::resources::Cluster = serde_json::from_value(serde_json::json!({
            "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"},
            "spec": {"size": 1},
            "status": {"served": true, "restore": restore, "memberStatuses":
                [{"name": "orders-0003", "role": "Leader", "health": "Healthy"}]},
        }))
        .unwrap();
        let pod = serde_json::from_value(serde_json::json!({
            "metadata": {"name": "orders-0003", "labels": {labels::COMPONENT: component}}
        }));
        ClusterState {
            name: spec::validate(&cluster).followed.name,
            cluster: Arc::new(cluster),
            pods: [(3, Arc::new(pod.unwrap()))].into(),
            etcd: EtcdState { answers: [].into(), ..EtcdState::default() },
            observed: planner::Observed {
                pods: [].into(),
                leaderless: [].into(),
                volumes: std::collections::BTreeMap::new(),
                revisions: [].into(),
                ..planner::Observed::default()
            },
            image_pulls: std::collections::BTreeMap::new(),
            copied: None,
            restore_request: None,
            claims: std::collections::BTreeMap::new(),
            certificates: Arc::default(),
        }
    }

    #[test]
    fn the_message_of_a_paused_cluster_names_unreachable_restored_members() {
        let said = |current: &ClusterState, phase| {
            unreachable_members(current, &plan(phase)).unwrap_or_else(|| "paused".into())
        };
        let kept_out = restored("restoring-member", &serde_json::Value::Null);
        let message = said(&kept_out, Phase::Paused);
        assert!(message.contains("cannot reach the restored member orders-0003"), "{message}");
        // The same reconcile lets the Services lead to the member.
        assert_eq!(said(&kept_out, Phase::Healing), "paused");
        let member = restored(labels::COMPONENT_MEMBER, &serde_json::Value::Null);
        assert_eq!(said(&member, Phase::Paused), "paused");
        let under_way =
            serde_json::json!({"cause": "Recovery", "firstMember": 3, "stage": "Saving"});
        assert_eq!(said(&restored("restoring-member", &under_way), Phase::Paused), "paused");
    }

    #[test]
    fn each_record_of_a_restore_has_its_event() {
        let begun = Record { recoveries: 1, ..Record::default() };
        let mut saved = record(planner::RestoreCause::Recovery(1), &[]);
        if let planner::RestoreStage::Restoring { backup, saved } = &mut saved.stage {
            *saved = Some(backup.clone());
        }
        for (record, before, expected) in [
            (record(planner::RestoreCause::Recovery(1), &[]), &Record::default(), "RecoveryBegun"),
            (record(planner::RestoreCause::Recovery(1), &[]), &begun, "RestoreBegun"),
            (saved, &begun, "SurvivorSaved"),
            (record(planner::RestoreCause::Recovery(1), &["a"]), &begun, "BackupRefused"),
            (record(planner::RestoreCause::Manual, &[]), &Record::default(), "RestoreBegun"),
        ] {
            let step = Step::SaveRecord(RecordChange::Restore(record));
            let event = event(&step, &plan(Phase::Recovering), before).unwrap();
            assert_eq!((event.reason, event.note.as_str()), (expected, "why"));
        }
    }
}
