//! Compares the `Backup` objects of a cluster with the backups in its store.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use api::names::{annotations, condition};
use api::resources::status::legacy;
use api::resources::{Backup, BackupPhase, BackupStatus};
use api::sidecar_protocol::StoredBackup;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;

use crate::k8s::seconds;
use crate::spec::stored_backup::{StoredAs, recorded};
use crate::status::ready;

/// The changes that bring the objects in line with the store.
#[derive(Debug, Default, PartialEq)]
pub struct ObjectDiff<'a> {
    /// Stored backups without a `Backup` object.
    pub create: Vec<&'a StoredBackup>,
    pub refresh: Vec<(&'a Arc<Backup>, BackupStatus)>,
    /// Objects whose backups are not stored any more.
    pub remove: Vec<&'a Arc<Backup>>,
}

pub struct StoreLocation<'a> {
    /// The store's name and endpoint.
    pub store: &'a str,
    pub volume_created: Option<Timestamp>,
    /// The IDs of the backups that have just passed a drill.
    pub proven: &'a [String],
    /// The IDs of the backups in the copy, if there is one and it was listed.
    pub copied: Option<&'a [String]>,
}

/// The message of a `Backup` whose volume is gone. Stored objects have it, so it must not change.
const LOST: &str =
    "lost: the volume on which it lay was deleted together with its PersistentVolumeClaim";

const LEFT: &str = "it is in a store that spec.backup no longer names, so this cluster can neither check nor restore \
                    it; to use it, name that store in spec.backup again, or in spec.restore.location of a new Cluster";

/// Compares the stored backups of the cluster with this UID with the `Backup` objects that name it.
pub fn diff<'a>(
    cluster: &str,
    uid: &str,
    place: &StoreLocation,
    stored: &'a [StoredBackup],
    existing: &'a [Arc<Backup>],
) -> ObjectDiff<'a> {
    let store = place.store;
    // A requested Backup that is recreated may find a record of its backup beside it.
    let mut records: HashMap<&str, Vec<&Arc<Backup>>> = HashMap::new();
    for backup in existing {
        if let Some(id) = id_of(backup, uid) {
            records.entry(id).or_default().push(backup);
        }
    }
    let recreated: HashSet<_> = existing.iter().filter_map(|backup| recorded(backup)).collect();
    let ordered: HashSet<String> = existing.iter().filter_map(|backup| backup.uid()).collect();
    let mut diff = ObjectDiff::default();
    for one in stored.iter().filter(|one| one.cluster_uid == uid) {
        match records.get(one.id.as_str()) {
            Some(records) => {
                for &record in records {
                    let status = with_proven_phase(record, place.proven, status_in(store, one));
                    let released = record.status.as_ref().is_some_and(|it| it.released);
                    let status = BackupStatus { released, ..place.with_stores(status) };
                    if !ready::has_status(record, &status) {
                        diff.refresh.push((record, status));
                    }
                }
            }
            // The `Backup` object that ordered this one gets its status from the controller of
            // backups.
            None if one.request.as_ref().is_some_and(|order| ordered.contains(order)) => {}
            None if recreated.contains(&StoredAs { uid, id: &one.id }) => {}
            None => diff.create.push(one),
        }
    }
    let stored_ids: HashSet<&str> = stored.iter().map(|one| one.id.as_str()).collect();
    let is_unlisted = |(id, record): &(&str, &Arc<Backup>)| {
        record.spec.cluster_name == cluster
            && !stored_ids.contains(id)
            && record.metadata.deletion_timestamp.is_none()
    };
    let records = records.into_iter().flat_map(|(id, all)| all.into_iter().map(move |it| (id, it)));
    let unlisted = records.filter(is_unlisted).map(|(_, record)| record);
    let (gone, left): (Vec<_>, Vec<_>) = unlisted.partition(|record| lies_in(record, store));
    diff.refresh.extend(left.into_iter().filter_map(|record| Some((record, left_status(record)?))));
    let (lost, removed): (Vec<_>, Vec<_>) =
        gone.into_iter().partition(|record| place.has_lost(record));
    diff.refresh
        .extend(lost.into_iter().filter(|record| !is_lost(record)).map(|it| (it, lost_status(it))));
    diff.remove = removed;
    diff.remove.sort_by_key(|record| record.name_any());
    diff
}

