//! Whether a cluster that is being deleted may go. Pure.
//!
//! No deletion waits for ever: it ends after a minute without progress.

use std::time::Duration;

use api::resources::status::FinalBackupStatus;
use api::sidecar_protocol::BackupRequest;
use jiff::{SignedDuration, Timestamp};
use planner::{OrderRetry, OrderStep};

use crate::k8s::events::ClusterEvent;
use crate::k8s::seconds;
use crate::observe::backups::archive;

/// After this time without progress a deletion no longer waits for the sidecar.
pub const TIMEOUT: SignedDuration = SignedDuration::from_secs(60);

/// A deletion that waits is reconciled again after this time.
pub const AGAIN: Duration = Duration::from_secs(2);

/// What is done before the cluster may go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeletionTask {
    Save,
    CleanUp,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SidecarAnswer {
    /// The state of the order of the last backup.
    Order(Box<BackupRequest>),
    Removed,
    /// The store locks a backup, so that it cannot be removed.
    Locked(String),
    Left {
        remaining: i64,
        why: String,
    },
    Unreachable(String),
    /// The sidecar was deleted, and nothing creates another one.
    Gone,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeletionStep {
    /// It publishes this Event and lets the cluster go.
    Release(ClusterEvent),
    Record(FinalBackupStatus),
    Wait,
}

/// What the status says before the first call to the sidecar.
pub fn begin(now: Timestamp) -> FinalBackupStatus {
    FinalBackupStatus { last_progress: seconds(now), received: 0, remaining: None, failures: 0 }
}

pub fn next(
    task: DeletionTask,
    known: &FinalBackupStatus,
    answer: &SidecarAnswer,
    now: Timestamp,
) -> DeletionStep {
    if let Some(event) = end_of_clean_up(answer) {
        return DeletionStep::Release(event);
    }
    if *answer == SidecarAnswer::Gone {
        return DeletionStep::Release(failure(task, answer));
    }
    let progress = progress(known, answer, now);
    let latest = progress.as_ref().unwrap_or(known);
    let until = latest.last_progress.0.checked_add(TIMEOUT).ok();
    let retry = OrderRetry { after: Some(SignedDuration::ZERO), until };
    let order = match answer {
        SidecarAnswer::Order(order) => Some(archive::order_state(order)),
        _ => None,
    };
    match OrderStep::next(order.as_ref(), &retry, now) {
        OrderStep::Done(backup) => {
            let note = format!("backup {} was stored before the deletion", backup.id);
            DeletionStep::Release(ClusterEvent::normal("FinalBackupStored", note))
        }
        OrderStep::GiveUp => DeletionStep::Release(failure(task, answer)),
        OrderStep::TryAgain => DeletionStep::Record(FinalBackupStatus {
            failures: latest.failures.saturating_add(1),
            ..latest.clone()
        }),
        OrderStep::Order | OrderStep::Wait => {
            progress.map_or(DeletionStep::Wait, DeletionStep::Record)
        }
    }
}

fn end_of_clean_up(answer: &SidecarAnswer) -> Option<ClusterEvent> {
    match answer {
        SidecarAnswer::Removed => {
            let note = "the backups of this cluster were removed, as its policy says";
            Some(ClusterEvent::normal("BackupsRemoved", note))
        }
        SidecarAnswer::Locked(why) => {
            let note =
                format!("backups of this cluster remain, because the store has locked them: {why}");
            Some(ClusterEvent::warning("BackupsKept", note))
        }
        _ => None,
    }
}

fn progress(
    known: &FinalBackupStatus,
    answer: &SidecarAnswer,
    now: Timestamp,
) -> Option<FinalBackupStatus> {
    let latest = FinalBackupStatus { last_progress: seconds(now), ..known.clone() };
    match answer {
        // Only before the first failure: otherwise backups that fail again and again would delay the deletion for ever.
        SidecarAnswer::Order(order) if order.is_behind && known.failures == 0 => Some(latest),
        SidecarAnswer::Order(order) if is_more(order.received, known.received) => {
            let received = i64::try_from(order.received).unwrap_or(i64::MAX);
            Some(FinalBackupStatus { received, ..latest })
        }
        SidecarAnswer::Left { remaining, .. }
            if known.remaining.is_none_or(|before| *remaining < before) =>
        {
            Some(FinalBackupStatus { remaining: Some(*remaining), ..latest })
        }
        // The time was written by a replica whose clock was ahead.
        _ if known.last_progress.0 > now => Some(latest),
        _ => None,
    }
}

fn is_more(received: u64, before: i64) -> bool {
    i64::try_from(received).unwrap_or(i64::MAX) > before
}

/// The Event at the beginning: `kubectl delete` prints nothing while it waits.
pub fn begun(task: DeletionTask) -> ClusterEvent {
    let (reason, note) = match task {
        DeletionTask::Save => ("FinalBackupBegun", "the deletion is waiting for a last backup"),
        DeletionTask::CleanUp => {
            ("BackupsRemoving", "the deletion is waiting for the backups to be removed")
        }
    };
    ClusterEvent::normal(reason, format!("{note}; it gives up after a minute without progress"))
}

/// The Event when the deletion stops waiting.
pub fn failure(task: DeletionTask, answer: &SidecarAnswer) -> ClusterEvent {
    let why = match answer {
        SidecarAnswer::Order(order) => {
            order.message.clone().unwrap_or_else(|| "there was no progress for a minute".into())
        }
        SidecarAnswer::Left { why, .. }
        | SidecarAnswer::Unreachable(why)
        | SidecarAnswer::Locked(why) => why.clone(),
        SidecarAnswer::Gone => "its backup sidecar was deleted first".into(),
        SidecarAnswer::Removed => String::new(),
    };
    match task {
        DeletionTask::Save => {
            let what = "what was written since the last backup was not saved before the deletion";
            ClusterEvent::warning("FinalBackupFailed", format!("{what}: {why}"))
        }
        DeletionTask::CleanUp => {
            let note = format!("the backups of this cluster could not be removed: {why}");
            ClusterEvent::warning("BackupsKept", note)
        }
    }
}

#[cfg(test)]
mod tests {
    use api::sidecar_protocol::{RequestState, StoredBackup};
    use serde_json::json;

    use super::*;

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + seconds).unwrap()
    }

    fn stored() -> StoredBackup {
        serde_json::from_value(json!({
            "id": "b-1", "clusterUid": "u-1", "reason": "final", "etcdVersion": "3.6.16", "revision": 42,
            "compactRevision": 7, "rawSize": 9, "storedSize": 9, "manifestDigest": "ab",
            "startTime": "2026-11-24T03:00:00Z", "finishTime": "2026-11-24T03:00:09Z",
            "location": "s3://backups",
        }))
        .unwrap()
    }

    fn order(state: RequestState, received: u64) -> SidecarAnswer {
        let message = Some("the store is gone".to_owned());
        SidecarAnswer::Order(Box::new(BackupRequest {
            id: "final".into(),
            state,
            received,
            backup: (state == RequestState::Stored).then(stored),
            message,
            failed: None,
            is_behind: false,
        }))
    }

    fn save(known: &FinalBackupStatus, answer: &SidecarAnswer, after: i64) -> DeletionStep {
        next(DeletionTask::Save, known, answer, at(after))
    }

    fn released(step: &DeletionStep) -> &ClusterEvent {
        let DeletionStep::Release(event) = step else { panic!("{step:?}") };
        event
    }

    #[test]
    fn a_stored_backup_lets_the_cluster_go() {
        let step = save(&begin(at(0)), &order(RequestState::Stored, 9), 500);
        assert!(!released(&step).warning, "even late: {step:?}");
        assert_eq!(released(&step).reason, "FinalBackupStored");
    }

    #[test]
    fn each_progress_extends_the_wait_by_a_minute() {
        let mut known = begin(at(0));
        for step in 1..100 {
            let answer = order(RequestState::Uploading, u64::try_from(step).unwrap());
            let DeletionStep::Record(latest) = save(&known, &answer, step * 59) else {
                panic!("{step}")
            };
            known = latest;
        }
        let stuck = order(RequestState::Uploading, 99);
        assert_eq!(save(&known, &stuck, 99 * 59 + 59), DeletionStep::Wait);
        assert!(released(&save(&known, &stuck, 99 * 59 + 60)).warning);
    }

    #[test]
    fn the_deletion_waits_for_another_backup_that_makes_progress_and_runs_first() {
        let mut behind = order(RequestState::Pending, 0);
        let SidecarAnswer::Order(request) = &mut behind else { panic!() };
        request.is_behind = true;
        let mut known = begin(at(0));
        for step in 1..100 {
            let DeletionStep::Record(latest) = save(&known, &behind, step * 59) else {
                panic!("{step}")
            };
            known = latest;
        }
        let stands = order(RequestState::Pending, 0);
        assert!(released(&save(&known, &stands, 99 * 59 + 60)).warning);
        let failed_before = FinalBackupStatus { failures: 1, ..begin(at(0)) };
        assert!(released(&save(&failed_before, &behind, 60)).warning);
    }

    #[test]
    fn a_minute_without_progress_ends_the_wait_whatever_the_sidecar_answers() {
        for answer in [
            order(RequestState::Pending, 0),
            order(RequestState::Uploading, 0),
            order(RequestState::Failed, 0),
            SidecarAnswer::Unreachable("refused".into()),
            SidecarAnswer::Left { remaining: 4, why: "slow".into() },
        ] {
            for task in [DeletionTask::Save, DeletionTask::CleanUp] {
                let known = FinalBackupStatus { remaining: Some(4), ..begin(at(0)) };
                let early = next(task, &known, &answer, at(59));
                assert!(!matches!(early, DeletionStep::Release(_)), "{answer:?}");
                let late = next(task, &known, &answer, at(60));
                assert!(released(&late).warning, "{answer:?}");
            }
        }
    }

    #[test]
    fn a_deletion_does_not_wait_for_a_sidecar_that_was_deleted_too() {
        for task in [DeletionTask::Save, DeletionTask::CleanUp] {
            let step = next(task, &begin(at(0)), &SidecarAnswer::Gone, at(1));
            assert!(released(&step).note.ends_with("its backup sidecar was deleted first"));
        }
    }

    #[test]
    fn a_time_in_the_future_counts_as_now() {
        let stuck = order(RequestState::Pending, 0);
        let DeletionStep::Record(known) = save(&begin(at(86_400)), &stuck, 0) else { panic!() };
        assert_eq!(save(&known, &stuck, 59), DeletionStep::Wait);
        assert!(released(&save(&known, &stuck, 60)).warning);
    }

    #[test]
    fn a_failed_attempt_is_followed_by_another_and_is_no_progress() {
        let known = begin(at(0));
        let DeletionStep::Record(latest) = save(&known, &order(RequestState::Failed, 0), 30) else {
            panic!()
        };
        assert_eq!((latest.failures, latest.last_progress), (1, known.last_progress));
    }

    #[test]
    fn the_event_says_what_was_not_saved_and_why() {
        let step = save(&begin(at(0)), &order(RequestState::Pending, 0), 61);
        let event = released(&step);
        assert_eq!(event.reason, "FinalBackupFailed");
        assert!(event.note.contains("not saved") && event.note.contains("the store is gone"));
    }

    #[test]
    fn a_clean_up_waits_while_backups_are_removed_and_not_for_locked_ones() {
        let clean = |known: &FinalBackupStatus, answer: &SidecarAnswer, after| {
            next(DeletionTask::CleanUp, known, answer, at(after))
        };
        let left = |remaining| SidecarAnswer::Left { remaining, why: "slow".into() };
        let DeletionStep::Record(known) = clean(&begin(at(0)), &left(9), 40) else { panic!() };
        let DeletionStep::Record(known) = clean(&known, &left(8), 80) else { panic!() };
        assert_eq!(clean(&known, &left(8), 120), DeletionStep::Wait);
        assert_eq!(released(&clean(&known, &left(8), 140)).reason, "BackupsKept");
        let locked = clean(&known, &SidecarAnswer::Locked("until 2030".into()), 81);
        assert!(released(&locked).note.contains("until 2030"));
        assert_eq!(released(&clean(&known, &SidecarAnswer::Removed, 81)).reason, "BackupsRemoved");
    }
}
