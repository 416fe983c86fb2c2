//! Validates `spec.restore`: which backup is restored, and from where. Pure. An error is a message that says what to
//! change.

use api::names::objects;
use api::resources::spec::{BackupPolicy, PvSource, RestoreLocation, RestorePolicy, StorageType};
use api::resources::{Backup, Cluster};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

use crate::spec::backup::{Credentials, KeySecret, ValidatedBackup, place as place_of};
use crate::spec::backup_defaults::BackupDefaults;
use crate::spec::pod_template::hash;
use crate::spec::store_access::StoreAccess;
use crate::spec::store_url::volume as volume_store;
use crate::spec::stored_backup::{self, StoredAs};
use crate::spec::tls::TlsSettings;
use crate::spec::{backup, source, store_names};

/// How far the clock of the user may be ahead of the operator's.
pub const CLOCK_SKEW: SignedDuration = SignedDuration::from_secs(10);

#[derive(Clone, Debug, PartialEq)]
pub struct BackupQuery {
    /// Namespace of the cluster that was backed up.
    pub namespace: String,
    pub cluster: String,
    /// Its UID, to select one of several clusters of this name.
    pub uid: Option<String>,
    /// ID of the backup, if `spec.restore` names a `Backup`.
    pub id: Option<String>,
    /// Which one of the remaining backups.
    pub target: BackupTarget,
    pub place: ValidatedBackup,
    pub claim: Option<String>,
    /// The running etcd of which the restore server takes a backup first. It has no other.
    pub copied: Option<CopiedEtcd>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct CopiedEtcd {
    /// Its client URLs.
    pub endpoints: Vec<String>,
    pub tls: TlsSettings,
    /// Since when it refuses writes, if it does. A copy from before does not count.
    pub frozen_since: Option<String>,
}

pub fn copy(cluster: &Cluster, copied: CopiedEtcd) -> BackupQuery {
    BackupQuery {
        namespace: cluster.namespace().unwrap_or_default(),
        cluster: cluster.name_any(),
        uid: None,
        id: None,
        target: BackupTarget::Latest,
        place: ValidatedBackup { volume: None, ..on_volume(cluster) },
        claim: None,
        copied: Some(copied),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupTarget {
    Latest,
    /// The last one at or before a revision.
    Revision(i64),
    /// The last one that was complete at this time.
    Time(Timestamp),
}

impl BackupTarget {
    /// The revision or the time, as the sidecar reads it.
    pub fn name(self) -> Option<String> {
        match self {
            Self::Latest => None,
            Self::Revision(revision) => Some(revision.to_string()),
            Self::Time(time) => Some(time.to_string()),
        }
    }
}

/// Validates `spec.restore`. `backup` finds a `Backup` of the namespace by its name.
pub fn read<'a>(
    cluster: &Cluster,
    defaults: &BackupDefaults,
    backup: impl FnOnce(&str) -> Option<&'a Backup>,
) -> Result<BackupQuery, String> {
    let query = query(cluster, defaults, backup)?;
    Ok(BackupQuery { place: ValidatedBackup { key: key_secret(cluster), ..query.place }, ..query })
}

pub fn key_secret(cluster: &Cluster) -> Option<KeySecret> {
    match cluster.spec.restore.as_ref()?.key_secret.clone() {
        None => backup::key_secret(cluster),
        Some(name) => (!name.is_empty()).then_some(KeySecret { name, is_generated: false }),
    }
}

fn query<'a>(
    cluster: &Cluster,
    defaults: &BackupDefaults,
    backup: impl FnOnce(&str) -> Option<&'a Backup>,
) -> Result<BackupQuery, String> {
    let restore = cluster.spec.restore.as_ref().ok_or("spec.restore was removed")?;
    if let Some(name) = &restore.backup {
        let found = backup(name);
        let found = found.ok_or_else(|| {
            format!(
                "there is no Backup {name} in this namespace: `kubectl -n {} get etcdbackup` lists them",
                cluster.namespace().unwrap_or_default()
            )
        })?;
        return of_backup(cluster, defaults, found);
    }
    if let Some(location) = &restore.location {
        return at_location(cluster, defaults, restore, location);
    }
    let name = restore.backup_cluster_name.clone();
    let name = name.ok_or("set one of backupClusterName, backup and location in spec.restore")?;
    let own = own_place(cluster, defaults)?;
    let claim = own.volume.is_some().then(|| objects::backup_claim(&name));
    Ok(BackupQuery {
        namespace: cluster.namespace().unwrap_or_default(),
        cluster: name,
        uid: None,
        id: None,
        target: target(restore),
        place: own,
        claim,
        copied: None,
    })
}

/// Refuses a time in the future, which is usually a local time written as UTC. It would restore the newest data, with
/// the mistake that the user wants to undo. So the refusal stays when that time arrives, until the spec changes.
pub fn refuse_future(
    cluster: &Cluster,
    target: BackupTarget,
    now: Timestamp,
) -> Result<(), String> {
    let BackupTarget::Time(time) = target else { return Ok(()) };
    let refusal = format!(
        "spec.restore.target.time {time} was in the future when it was set: check its time zone (Z means UTC), or \
         remove the target to restore the newest data"
    );
    if is_future(cluster, time, now) { Err(refusal) } else { Ok(()) }
}

/// The generation of the spec, if [`refuse_future`] refuses its target.
pub fn future_target(cluster: &Cluster, now: Timestamp) -> Option<i64> {
    let BackupTarget::Time(time) = target(cluster.spec.restore.as_ref()?) else { return None };
    cluster.metadata.generation.filter(|_| is_future(cluster, time, now))
}

fn is_future(cluster: &Cluster, time: Timestamp, now: Timestamp) -> bool {
    let refused = cluster.status.as_ref().and_then(|status| status.records().future_target);
    let was_refused = refused.is_some() && refused == cluster.metadata.generation;
    was_refused || time.duration_since(now) > CLOCK_SKEW
}

/// A hash of the requested restore and its store, or of the etcd to copy; `None` without either. With another hash the
/// user requests another restore.
pub fn asked(cluster: &Cluster, defaults: &BackupDefaults) -> Option<String> {
    let choice = source::choice(cluster).unwrap_or_default();
    // If a wrong `spec.version` is removed, the backup must be selected again for its version.
    let version = source::search(cluster).and(cluster.spec.version.as_deref()).unwrap_or_default();
    let cluster = &*source::with_source(cluster);
    if let Some(policy) = cluster.spec.copied() {
        // Clients may have written between two freezes, so each needs a copy of its own.
        let frozen = cluster.status.as_ref().and_then(|it| it.adoption.as_ref()?.frozen.as_ref());
        let since = frozen.map_or_default(|it| it.since.0.to_string());
        return Some(hash(&(serde_json::to_string(&policy.without_timeout()).ok()? + &since)));
    }
    let restore = cluster.spec.restore.as_ref()?;
    let own = own_place(cluster, defaults).ok().filter(|_| restore.location.is_none());
    let text = serde_json::to_string(&as_hashed(restore)).ok()? + choice + version;
    Some(hash(&format!("{text} {}", own.map_or_default(|own| own.store))))
}

/// A hash of `spec.restore` alone, which says whether the field has changed since it was carried out.
pub fn requested(cluster: &Cluster) -> String {
    hash(&serde_json::to_string(&cluster.spec.restore.as_ref().map(as_hashed)).unwrap_or_default())
}

/// Stored hashes include `storageType`, for which the CRD had a default.
fn as_hashed(restore: &RestorePolicy) -> RestorePolicy {
    RestorePolicy {
        storage_type: Some(restore.storage_type.unwrap_or_default()),
        ..restore.clone()
    }
}

/// Whether `spec.restore` still asks for what [`requested`] has recorded. `storageType` does not count, because it must
/// follow `spec.backup` to another store.
pub fn is_still_requested(cluster: &Cluster, recorded: &str) -> bool {
    let types =
        [StorageType::PersistentVolume, StorageType::S3, StorageType::Gcs, StorageType::Azure];
    let mut earlier = cluster.clone();
    types.map(Some).into_iter().any(|storage_type| {
        if let Some(restore) = &mut earlier.spec.restore {
            restore.storage_type = storage_type;
        }
        requested(&earlier) == recorded
    })
}

/// The store for this cluster's own backups. The 2017 field `backupClusterName` refers to backups in the same store.
fn own_place(cluster: &Cluster, defaults: &BackupDefaults) -> Result<ValidatedBackup, String> {
    let missing = "spec.backup is missing: set it to the location of the backups";
    place_of(cluster, defaults).ok_or(missing)?
}

fn of_backup(
    cluster: &Cluster,
    defaults: &BackupDefaults,
    backup: &Backup,
) -> Result<BackupQuery, String> {
    let name = backup.name_any();
    let status = backup.status.clone().unwrap_or_default();
    let Some((id, location)) = status.id.clone().zip(status.location.clone()) else {
        let why = status.message.as_deref().unwrap_or("the operator has not reported on it yet");
        let stored = stored_backup::recorded(backup);
        let stored = stored.ok_or_else(|| format!("Backup {name} is not stored: {why}"))?;
        return of_recreated(cluster, defaults, backup, stored);
    };
    let source = &backup.spec.cluster_name;
    let (place, claim) = if location.starts_with(&volume_store()) {
        (on_volume(cluster), Some(objects::backup_claim(source)))
    } else {
        let own = own_place(cluster, defaults)?;
        let copy =
            own.copy_alone().filter(|copy| !is_in(&location, &own) && is_in(&location, copy));
        (copy.unwrap_or(own), None)
    };
    if !is_in(&location, &place) {
        let root = root(&place);
        return Err(format!(
            "Backup {name} is stored at {location}, but spec.backup points to {root}: set its location in \
             spec.restore.location instead"
        ));
    }
    Ok(BackupQuery {
        namespace: cluster.namespace().unwrap_or_default(),
        cluster: source.clone(),
        uid: status.cluster_uid,
        id: Some(id),
        target: BackupTarget::Latest,
        place,
        claim,
        copied: None,
    })
}

/// A `Backup` from an export has no location until a sidecar has looked it up, and a new cluster has no sidecar yet.
fn of_recreated(
    cluster: &Cluster,
    defaults: &BackupDefaults,
    backup: &Backup,
    stored: StoredAs<'_>,
) -> Result<BackupQuery, String> {
    let source = &backup.spec.cluster_name;
    let place = own_place(cluster, defaults)?;
    Ok(BackupQuery {
        namespace: cluster.namespace().unwrap_or_default(),
        cluster: source.clone(),
        uid: Some(stored.uid.to_owned()),
        id: Some(stored.id.to_owned()),
        target: BackupTarget::Latest,
        claim: place.volume.is_some().then(|| objects::backup_claim(source)),
        place,
        copied: None,
    })
}

fn root(place: &ValidatedBackup) -> &str {
    place.store.split('?').next().unwrap_or_default().trim_end_matches('/')
}

fn is_in(location: &str, place: &ValidatedBackup) -> bool {
    location.strip_prefix(root(place)).is_some_and(|rest| rest.starts_with('/'))
}

fn at_location(
    cluster: &Cluster,
    defaults: &BackupDefaults,
    restore: &RestorePolicy,
    location: &RestoreLocation,
) -> Result<BackupQuery, String> {
    let claim = location.pv.as_ref().map(|pv| pv.claim_name.clone());
    let place =
        if claim.is_some() { on_volume(cluster) } else { in_store(cluster, defaults, location)? };
    let namespace = location.namespace.clone().or_else(|| cluster.namespace());
    Ok(BackupQuery {
        namespace: namespace.unwrap_or_default(),
        cluster: location.cluster_name.clone(),
        uid: location.uid.clone(),
        id: None,
        target: target(restore),
        place,
        claim,
        copied: None,
    })
}

/// An existing volume, whose size and class do not matter.
fn on_volume(cluster: &Cluster) -> ValidatedBackup {
    let pv = Some(PvSource { volume_size_in_mb: 1, storage_class_name: None });
    let policy = BackupPolicy { pv, ..cluster.spec.backup.clone().unwrap_or_default() };
    let volume = Some(backup::BackupVolume { mebibytes: 1, class: None });
    ValidatedBackup {
        policy,
        store: volume_store(),
        credentials: Credentials::None,
        ca: None,
        access: StoreAccess::default(),
        volume,
        key: None,
        copy: None,
    }
}

/// The store of a location, validated like the store of a backup policy.
fn in_store(
    cluster: &Cluster,
    defaults: &BackupDefaults,
    location: &RestoreLocation,
) -> Result<ValidatedBackup, String> {
    let RestoreLocation { s3, gcs, azure, .. } = location;
    store_names::check("spec.restore.location", s3.as_ref(), gcs.as_ref(), azure.as_ref())?;
    if s3.as_ref().is_some_and(|it| it.bucket().is_none()) && defaults.bucket.is_none() {
        return Err("spec.restore.location.s3 names no bucket: add bucket: NAME".into());
    }
    let mut as_policy = cluster.clone();
    let own = cluster.spec.backup.clone().unwrap_or_default();
    as_policy.spec.backup = Some(BackupPolicy {
        s3: location.s3.clone(),
        gcs: location.gcs.clone(),
        azure: location.azure.clone(),
        service_account_name: own.service_account_name,
        resources: own.resources,
        ..BackupPolicy::default()
    });
    own_place(&as_policy, defaults).map_err(|sentence| format!("spec.restore.location: {sentence}"))
}

fn target(restore: &RestorePolicy) -> BackupTarget {
    let target = restore.target.clone().unwrap_or_default();
    match (target.revision, target.time) {
        (Some(revision), _) => BackupTarget::Revision(revision),
        (None, Some(time)) => BackupTarget::Time(time.0),
        (None, None) => BackupTarget::Latest,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::spec::backup_defaults::VolumeProvisioner;

    fn defaults() -> BackupDefaults {
        BackupDefaults {
            namespace: "ops".into(),
            sidecar_image: "sidecar:1".into(),
            bucket: None,
            volumes: VolumeProvisioner::DefaultClass,
            spread: None,
            proxy: None,
        }
    }

    fn query(
        backup: &Value,
        restore: &Value,
        object: Option<&Backup>,
    ) -> Result<BackupQuery, String> {
        let cluster: Cluster = serde_json::from_value(json!({
            "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
            "metadata": {"name": "copy", "namespace": "shop", "uid": "u-2"},
            "spec": {"size": 3, "backup": backup, "restore": restore},
        }))
        .unwrap();
        read(&cluster, &defaults(), |name| object.filter(|it| it.name_any() == name))
    }

    fn pv() -> Value {
        json!({"pv": {"volumeSizeInMB": 512}})
    }

    fn s3() -> Value {
        json!({"storageType": "S3", "s3": {"bucket": "b", "prefix": "etcd", "endpoint": "http://w"}})
    }

    fn object(location: &str) -> Backup {
        serde_json::from_value(json!({
            "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Backup",
            "metadata": {"name": "monday", "namespace": "shop"}, "spec": {"clusterName": "orders"},
            "status": {"phase": "Stored", "id": "i-1", "clusterUid": "u-1", "location": location},
        }))
        .unwrap()
    }

    #[test]
    fn a_cluster_name_refers_to_the_store_of_the_new_cluster() {
        let by_name = json!({"backupClusterName": "orders"});
        let found = query(&pv(), &by_name, None).unwrap();
        assert_eq!((found.namespace.as_str(), found.cluster.as_str()), ("shop", "orders"));
        assert_eq!(found.claim.as_deref(), Some("orders-pvc"));
        assert_eq!(found.target, BackupTarget::Latest);
        let found = query(&s3(), &by_name, None).unwrap();
        assert_eq!(found.claim, None);
        assert!(found.place.store.starts_with("s3://b/etcd?"), "{}", found.place.store);
    }

    #[test]
    fn another_backup_target_or_store_is_another_restore() {
        let hash = |backup: &Value, restore: Option<&Value>| {
            let cluster: Cluster = serde_json::from_value(json!({
                "metadata": {"name": "copy", "namespace": "shop", "uid": "u-9"},
                "spec": {"size": 3, "backup": backup, "restore": restore}, "status": {"served": true},
            }))
            .unwrap();
            asked(&cluster, &defaults())
        };
        let by_name = json!({"backupClusterName": "orders"});
        let first = hash(&s3(), Some(&by_name));
        assert!(first.is_some() && first == hash(&s3(), Some(&by_name)));
        let mut hourly = s3();
        hourly["backupIntervalInSecond"] = json!(3600);
        assert_eq!(first, hash(&hourly, Some(&by_name)), "the backup schedule does not matter");
        let mut elsewhere = s3();
        elsewhere["s3"]["bucket"] = json!("other");
        let target = json!({"backupClusterName": "orders", "target": {"revision": 42}});
        let kept = json!({"backupClusterName": "orders", "keepRevisions": true});
        for (backup, restore) in [
            (&elsewhere, &by_name),
            (&s3(), &target),
            (&s3(), &kept),
            (&s3(), &json!({"backup": "b"})),
        ] {
            assert_ne!(first, hash(backup, Some(restore)), "{restore}");
        }
        assert_eq!(hash(&s3(), None), None);
    }

    #[test]
    fn a_backup_can_be_restored_with_an_invalid_schedule() {
        let mut policy = s3();
        policy["schedule"] = json!("0 25 * * *");
        assert!(query(&policy, &json!({"backupClusterName": "orders"}), None).is_ok());
    }

    #[test]
    fn a_backup_on_a_volume_is_restored_into_a_cluster_with_a_bucket() {
        let on_volume = object("file:///var/lib/etcd-backups/v1/shop/orders/u-1/snapshots/i-1");
        let found = query(&s3(), &json!({"backup": "monday"}), Some(&on_volume)).unwrap();
        assert_eq!((found.id.as_deref(), found.uid.as_deref()), (Some("i-1"), Some("u-1")));
        assert_eq!(found.claim.as_deref(), Some("orders-pvc"));
    }

    #[test]
    fn a_backup_in_another_bucket_needs_a_location() {
        let by_backup = json!({"backup": "monday"});
        let same = object("s3://b/etcd/v1/shop/orders/u-1/snapshots/i-1");
        assert!(query(&s3(), &by_backup, Some(&same)).is_ok());
        for location in ["s3://b/etcd2/v1/x", "s3://other/v1/shop/orders/u-1/snapshots/i-1"] {
            let refused = query(&s3(), &by_backup, Some(&object(location))).unwrap_err();
            assert!(refused.contains("spec.restore.location"), "{refused}");
        }
        let missing = query(&s3(), &by_backup, None).unwrap_err();
        assert!(missing.contains("no Backup monday"), "{missing}");
    }

    #[test]
    fn a_location_does_not_depend_on_the_backup_policy() {
        let bucket = json!({"location": {
            "clusterName": "orders", "namespace": "old", "uid": "u-7",
            "s3": {"bucket": "other", "credentialsSecret": "keys"},
        }, "target": {"revision": 42}});
        let found = query(&pv(), &bucket, None).unwrap();
        assert_eq!((found.namespace.as_str(), found.uid.as_deref()), ("old", Some("u-7")));
        assert_eq!(found.place.store, "s3://other");
        assert!(matches!(found.place.credentials, Credentials::Own { .. }));
        assert_eq!((found.claim, found.target), (None, BackupTarget::Revision(42)));
        let volume = json!({"location": {"clusterName": "orders", "pv": {"claimName": "c"}},
                            "target": {"time": "2026-11-24T03:00:00Z"}});
        let found = query(&s3(), &volume, None).unwrap();
        assert_eq!(found.claim.as_deref(), Some("c"));
        assert_eq!(found.target, BackupTarget::Time("2026-11-24T03:00:00Z".parse().unwrap()));
    }

    #[test]
    fn a_time_in_the_future_is_refused_also_once_it_has_arrived() {
        let with = |status: serde_json::Value| -> Cluster {
            let object =
                json!({"metadata": {"generation": 1}, "spec": {"size": 1}, "status": status});
            serde_json::from_value(object).unwrap()
        };
        let (now, hour) = (Timestamp::UNIX_EPOCH, SignedDuration::from_hours(1));
        let target = BackupTarget::Time(now + hour);
        assert_eq!(refuse_future(&with(json!({})), BackupTarget::Time(now), now), Ok(()));
        let message = refuse_future(&with(json!({})), target, now).unwrap_err();
        let refused =
            |generation: i64| with(json!({"observedGeneration": generation, "message": message}));
        assert!(refuse_future(&refused(1), target, now + hour).is_err());
        assert_eq!(
            refuse_future(&refused(0), target, now + hour),
            Ok(()),
            "the spec has changed since"
        );
    }
}