impl StoreLocation<'_> {
    /// Adds which stores have the backup. The sidecar lists it at its location in the first store, if it is good there.
    fn with_stores(&self, mut status: BackupStatus) -> BackupStatus {
        let Some(copied) = self.copied else { return status };
        let root = format!("{}/v1/", self.store.split('?').next().unwrap_or_default());
        let is_in_first =
            status.location.as_ref().is_some_and(|location| location.starts_with(&root));
        let is_in_copy = status.id.as_ref().is_some_and(|id| copied.contains(id));
        let stores = [
            (api::init_protocol::drill::FIRST, is_in_first),
            (api::init_protocol::drill::COPY, is_in_copy),
        ];
        status.stores =
            stores.into_iter().filter(|(_, has)| *has).map(|(store, _)| store.to_owned()).collect();
        status
    }

    /// Whether this backup was stored before the volume was created. Then it was lost with an
    /// earlier volume, and not deleted by the rules of retention.
    fn has_lost(&self, record: &Backup) -> bool {
        let recorded = record.metadata.creation_timestamp.as_ref();
        let finished = record.status.as_ref().and_then(|status| status.finish_time.as_ref());
        let last = recorded.max(finished).map(|time| time.0);
        self.volume_created.is_some_and(|created| last.is_some_and(|last| last < created))
    }
}

/// The status of a backup in a store that the spec has left, unless it says so already or has failed.
fn left_status(record: &Backup) -> Option<BackupStatus> {
    let status = record.status.clone().filter(|it| it.phase != Some(BackupPhase::Failed))?;
    let message = Some(LEFT.to_owned());
    (status.message != message).then(|| BackupStatus { message, stores: Vec::new(), ..status })
}

fn lost_status(record: &Backup) -> BackupStatus {
    // `ready::of_backup` fills in the other fields.
    let lost = Condition {
        type_: condition::LOST.into(),
        status: condition::status::TRUE.into(),
        reason: String::new(),
        message: String::new(),
        observed_generation: None,
        last_transition_time: seconds(Timestamp::UNIX_EPOCH),
    };
    BackupStatus {
        phase: Some(BackupPhase::Failed),
        message: Some(LOST.into()),
        conditions: vec![lost],
        ..record.status.clone().unwrap_or_default()
    }
}

fn is_lost(record: &Backup) -> bool {
    record.status.as_ref().is_some_and(|status| {
        status.conditions.iter().any(|it| it.type_ == condition::LOST)
            || status.message.as_deref().is_some_and(legacy::is_lost_backup)
    })
}

/// A message about the backups that were lost with an earlier volume, as long as their objects
/// exist.
pub fn lost_backups(uid: &str, existing: &[Arc<Backup>]) -> Option<String> {
    let lost = existing.iter().filter(|record| is_lost(record) && id_of(record, uid).is_some());
    let times: Vec<_> = lost.map(|record| record.status.as_ref()?.finish_time.as_ref()).collect();
    let newest = times.iter().flatten().max().map(|time| format!(", the last of {},", time.0));
    (!times.is_empty()).then(|| {
        format!(
            "{} earlier backups{} were lost with a volume whose PersistentVolumeClaim was deleted; their Backup objects \
             are Failed, and this message stays until they are deleted",
            times.len(),
            newest.unwrap_or_default()
        )
    })
}

/// The ID of the backup that an object records, if the backup is of the cluster with this UID.
fn id_of<'a>(backup: &'a Backup, uid: &str) -> Option<&'a str> {
    let label = backup.labels().get(api::names::labels::CLUSTER_UID);
    if let Some(id) = backup.annotations().get(annotations::BACKUP_ID) {
        return (label.map(String::as_str) == Some(uid)).then_some(id);
    }
    let status = backup.status.as_ref()?;
    (status.cluster_uid.as_deref() == Some(uid)).then_some(status.id.as_deref()?)
}

/// Whether an object's backup is in this store. Backups in the store of an earlier policy are not
/// listed, so nothing is known of them.
pub fn lies_in(record: &Backup, store: &str) -> bool {
    let status = record.status.as_ref();
    if let Some(its) = status.and_then(|status| status.store.as_deref()) {
        return its == store;
    }
    let root = store.split('?').next().unwrap_or(store);
    let location = status.and_then(|status| status.location.as_deref());
    let is_below = |rest: &str| rest.starts_with("/v1/");
    location.is_none_or(|location| location.strip_prefix(root).is_some_and(is_below))
}

pub fn status_in(store: &str, stored: &StoredBackup) -> BackupStatus {
    BackupStatus { store: Some(store.to_owned()), ..status_of(stored) }
}

