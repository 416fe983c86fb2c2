//! Validates the backup policy. No other code reads `spec.backup`.
//!
//! The API server has checked the schema. The errors here depend on the operator's flags. They do not stop the
//! cluster: the condition `BackupHealthy` has their message.

use api::names::objects;
use api::resources::Cluster;
use api::resources::spec::{BackupPolicy, CopyPolicy, S3Source, StorageType};
use api::sidecar_protocol::store_identity;
use kube::ResourceExt;
use schedule::Schedule;

use crate::spec::backup_defaults::{BackupDefaults, DefaultBucket, VolumeProvisioner};
use crate::spec::store_access::{CaSource, CredentialsFormat, StoreAccess};
use crate::spec::{store_names, store_url};

/// A backup policy with its store.
#[derive(Clone, Debug, PartialEq)]
pub struct ValidatedBackup {
    /// Schedule and retention, in the form that the sidecar reads.
    pub policy: BackupPolicy,
    /// The store's URL.
    pub store: String,
    pub credentials: Credentials,
    pub ca: Option<CaSource>,
    /// The keys of the Secrets with credentials and certificates. Empty until they were read.
    pub access: StoreAccess,
    pub volume: Option<BackupVolume>,
    pub key: Option<KeySecret>,
    pub copy: Option<CopyStore>,
}

/// A Secret with the key file of encrypted backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeySecret {
    pub name: String,
    pub is_generated: bool,
}

/// The store to which backups are copied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyStore {
    pub store: String,
    pub credentials: Credentials,
    pub ca: Option<CaSource>,
}

