//! What the reconcile of a `Backup` does next. Pure.

use api::names::{annotations, finalizers};
use api::resources::{Backup, BackupPhase, BackupStatus, DeletionPolicy};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

use crate::k8s::events::ClusterEvent;
use crate::k8s::finalizer;
use crate::spec::stored_backup::{self, StoredAs};

/// Time for the cluster and its policy to appear: a user may apply them together with the `Backup`, in any order.
const GRACE: SignedDuration = SignedDuration::from_secs(60);
/// How long the deletion of the object waits for that of the stored backup.
const TIMEOUT: SignedDuration = SignedDuration::from_secs(60);

/// The state of the cluster that a backup is of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupSource {
    NoCluster,
    NoPolicy,
    Deleted {
        uid: String,
    },
    /// The cluster is hibernated: its sidecar can be called, but no member runs.
    Hibernated {
        uid: String,
    },
    Unreachable(String),
    /// The cluster's sidecar can be called.
    Ready {
        uid: String,
    },
}

impl BackupSource {
    /// The UID of the cluster whose sidecar can be called.
    pub fn uid(&self) -> Option<&str> {
        match self {
            Self::Deleted { uid } | Self::Hibernated { uid } | Self::Ready { uid } => Some(uid),
            Self::NoCluster | Self::NoPolicy | Self::Unreachable(_) => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum BackupStep {
    /// Nothing until the object changes.
    None,
    Wait,
    AddFinalizer,
    Release(Option<ClusterEvent>),
    Remove(String),
    Order,
    /// It notes in an annotation with this value which backup was stored.
    Annotate(String),
    /// It looks up the stored backup that the metadata names.
    LookUp,
    /// It keeps the stored backup for good, or leaves it to retention again.
    SetKept(bool),
    Report(Box<BackupStatus>),
}

/// Whether nothing is left to do, as far as the object itself says.
pub fn is_done(backup: &Backup) -> bool {
    let has_finalizer = finalizer::is_on(backup, finalizers::STORED_BACKUP);
    if backup.metadata.deletion_timestamp.is_some() {
        return !has_finalizer;
    }
    has_finalizer == wants_finalizer(backup)
        && orders_nothing(backup)
        && !is_behind(backup)
        && wants_kept(backup).is_none()
        && stored_backup::missing_annotation(backup).is_none()
        && to_look_up(backup).is_none()
}

/// The stored backup of an object that has lost its status.
pub fn to_look_up(backup: &Backup) -> Option<StoredAs<'_>> {
    let phase = backup.status.as_ref().and_then(|status| status.phase);
    if phase.is_some_and(is_end) { None } else { stored_backup::recorded(backup) }
}

/// Whether the stored backup is to be kept for good, if that differs from what the status says.
fn wants_kept(backup: &Backup) -> Option<bool> {
    let status = backup.status.as_ref()?;
    let is_stored = matches!(
        status.phase,
        Some(BackupPhase::Stored | BackupPhase::Verified | BackupPhase::Proven)
    );
    let is_applied = |keep: bool| keep == status.kept && (keep || status.released);
    backup.spec.keep.filter(|keep| is_stored && status.id.is_some() && !is_applied(*keep))
}

/// Whether the spec, such as the deletion policy, was changed after the end, and the status does not show its
/// generation yet. A status without a generation is left as it is.
pub fn is_behind(backup: &Backup) -> bool {
    let ended = backup.status.as_ref().filter(|status| status.phase.is_some_and(is_end));
    let observed = ended.and_then(|status| status.observed_generation);
    observed.is_some() && observed != backup.metadata.generation
}

pub fn is_end(phase: BackupPhase) -> bool {
    !matches!(phase, BackupPhase::Pending | BackupPhase::Uploading)
}

fn wants_finalizer(backup: &Backup) -> bool {
    backup.spec.deletion_policy == DeletionPolicy::Delete
}

fn orders_nothing(backup: &Backup) -> bool {
    let phase = backup.status.as_ref().and_then(|status| status.phase);
    backup.annotations().contains_key(annotations::BACKUP_ID) || phase.is_some_and(is_end)
}

/// The next step. `started` is the start of this replica, which has called no sidecar before.
pub fn next(
    backup: &Backup,
    source: &BackupSource,
    now: Timestamp,
    started: Timestamp,
) -> BackupStep {
    let has_finalizer = finalizer::is_on(backup, finalizers::STORED_BACKUP);
    if backup.metadata.deletion_timestamp.is_some() {
        return if has_finalizer { delete(backup, source, now, started) } else { BackupStep::None };
    }
    match (wants_finalizer(backup), has_finalizer) {
        (true, false) => return BackupStep::AddFinalizer,
        (false, true) => return BackupStep::Release(None),
        _ => {}
    }
    if let Some(value) = stored_backup::missing_annotation(backup) {
        return BackupStep::Annotate(value);
    }
    if let Some(stored) = to_look_up(backup) {
        // A cluster writes the status of its own records, just after it has created them.
        let is_record = backup.annotations().contains_key(annotations::BACKUP_ID);
        let is_own = is_record && source.uid() == Some(stored.uid);
        return if is_own { BackupStep::None } else { BackupStep::LookUp };
    }
    if let Some(is_kept) = wants_kept(backup) {
        return BackupStep::SetKept(is_kept);
    }
    if is_behind(backup) {
        return BackupStep::Report(Box::new(backup.status.clone().unwrap_or_default()));
    }
    if orders_nothing(backup) {
        return BackupStep::None;
    }
    order(backup, source, now)
}

fn delete(
    backup: &Backup,
    source: &BackupSource,
    now: Timestamp,
    started: Timestamp,
) -> BackupStep {
    let status = backup.status.as_ref();
    let Some(id) = status.and_then(|status| status.id.clone()) else {
        return BackupStep::Release(None);
    };
    if !wants_finalizer(backup) {
        return BackupStep::Release(None);
    }
    let uid = status.and_then(|status| status.cluster_uid.as_deref());
    if source.uid().is_some() && source.uid() == uid {
        return BackupStep::Remove(id);
    }
    if !is_late(backup, now, started) {
        return BackupStep::Wait;
    }
    let location = status.and_then(|status| status.location.clone()).unwrap_or_default();
    let note = format!(
        "the stored backup {id} remains in {location}, because its cluster no longer has a backup sidecar"
    );
    BackupStep::Release(Some(kept(note)))
}

/// The Event for a stored backup that is not removed with its object.
pub fn kept(note: String) -> ClusterEvent {
    ClusterEvent::warning("BackupKept", note)
}

/// The same for a backup in a store that the policy no longer names.
pub fn in_another_store(backup: &Backup, id: &str) -> ClusterEvent {
    let status = backup.status.as_ref();
    let location = status.and_then(|status| status.location.as_deref()).unwrap_or_default();
    kept(format!(
        "the stored backup {id} remains in {location}, because the cluster's spec.backup now points to another store"
    ))
}

/// Whether the deletion of the object has waited long enough.
pub fn is_late(backup: &Backup, now: Timestamp, started: Timestamp) -> bool {
    let deleted = backup.metadata.deletion_timestamp.as_ref().map_or(now, |time| time.0);
    now.duration_since(deleted.max(started)) >= TIMEOUT
}

fn order(backup: &Backup, source: &BackupSource, now: Timestamp) -> BackupStep {
    let name = &backup.spec.cluster_name;
    let ordered_from = backup.status.as_ref().and_then(|status| status.cluster_uid.as_deref());
    let is_new = now.duration_since(created(backup, now)) < GRACE;
    let problem = match source {
        BackupSource::Ready { uid } if ordered_from.is_none_or(|it| it == uid) => {
            return BackupStep::Order;
        }
        BackupSource::Ready { .. } => {
            return failed(format!(
                "the cluster {name} that this backup was requested for is gone: create another Backup"
            ));
        }
        BackupSource::Deleted { .. } => {
            return failed(format!("the cluster {name} is being deleted"));
        }
        // The sidecar may have stored an earlier order before the members stopped.
        BackupSource::Hibernated { uid } if ordered_from == Some(uid) => return BackupStep::Order,
        BackupSource::Hibernated { .. } => {
            return failed(format!(
                "the cluster {name} is hibernated, so no member can be backed up: set spec.hibernated to false, then \
                 create another Backup"
            ));
        }
        BackupSource::Unreachable(why) => return pending(format!("waiting: {why}"), backup),
        BackupSource::NoCluster => format!(
            "there is no Cluster {name} in this namespace; create it first, then a Backup of it"
        ),
        BackupSource::NoPolicy => format!(
            "the cluster {name} has no backup policy; add spec.backup to it, then create another Backup"
        ),
    };
    if is_new { pending(problem, backup) } else { failed(problem) }
}

fn created(backup: &Backup, now: Timestamp) -> Timestamp {
    backup.metadata.creation_timestamp.as_ref().map_or(now, |time| time.0)
}

fn failed(message: String) -> BackupStep {
    BackupStep::Report(Box::new(BackupStatus {
        phase: Some(BackupPhase::Failed),
        message: Some(message),
        ..BackupStatus::default()
    }))
}

/// The other fields of the status stay, such as the UID of the cluster that has the order.
pub fn pending_status(backup: &Backup, message: String) -> BackupStatus {
    let before = backup.status.clone().unwrap_or_default();
    BackupStatus { phase: Some(BackupPhase::Pending), message: Some(message), ..before }
}

fn pending(message: String, backup: &Backup) -> BackupStep {
    BackupStep::Report(Box::new(pending_status(backup, message)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + seconds).unwrap()
    }

    /// Created at 0, with these parts of its metadata, policy and status.
    #[allow(clippy::needless_pass_by_value, reason = "literals read better without ampersands")]
    fn backup(metadata: Value, policy: &str, status: Value) -> Backup {
        let mut meta = json!({"name": "now", "namespace": "shop", "uid": "o-1",
                              "creationTimestamp": at(0).to_string()});
        if status.get("id").is_some() {
            meta["annotations"] = json!({annotations::STORED_AS: "u-1/b-1"});
        }
        meta.as_object_mut().unwrap().extend(metadata.as_object().unwrap().clone());
        serde_json::from_value(json!({
            "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Backup", "metadata": meta,
            "spec": {"clusterName": "orders", "deletionPolicy": policy}, "status": status,
        }))
        .unwrap()
    }

    fn fresh() -> Backup {
        backup(json!({}), "Retain", Value::Null)
    }

    fn ready() -> BackupSource {
        BackupSource::Ready { uid: "u-1".into() }
    }

    fn held() -> Value {
        json!({"finalizers": ["etcd.coreos.com/stored-backup"]})
    }

    fn deleted() -> Value {
        json!({"finalizers": ["etcd.coreos.com/stored-backup"],
               "deletionTimestamp": at(100).to_string()})
    }

    fn stored() -> Value {
        json!({"phase": "Stored", "id": "b-1", "clusterUid": "u-1", "location": "s3://b/x"})
    }

    fn reported(next: &BackupStep) -> &BackupStatus {
        let BackupStep::Report(status) = next else { panic!("{next:?}") };
        status
    }

    #[test]
    fn a_backup_is_ordered_once_the_sidecar_can_be_called() {
        assert_eq!(next(&fresh(), &ready(), at(1), at(0)), BackupStep::Order);
    }

    #[test]
    fn a_change_after_the_end_is_recorded_once_if_the_status_has_a_generation() {
        let stored = |seen: Value, now: i64| {
            let mut status = stored();
            status["observedGeneration"] = seen;
            backup(json!({"generation": now}), "Retain", status)
        };
        let changed = stored(json!(1), 2);
        assert!(!is_done(&changed));
        let note = next(&changed, &ready(), at(1), at(0));
        assert_eq!(reported(&note).phase, Some(BackupPhase::Stored));
        for seen in [stored(json!(2), 2), stored(Value::Null, 2)] {
            assert!(is_done(&seen));
            assert_eq!(next(&seen, &ready(), at(1), at(0)), BackupStep::None);
        }
    }

    #[test]
    fn a_cluster_or_a_policy_may_be_created_up_to_a_minute_later() {
        for source in [BackupSource::NoCluster, BackupSource::NoPolicy] {
            let early = next(&fresh(), &source, at(1), at(0));
            assert_eq!(reported(&early).phase, Some(BackupPhase::Pending), "{source:?}");
            let late = next(&fresh(), &source, at(61), at(0));
            assert_eq!(reported(&late).phase, Some(BackupPhase::Failed), "{source:?}");
            assert!(reported(&late).message.as_ref().unwrap().contains("orders"));
        }
    }

    #[test]
    fn a_backup_waits_for_a_sidecar_that_cannot_be_reached() {
        let unreachable = BackupSource::Unreachable("it does not run yet".into());
        let step = next(&fresh(), &unreachable, at(9999), at(0));
        assert_eq!(reported(&step).phase, Some(BackupPhase::Pending));
        assert_eq!(reported(&step).message.as_deref(), Some("waiting: it does not run yet"));
    }

    #[test]
    fn another_cluster_of_the_name_does_not_get_the_order_of_the_one_before() {
        let status = json!({"phase": "Uploading", "clusterUid": "u-0"});
        let step = next(&backup(json!({}), "Retain", status), &ready(), at(1), at(0));
        assert_eq!(reported(&step).phase, Some(BackupPhase::Failed));
    }

    #[test]
    fn a_finished_or_recorded_backup_orders_nothing() {
        let recorded = json!({"annotations": {"etcd.coreos.com/backup-id": "b-1"}});
        for backup in [
            backup(json!({}), "Retain", stored()),
            backup(json!({}), "Retain", json!({"phase": "Failed"})),
            backup(recorded, "Retain", Value::Null),
        ] {
            assert_eq!(next(&backup, &ready(), at(1), at(0)), BackupStep::None);
            assert!(is_done(&backup));
        }
    }

    #[test]
    fn the_finalizer_follows_the_policy() {
        let wants = backup(json!({}), "Delete", stored());
        assert!(!is_done(&wants));
        assert_eq!(next(&wants, &ready(), at(1), at(0)), BackupStep::AddFinalizer);
        let does_not = backup(held(), "Retain", stored());
        assert_eq!(next(&does_not, &ready(), at(1), at(0)), BackupStep::Release(None));
    }

    #[test]
    fn a_stored_backup_is_kept_and_released_as_the_spec_says_and_otherwise_stays_as_it_is() {
        for (keep, kept, released, wanted) in [
            (Some(true), false, true, Some(true)),
            (Some(true), true, false, None),
            (Some(false), true, false, Some(false)),
            (Some(false), false, false, Some(false)),
            (Some(false), false, true, None),
            (None, true, false, None),
        ] {
            let mut status = stored();
            (status["kept"], status["released"]) = (kept.into(), released.into());
            let mut one = backup(json!({}), "Retain", status);
            one.spec.keep = keep;
            let expected = wanted.map_or(BackupStep::None, BackupStep::SetKept);
            assert_eq!(next(&one, &ready(), at(1), at(0)), expected, "{keep:?} {kept}");
            assert_eq!(is_done(&one), wanted.is_none());
        }
        let mut new = fresh();
        new.spec.keep = Some(true);
        assert_eq!(next(&new, &ready(), at(1), at(0)), BackupStep::Order);
    }

    #[test]
    fn with_delete_the_stored_backup_is_removed_first() {
        let leaving = backup(deleted(), "Delete", stored());
        assert_eq!(next(&leaving, &ready(), at(101), at(0)), BackupStep::Remove("b-1".into()));
    }

    #[test]
    fn without_a_sidecar_the_object_is_released_after_a_minute_and_an_event_says_what_stays() {
        let leaving = backup(deleted(), "Delete", stored());
        let others = BackupSource::Ready { uid: "u-2".into() };
        for source in [
            BackupSource::NoCluster,
            BackupSource::NoPolicy,
            BackupSource::Unreachable("x".into()),
            others,
        ] {
            assert_eq!(next(&leaving, &source, at(159), at(0)), BackupStep::Wait, "{source:?}");
            let BackupStep::Release(Some(event)) = next(&leaving, &source, at(160), at(0)) else {
                panic!("{source:?}")
            };
            assert!(event.warning && event.note.contains("b-1") && event.note.contains("s3://b/x"));
            // A replica that has just started calls the sidecar first.
            assert_eq!(next(&leaving, &source, at(160), at(130)), BackupStep::Wait);
        }
    }

    #[test]
    fn an_object_without_a_backup_to_remove_is_released_at_once() {
        let never = backup(deleted(), "Delete", json!({"phase": "Failed"}));
        assert_eq!(
            next(&never, &BackupSource::NoCluster, at(101), at(0)),
            BackupStep::Release(None)
        );
        let stays = backup(deleted(), "Retain", stored());
        assert_eq!(next(&stays, &ready(), at(101), at(0)), BackupStep::Release(None));
    }
}