/// This status, with the phase `Proven` after a drill: the sidecar's list shows only that the backup was read back.
fn with_proven_phase(record: &Backup, proven: &[String], mut status: BackupStatus) -> BackupStatus {
    let before = record.status.as_ref().and_then(|before| before.phase);
    let is_proven = before == Some(BackupPhase::Proven)
        || status.id.as_ref().is_some_and(|id| proven.contains(id));
    if is_proven && status.phase != Some(BackupPhase::Failed) {
        (status.phase, status.message) =
            (Some(BackupPhase::Proven), Some("restored in a drill".into()));
    }
    status
}

pub fn status_of(stored: &StoredBackup) -> BackupStatus {
    let count = |number: u64| Some(i64::try_from(number).unwrap_or(i64::MAX));
    let (phase, message) = match (&stored.damaged, stored.verified) {
        (Some(damage), _) => (BackupPhase::Failed, format!("it cannot be used: {damage}")),
        (None, Some(at)) => (BackupPhase::Verified, format!("read back at {}", seconds(at).0)),
        (None, None) => (BackupPhase::Stored, "complete, and checked while it was written".into()),
    };
    BackupStatus {
        phase: Some(phase),
        message: Some(message),
        id: Some(stored.id.clone()),
        location: Some(stored.location.clone()),
        store: None,
        cluster_uid: Some(stored.cluster_uid.clone()),
        reason: Some(stored.reason.clone()),
        etcd_version: Some(stored.etcd_version.clone()),
        revision: Some(stored.revision),
        compact_revision: Some(stored.compact_revision),
        size: Some(size(stored.raw_size)),
        raw_size_bytes: count(stored.raw_size),
        stored_size_bytes: count(stored.stored_size),
        manifest_digest: Some(stored.manifest_digest.clone()),
        kept: stored.is_kept,
        start_time: Some(seconds(stored.start_time)),
        finish_time: Some(seconds(stored.finish_time)),
        ..BackupStatus::default()
    }
}