impl ValidatedBackup {
    /// The copy as the only store.
    pub fn copy_alone(&self) -> Option<Self> {
        let CopyStore { store, credentials, ca } = self.copy.clone()?;
        Some(Self { store, credentials, ca, volume: None, copy: None, ..self.clone() })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credentials {
    /// There are none: the store is a volume, or the pod uses its own identity.
    None,
    /// In a Secret of the user, in the cluster's namespace.
    Own { secret: String, form: CredentialsFormat },
    /// In the Secret and the `ConfigMap` from the operator's flags. The operator copies them.
    Operators(DefaultBucket),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupVolume {
    pub mebibytes: i64,
    /// Its storage class; `None` for the default class.
    pub class: Option<String>,
}

impl BackupVolume {
    pub fn bytes(&self) -> u128 {
        u128::try_from(self.mebibytes).unwrap_or_default() << 20
    }
}

/// Validates the policy. Returns `None` if there is no policy, and an error message that says what to change.
///
/// The schedule is parsed like in the sidecar, which would not start with an invalid one and could not report why.
pub fn validate(
    cluster: &Cluster,
    defaults: &BackupDefaults,
) -> Option<Result<ValidatedBackup, String>> {
    let backup = place(cluster, defaults)?;
    Some(backup.and_then(|backup| {
        Schedule::from_policy(&backup.policy).map_err(|error| error.to_string())?;
        for recipient in backup.policy.encryption.iter().flat_map(|it| &it.escrow) {
            recipient.parse::<encryption::Escrow>().map_err(|error| format!("spec.backup.encryption: {error}"))?;
        }
        if backup.policy.copy.is_some() && backup.copy.is_none() {
            return Err("spec.backup.copy names the store that backups are written to: set another bucket or prefix".into());
        }
        Ok(backup)
    }))
}

pub fn key_secret(cluster: &Cluster) -> Option<KeySecret> {
    let own = cluster.spec.backup.as_ref()?.encryption.as_ref()?.key_secret.clone();
    let is_generated = own.is_none();
    Some(KeySecret {
        name: own.unwrap_or_else(|| objects::backup_key(&cluster.name_any())),
        is_generated,
    })
}

fn copy_store(copy: &CopyPolicy, defaults: &BackupDefaults) -> Option<CopyStore> {
    let as_policy = BackupPolicy {
        gcs: copy.gcs.clone(),
        azure: copy.azure.clone(),
        ..BackupPolicy::default()
    };
    let place = match copy.s3.as_ref().filter(|s3| s3.bucket().is_some()) {
        Some(s3) => in_s3(Some(s3), defaults),
        None => in_gcs(&as_policy).or_else(|_| in_azure(&as_policy)),
    };
    let (store, credentials, _) = place.ok()?;
    Some(CopyStore { store, credentials, ca: copy.s3.as_ref().and_then(ca) })
}

/// Validates only the store and ignores an invalid schedule. That is enough to read existing backups, and for a
/// sidecar that still runs with the earlier policy.
pub fn place(
    cluster: &Cluster,
    defaults: &BackupDefaults,
) -> Option<Result<ValidatedBackup, String>> {
    let policy = cluster.spec.backup.as_ref()?;
    if let Err(why) = check_names(policy, defaults) {
        return Some(Err(why));
    }
    let place = match policy.storage_type() {
        StorageType::PersistentVolume => on_volume(policy, defaults),
        StorageType::S3 => in_s3(policy.s3.as_ref(), defaults),
        StorageType::Gcs => in_gcs(policy),
        StorageType::Azure => in_azure(policy),
    };
    let s3 = policy.s3.as_ref().filter(|_| policy.storage_type() == StorageType::S3);
    let copy = policy.copy.as_ref().and_then(|copy| copy_store(copy, defaults));
    Some(place.map(|(store, credentials, volume)| ValidatedBackup {
        policy: policy.clone(),
        key: key_secret(cluster),
        copy: copy.filter(|copy| store_identity(&copy.store) != store_identity(&store)),
        store,
        credentials,
        ca: s3.and_then(ca),
        access: StoreAccess::default(),
        volume,
    }))
}

/// Checks only the store that `storageType` selects, because the others are ignored.
fn check_names(policy: &BackupPolicy, defaults: &BackupDefaults) -> Result<(), String> {
    let check = |s3, gcs, azure| store_names::check("spec.backup", s3, gcs, azure);
    let has_own_bucket = policy.s3.as_ref().and_then(S3Source::bucket).is_some();
    match (policy.storage_type(), &defaults.bucket) {
        (StorageType::PersistentVolume, _) => Ok(()),
        (StorageType::S3, Some(bucket)) if !has_own_bucket => {
            store_names::check_name("the operator's --backup-s3-bucket", &bucket.name)
        }
        (StorageType::S3, _) => check(policy.s3.as_ref(), None, None),
        (StorageType::Gcs, _) => check(None, policy.gcs.as_ref(), None),
        (StorageType::Azure, _) => check(None, None, policy.azure.as_ref()),
    }
}

fn ca(source: &S3Source) -> Option<CaSource> {
    let secret = source.ca_secret.clone().map(CaSource::Secret);
    secret.or_else(|| source.ca_config_map.clone().map(CaSource::ConfigMap))
}

type StorePlace = (String, Credentials, Option<BackupVolume>);

fn on_volume(policy: &BackupPolicy, defaults: &BackupDefaults) -> Result<StorePlace, String> {
    let pv = policy.pv.as_ref().filter(|pv| pv.volume_size_in_mb > 0).ok_or(
        "backups on a PersistentVolume need its size: add pv: {volumeSizeInMB: 10240} to spec.backup",
    )?;
    let class = match (&pv.storage_class_name, &defaults.volumes) {
        (Some(class), _) | (None, VolumeProvisioner::Class(class)) => Some(class.clone()),
        (None, VolumeProvisioner::DefaultClass) => None,
        (None, VolumeProvisioner::Refused) => {
            return Err("the operator was started with --pv-provisioner=none: set pv.storageClassName, or storageType: \
                        S3"
                .into());
        }
    };
    let volume = BackupVolume { mebibytes: pv.volume_size_in_mb, class };
    Ok((store_url::volume(), Credentials::None, Some(volume)))
}

fn in_s3(source: Option<&S3Source>, defaults: &BackupDefaults) -> Result<StorePlace, String> {
    let nothing = S3Source::default();
    let source = source.unwrap_or(&nothing);
    if let Some(bucket) = source.bucket() {
        let own = |secret: &String| Credentials::Own {
            secret: secret.clone(),
            form: CredentialsFormat::Aws,
        };
        let credentials = source.credentials().map_or(Credentials::None, own);
        return Ok((store_url::s3(bucket, source), credentials, None));
    }
    let Some(bucket) = &defaults.bucket else {
        return Err("no bucket is set: set spec.backup.s3 to {bucket: NAME, credentialsSecret: NAME}, or give the \
                    operator a default with --backup-s3-bucket, --backup-aws-secret and --backup-aws-config"
            .into());
    };
    Ok((store_url::s3(&bucket.name, source), Credentials::Operators(bucket.clone()), None))
}

fn in_gcs(policy: &BackupPolicy) -> Result<StorePlace, String> {
    let source = policy.gcs.as_ref().ok_or("backups in GCS need gcs: {bucket: NAME}")?;
    let own = |secret: &String| Credentials::Own {
        secret: secret.clone(),
        form: CredentialsFormat::Google,
    };
    let credentials = source.credentials_secret.as_ref().map_or(Credentials::None, own);
    Ok((store_url::gcs(source), credentials, None))
}

fn in_azure(policy: &BackupPolicy) -> Result<StorePlace, String> {
    let missing = "backups in Azure need azure: {container: NAME, account: NAME}";
    let source = policy.azure.as_ref().ok_or(missing)?;
    let own = |secret: &String| Credentials::Own {
        secret: secret.clone(),
        form: CredentialsFormat::Azure,
    };
    let credentials = source.credentials_secret.as_ref().map_or(Credentials::None, own);
    Ok((store_url::azure(source), credentials, None))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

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

    fn cluster(backup: &Value) -> Cluster {
        serde_json::from_value(json!({
            "apiVersion": "etcd.coreos.com/v1beta1",
            "kind": "Cluster",
            "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"},
            "spec": {"size": 3, "backup": backup},
        }))
        .unwrap()
    }

    fn read(backup: &Value, defaults: &BackupDefaults) -> Option<Result<ValidatedBackup, String>> {
        validate(&cluster(backup), defaults)
    }

    fn good(backup: &Value, defaults: &BackupDefaults) -> ValidatedBackup {
        read(backup, defaults).unwrap().unwrap()
    }

    #[test]
    fn without_a_policy_there_are_no_backups() {
        assert!(read(&Value::Null, &defaults()).is_none());
    }

    #[test]
    fn a_volume_has_the_class_of_the_spec_then_of_the_operator_then_the_default() {
        let class = |backup: &Value, volumes| {
            let defaults = BackupDefaults { volumes, ..defaults() };
            good(backup, &defaults).volume.unwrap().class
        };
        let plain = json!({"pv": {"volumeSizeInMB": 512}});
        let named = json!({"pv": {"volumeSizeInMB": 512, "storageClassName": "slow"}});
        let operators = || VolumeProvisioner::Class("etcd-backup-x".into());
        assert_eq!(class(&named, operators()).as_deref(), Some("slow"));
        assert_eq!(class(&plain, operators()).as_deref(), Some("etcd-backup-x"));
        assert_eq!(class(&plain, VolumeProvisioner::DefaultClass), None);
    }

    #[test]
    fn an_operator_without_volumes_says_what_to_write_instead() {
        let defaults = BackupDefaults { volumes: VolumeProvisioner::Refused, ..defaults() };
        let refused = read(&json!({"pv": {"volumeSizeInMB": 512}}), &defaults).unwrap();
        assert!(refused.unwrap_err().contains("set pv.storageClassName"));
    }

    #[test]
    fn an_empty_s3_is_the_bucket_of_the_operator() {
        let empty = json!({"storageType": "S3", "s3": {}});
        let refused = read(&empty, &defaults()).unwrap().unwrap_err();
        assert!(refused.contains("--backup-s3-bucket"), "{refused}");
        let bucket =
            DefaultBucket { name: "all".into(), secret: "aws".into(), config: "aws-config".into() };
        let defaults = BackupDefaults { bucket: Some(bucket.clone()), ..defaults() };
        let found = good(&empty, &defaults);
        assert_eq!(found.store, "s3://all");
        assert_eq!(found.credentials, Credentials::Operators(bucket));
    }

    #[test]
    fn an_invalid_schedule_is_refused_and_the_store_is_valid_all_the_same() {
        for (times, words) in [
            (
                json!({"schedule": "0 25 * * *"}),
                "schedule \"0 25 * * *\": \"25\" is not a valid hour",
            ),
            (json!({"schedule": "0 0 30 2 *"}), "there is no such day"),
            (json!({"schedule": "@every 5m"}), "backupIntervalInSecond"),
            (
                json!({"schedule": "0 3 * * *", "timeZone": "Europe/Berlni"}),
                "timeZone \"Europe/Berlni\" is not the name of a time zone",
            ),
        ] {
            let mut backup = json!({"pv": {"volumeSizeInMB": 512}});
            backup.as_object_mut().unwrap().extend(times.as_object().unwrap().clone());
            let refused = read(&backup, &defaults()).unwrap().unwrap_err();
            assert!(refused.contains(words), "{refused}");
            assert!(place(&cluster(&backup), &defaults()).unwrap().is_ok());
        }
    }

    #[test]
    fn schedule_names_and_time_zones_are_valid_and_an_interval_of_zero_is_ignored() {
        let backup = json!({
            "schedule": "@daily", "timeZone": "Europe/Berlin", "backupIntervalInSecond": 0,
            "pv": {"volumeSizeInMB": 512},
        });
        assert_eq!(good(&backup, &defaults()).policy.schedule.as_deref(), Some("@daily"));
    }

    #[test]
    fn a_url_in_place_of_a_name_is_refused_with_its_field() {
        for (storage_type, store, value, field) in [
            ("S3", "s3", json!({"bucket": "s3://backups/"}), "bucket"),
            ("S3", "s3", json!({"s3Bucket": "s3://backups"}), "s3Bucket"),
            ("GCS", "gcs", json!({"bucket": "gs://backups"}), "bucket"),
            ("Azure", "azure", json!({"account": "acc", "container": "az://con"}), "container"),
            ("Azure", "azure", json!({"account": "acc/", "container": "con"}), "account"),
        ] {
            let mut backup = json!({"storageType": storage_type, "pv": {"volumeSizeInMB": 512}});
            backup[store] = value;
            let why = read(&backup, &defaults()).unwrap().unwrap_err();
            assert!(why.starts_with(&format!("spec.backup.{store}.{field} ")), "{why}");
            assert!(why.contains("give only the name"), "{why}");
            backup["storageType"] = json!("PersistentVolume");
            assert!(good(&backup, &defaults()).volume.is_some(), "an unused store does not count");
        }
    }

    #[test]
    fn the_names_of_2017_mean_the_same() {
        let then = json!({"storageType": "S3", "s3": {"s3Bucket": "mine", "awsSecret": "keys"}});
        let now =
            json!({"storageType": "S3", "s3": {"bucket": "mine", "credentialsSecret": "keys"}});
        let [then, now] = [then, now].map(|backup| good(&backup, &defaults()));
        assert_eq!((then.store, then.credentials), (now.store, now.credentials));
    }

    #[test]
    fn authorities_of_the_store_s_own_are_in_a_secret_or_a_config_map() {
        let of = |mut s3: Value| {
            s3["bucket"] = json!("mine");
            good(&json!({"storageType": "S3", "s3": s3}), &defaults()).ca
        };
        assert_eq!(of(json!({"caSecret": "ca"})), Some(CaSource::Secret("ca".into())));
        assert_eq!(of(json!({"caConfigMap": "ca"})), Some(CaSource::ConfigMap("ca".into())));
        assert_eq!(of(json!({})), None);
    }

    #[test]
    fn a_bucket_of_its_own_never_gets_the_credentials_of_the_operator() {
        let bucket = DefaultBucket { name: "all".into(), secret: "aws".into(), config: "c".into() };
        let defaults = BackupDefaults { bucket: Some(bucket), ..defaults() };
        let own = json!({"storageType": "S3", "s3": {"bucket": "mine"}});
        assert_eq!(good(&own, &defaults).credentials, Credentials::None);
        let named = json!({"storageType": "S3",
                           "s3": {"bucket": "mine", "credentialsSecret": "keys"}});
        let expected = Credentials::Own { secret: "keys".into(), form: CredentialsFormat::Aws };
        assert_eq!(good(&named, &defaults).credentials, expected);
    }
}
