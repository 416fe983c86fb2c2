//! The conditions `Recovering` and `Unrecoverable`, and the Events of restores. Both conditions appear
//! with the first recovery and say afterwards how it ended.

use api::decisions::render::Draft;
use api::names::condition::status::{FALSE, TRUE};
use api::names::condition::{RECOVERING, UNRECOVERABLE};
use api::names::reason::Reason;
use api::resources::status::RestoreCause;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use planner::{Phase, Plan, Record, RecordChange, Restore, Step};

use crate::k8s::events::ClusterEvent;
use crate::k8s::seconds;
use crate::observe::pods::restore::report_of;
use crate::observe::state::{ClusterState, without_service_labels};

/// Adds the conditions about a recovery to a draft in this `phase`.
pub fn find(draft: &mut Draft, plan: &Plan, phase: Phase, now: Timestamp) {
    let status = draft.status.clone();
    if status.conditions.iter().any(|it| it.type_ == UNRECOVERABLE) {
        draft.state(
            UNRECOVERABLE,
            FALSE,
            Reason::AsSpecified,
            "the cluster is no longer waiting for a usable backup",
        );
    }
    let is_recorded = status.restore.as_ref().is_some_and(|it| it.cause == RestoreCause::Recovery);
    // A restore in place may be given up while the members still run, and then nothing was recovered.
    let is_in_place = matches!(plan.step, Some(Step::SaveRecord(RecordChange::InPlace(_))))
        || status.in_place_restores.last().is_some_and(|row| row.finished.is_none());
    let since = &mut draft.status.records_mut().recovering_since;
    if is_recorded || phase == Phase::Recovering && !is_in_place {
        since.get_or_insert(seconds(now));
        return draft.state(
            RECOVERING,
            TRUE,
            Reason::Restoring,
            status.message.unwrap_or_default(),
        );
    }
    let Some(began) = since.take() else { return draft.keep(&status, RECOVERING) };
    // The last restore is this recovery, unless the recovery was cancelled.
    let restored = status.last_restore.filter(|last| last.cause == RestoreCause::Recovery);
    let restored = restored.filter(|last| match &plan.step {
        Some(Step::FinishRestore { .. }) => true,
        Some(Step::SaveRecord(RecordChange::RecoveryCancelled)) => false,
        // The reconcile that ended the restore did not write the condition.
        _ => last.time.0 >= began.0,
    });
    match restored.and_then(|last| last.message) {
        Some(message) => draft.state(RECOVERING, FALSE, Reason::Restored, message),
        None => draft.state(
            RECOVERING,
            FALSE,
            Reason::QuorumBack,
            "the quorum returned on its own, and nothing was restored",
        ),
    }
}

/// The message of a paused cluster with restored members that no Service leads to yet.
pub fn unreachable_members(current: &ClusterState) -> Option<String> {
    let pods = without_service_labels(&current.cluster, &current.pods);
    let names: Vec<String> = pods.map(|pod| pod.name_any()).collect();
    (!names.is_empty()).then(|| {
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
    use api::resources::status::ClusterStatus;
    use planner::{BackupRef, Requeue};

    use super::*;
    use crate::observe::etcd::EtcdState;
    use crate::spec;

    fn plan(phase: Phase) -> Plan {
        Plan {
            phase,
            message: "why".into(),
            step: None,
            ..Plan::wait(planner::Phase::Running, Requeue::Soon, "")
        }
    }

    /// The status after a reconcile of one with this condition, which an earlier release has written.
    fn after(
        status: &ClusterStatus,
        plan: &Plan,
        (type_, value, reason): (&str, &str, &str),
    ) -> Vec<String> {
        let mut stored = serde_json::json!(status);
        stored["conditions"] = serde_json::json!([{"type": type_, "status": value, "reason": reason, "message": "old",
            "lastTransitionTime": "2026-11-24T03:00:09Z"}]);
        let (mut draft, now) =
            (Draft::new(serde_json::from_value(stored).unwrap()), Timestamp::UNIX_EPOCH);
        find(&mut draft, plan, plan.phase, now);
        let all = api::decisions::render::render(draft, 0, now).conditions;
        all.iter()
            .map(|it| format!("{}={} {}: {}", it.type_, it.status, it.reason, it.message))
            .collect()
    }

    const RUNNING: (&str, &str, &str) = (RECOVERING, TRUE, "Restoring");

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
        assert_eq!(
            after(&ClusterStatus::default(), &plan(Phase::Running), ("Other", TRUE, "Why")),
            [""; 0]
        );
    }

    #[test]
    fn the_condition_of_a_finished_recovery_names_the_restored_backup() {
        let ended = |time| after(&restored_at(time), &plan(Phase::Healing), RUNNING).concat();
        assert_eq!(ended("2026-11-24T03:00:30Z"), "Recovering=False Restored: b is back");
        assert!(ended("2026-11-20T00:00:00Z").starts_with("Recovering=False QuorumBack"));
    }

    #[test]
    fn clocks_do_not_decide_whether_anything_was_restored() {
        for (time, step, expected) in [
            ("2026-11-24T02:00:00Z", Step::FinishRestore { cluster_id: 7, number: 3 }, "Restored"),
            (
                "2026-11-24T04:00:00Z",
                Step::SaveRecord(RecordChange::RecoveryCancelled),
                "QuorumBack",
            ),
        ] {
            let plan = Plan { step: Some(step), ..plan(Phase::Healing) };
            assert!(after(&restored_at(time), &plan, RUNNING).concat().contains(expected));
        }
    }

    #[test]
    fn the_condition_of_the_last_recovery_stays() {
        let kept = after(
            &ClusterStatus::default(),
            &plan(Phase::Running),
            (RECOVERING, FALSE, "Restored"),
        );
        assert_eq!(kept, ["Recovering=False Restored: old"]);
    }

    #[test]
    fn a_cluster_that_has_found_a_backup_is_no_longer_unrecoverable() {
        let found = after(
            &ClusterStatus::default(),
            &plan(Phase::Recovering),
            (UNRECOVERABLE, TRUE, "NoUsableBackup"),
        );
        assert!(
            found[0].starts_with("Recovering=True") && found[1].starts_with("Unrecoverable=False"),
            "{found:?}"
        );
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
        let said = |current: &ClusterState| {
            unreachable_members(current).unwrap_or_else(|| "paused".into())
        };
        let kept_out = restored("restoring-member", &serde_json::Value::Null);
        let message = said(&kept_out);
        assert!(message.contains("cannot reach the restored member orders-0003"), "{message}");
        let member = restored(labels::COMPONENT_MEMBER, &serde_json::Value::Null);
        assert_eq!(said(&member), "paused");
        let under_way =
            serde_json::json!({"cause": "Recovery", "firstMember": 3, "stage": "Saving"});
        assert_eq!(said(&restored("restoring-member", &under_way)), "paused");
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