/// A size with its unit, such as `1.1 GiB`.
fn size(bytes: u64) -> String {
    const UNITS: [(&str, u32); 3] = [("GiB", 30), ("MiB", 20), ("KiB", 10)];
    let unit = UNITS.iter().find(|(_, shift)| bytes >> shift > 0);
    let Some((name, shift)) = unit else { return format!("{bytes} B") };
    let tenths = (u128::from(bytes) * 10) >> shift;
    format!("{}.{} {name}", tenths / 10, tenths % 10)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    const STORE: &str = "s3://backups?endpoint=http%3A%2F%2Fweed";
    const HERE: StoreLocation =
        StoreLocation { store: STORE, volume_created: None, proven: &[], copied: None };

    #[allow(clippy::needless_pass_by_value, reason = "literals read better without ampersands")]
    fn stored(id: &str, more: Value) -> StoredBackup {
        let mut backup = json!({
            "id": id, "clusterUid": "u-1", "reason": "scheduled", "etcdVersion": "3.6.16",
            "revision": 42, "compactRevision": 7, "rawSize": 1_181_116_007_u64, "storedSize": 9,
            "manifestDigest": "ab", "startTime": "2026-11-24T03:00:00.5Z",
            "finishTime": "2026-11-24T03:00:09Z", "location": "s3://backups/v1/shop/orders/u-1",
        });
        backup.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        serde_json::from_value(backup).unwrap()
    }

    #[allow(clippy::needless_pass_by_value, reason = "literals read better without ampersands")]
    fn object(name: &str, metadata: Value, status: Value) -> Arc<Backup> {
        let mut meta = json!({"name": name, "namespace": "shop", "uid": format!("o-{name}")});
        meta.as_object_mut().unwrap().extend(metadata.as_object().unwrap().clone());
        let backup = json!({
            "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Backup", "metadata": meta,
            "spec": {"clusterName": "orders"}, "status": status,
        });
        Arc::new(serde_json::from_value(backup).unwrap())
    }

    fn record(stored: &StoredBackup, uid: &str) -> Arc<Backup> {
        let metadata = json!({
            "labels": {"etcd.coreos.com/cluster-uid": uid},
            "annotations": {"etcd.coreos.com/backup-id": stored.id},
        });
        object(&stored.id, metadata, serde_json::to_value(status_in(STORE, stored)).unwrap())
    }

    fn names(diff: &ObjectDiff) -> (Vec<String>, Vec<String>, Vec<String>) {
        (
            diff.create.iter().map(|one| one.id.clone()).collect(),
            diff.refresh.iter().map(|(one, _)| one.name_any()).collect(),
            diff.remove.iter().map(|one| one.name_any()).collect(),
        )
    }

    #[test]
    fn a_backup_in_a_store_that_the_spec_has_left_says_so_until_the_spec_returns() {
        let all = [stored("b-1", json!({}))];
        let moved = StoreLocation { store: "s3://backups", ..HERE };
        let refreshed = |place: &StoreLocation, stored: &[StoredBackup], object: &Arc<Backup>| {
            let existing = [Arc::clone(object)];
            let mut found = diff("orders", "u-1", place, stored, &existing);
            assert!(found.remove.is_empty());
            found.refresh.pop().map(|(_, status)| status)
        };
        let before = record(&all[0], "u-1");
        let status = refreshed(&moved, &[], &before).unwrap();
        assert_eq!(status.message.as_deref(), Some(LEFT));
        assert_eq!(
            (status.phase, status.store.as_deref()),
            (Some(BackupPhase::Stored), Some(STORE))
        );
        let left = Arc::new(Backup { status: Some(status), ..Backup::clone(&before) });
        assert_eq!(refreshed(&moved, &[], &left), None);
        assert_eq!(refreshed(&HERE, &all, &left), Some(status_in(STORE, &all[0])));
    }

    fn compare(stored: &[StoredBackup], existing: &[Arc<Backup>]) -> [Vec<String>; 3] {
        compare_with(None, stored, existing)
    }

    fn compare_with(
        volume_created: Option<&str>,
        stored: &[StoredBackup],
        existing: &[Arc<Backup>],
    ) -> [Vec<String>; 3] {
        let place = StoreLocation {
            proven: &[],
            copied: None,
            store: STORE,
            volume_created: volume_created.map(|time| time.parse().unwrap()),
        };
        let (create, refresh, remove) = names(&diff("orders", "u-1", &place, stored, existing));
        [create, refresh, remove]
    }

    #[test]
    fn what_is_stored_is_recorded_once() {
        let all = [stored("b-1", json!({})), stored("b-2", json!({}))];
        assert_eq!(compare(&all, &[]), [vec!["b-1", "b-2"], vec![], vec![]]);
        let records = [record(&all[0], "u-1"), record(&all[1], "u-1")];
        assert_eq!(compare(&all, &records), [vec![] as Vec<&str>, vec![], vec![]]);
    }

    #[test]
    fn what_retention_removed_loses_its_record() {
        let (gone, left) = (stored("b-1", json!({})), stored("b-2", json!({})));
        let records = [record(&gone, "u-1"), record(&left, "u-1")];
        assert_eq!(compare(&[left], &records), [vec![], vec![], vec!["b-1"]]);
    }

    #[test]
    fn backups_that_were_lost_with_their_volume_are_reported() {
        let none: [&str; 0] = [];
        let (one, two) = (stored("b-1", json!({})), stored("b-2", json!({})));
        let records = [record(&one, "u-1"), record(&two, "u-1")];
        let before = Some("2026-11-24T02:00:00Z");
        assert_eq!(compare_with(before, &[], &records), [vec![], vec![], vec!["b-1", "b-2"]]);
        // The backups were complete at 03:00:09.
        let after = Some("2026-11-24T04:00:00Z");
        let [created, mut lost, removed] = compare_with(after, &[], &records);
        lost.sort();
        assert_eq!((created, lost, removed), (vec![], vec!["b-1".into(), "b-2".into()], vec![]));
        assert_eq!(lost_backups("u-1", &records), None);
        let records = records.map(|record| {
            let status = lost_status(&record);
            Arc::new(Backup { status: Some(status), ..Arc::unwrap_or_clone(record) })
        });
        assert_eq!(compare_with(after, &[], &records), [none; 3], "it is written once");
        let message = lost_backups("u-1", &records).unwrap();
        assert!(
            message.starts_with("2 earlier backups, the last of 2026-11-24T03:00:09Z, were"),
            "{message}"
        );
        assert_eq!(lost_backups("u-2", &records), None, "an earlier cluster's are its own");
        // The volume is back.
        let found = compare_with(after, &[one], &records);
        assert_eq!(found, [vec![], vec!["b-1"], vec![]]);
    }

    #[test]
    fn records_of_an_earlier_cluster_or_of_another_store_are_not_removed() {
        let earlier = record(&stored("b-1", json!({})), "u-0");
        let elsewhere = stored("b-2", json!({"location": "s3://old/v1/shop/orders/u-1"}));
        let elsewhere =
            object("b-2", json!({}), serde_json::to_value(status_of(&elsewhere)).unwrap());
        assert_eq!(compare(&[], &[earlier, elsewhere]), [vec![], vec!["b-2"], vec![]]);
    }

    #[test]
    fn a_store_is_another_one_by_its_whole_name_and_its_endpoint() {
        let record = |location: &str, store: Option<&str>| {
            let status = BackupStatus {
                store: store.map(str::to_owned),
                ..status_of(&stored("b-1", json!({"location": location})))
            };
            object("b-1", json!({}), serde_json::to_value(status).unwrap())
        };
        let here = "s3://backups/v1/shop/orders/u-1/snapshots";
        for (location, store, is_here) in [
            (here, Some(STORE), true),
            (here, Some("s3://backups"), false),
            (here, Some("s3://backups?endpoint=http%3A%2F%2Fold"), false),
            (here, None, true),
            ("s3://backups-old/v1/shop/orders/u-1/snapshots", None, false),
            ("s3://backups/etcd-2/v1/shop/orders/u-1/snapshots", None, false),
        ] {
            assert_eq!(lies_in(&record(location, store), STORE), is_here, "{location} {store:?}");
        }
        assert!(!lies_in(&record("s3://b/etcd-2/v1/shop", None), "s3://b/etcd"));
    }

    #[test]
    fn an_ordered_backup_is_not_recorded_a_second_time() {
        let ordered = stored("b-1", json!({"request": "o-mine", "reason": "on-demand"}));
        let mine = object("mine", json!({}), json!({"phase": "Uploading"}));
        assert_eq!(
            compare(std::slice::from_ref(&ordered), &[mine]),
            [vec![] as Vec<&str>, vec![], vec![]]
        );
        // Without the object that ordered it, the backup is recorded like any other.
        assert_eq!(compare(&[ordered], &[]), [vec!["b-1"], vec![], vec![]]);
    }

    #[test]
    fn a_recreated_order_gets_no_second_record_and_is_not_deleted_for_lack_of_its_data() {
        let none: [&str; 0] = [];
        let metadata = json!({"annotations": {"etcd.coreos.com/stored-as": "u-1/b-1"}});
        let recreated = [object("mine", metadata, Value::Null)];
        assert_eq!(compare(&[stored("b-1", json!({}))], &recreated), [none; 3]);
        assert_eq!(compare(&[], &recreated), [none; 3]);
    }

    #[test]
    fn all_objects_of_one_backup_are_deleted_with_it() {
        let one = stored("b-1", json!({}));
        let mine = object("mine", json!({}), serde_json::to_value(status_of(&one)).unwrap());
        let both = [record(&one, "u-1"), mine];
        assert_eq!(compare(&[], &both), [vec![], vec![], vec!["b-1", "mine"]]);
    }

    #[test]
    fn the_object_that_ordered_a_backup_is_deleted_with_it() {
        let ordered = stored("b-1", json!({}));
        let status = serde_json::to_value(status_of(&ordered)).unwrap();
        let mine = object("mine", json!({}), status);
        assert_eq!(compare(&[], &[mine]), [vec![], vec![], vec!["mine"]]);
    }

    #[test]
    fn an_order_that_is_not_stored_yet_is_left_alone() {
        let waits = object("mine", json!({}), json!({"phase": "Pending", "clusterUid": "u-1"}));
        assert_eq!(compare(&[], &[waits]), [vec![] as Vec<&str>, vec![], vec![]]);
    }

    #[test]
    fn a_record_without_its_status_gets_it() {
        let one = stored("b-1", json!({}));
        let metadata = json!({
            "labels": {"etcd.coreos.com/cluster-uid": "u-1"},
            "annotations": {"etcd.coreos.com/backup-id": "b-1"},
        });
        let torn = object("b-1", metadata, Value::Null);
        assert_eq!(compare(&[one], &[torn]), [vec![], vec!["b-1"], vec![]]);
    }

    #[test]
    fn a_backup_that_was_read_back_is_verified_and_a_damaged_one_failed() {
        let record = record(&stored("b-1", json!({})), "u-1");
        let read = [stored("b-1", json!({"verified": "2026-11-24T04:00:00Z"}))];
        let existing = [record];
        let changes = diff("orders", "u-1", &HERE, &read, &existing);
        assert_eq!(changes.refresh[0].1.phase, Some(BackupPhase::Verified));
        let damaged = [stored("b-1", json!({"damaged": "its manifest is cut short"}))];
        let changes = diff("orders", "u-1", &HERE, &damaged, &existing);
        assert!(changes.refresh[0].1.message.as_ref().unwrap().contains("cut short"));
    }

    #[test]
    fn sizes_have_a_unit() {
        assert_eq!(size(1_181_116_007), "1.1 GiB");
        assert_eq!(size(20_480), "20.0 KiB");
        assert_eq!(size(12), "12 B");
    }
}
