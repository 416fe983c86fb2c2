//! The stores that hold backups, as a spec names them.

use serde::{Deserialize, Serialize};

#[cfg(feature = "crd")]
use crate::resources::rules;

/// Where backups are kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum StorageType {
    /// On a persistent volume. Manifests for the etcd operator of 2017 may write this as an empty string.
    #[default]
    #[serde(alias = "")]
    PersistentVolume,
    /// In an S3 bucket.
    S3,
    /// In a bucket of Google Cloud Storage.
    #[serde(rename = "GCS")]
    Gcs,
    /// In a container of Azure Blob Storage.
    Azure,
}

/// Written by hand: an enum in the schema would refuse a value with a bare list, while the rule says what to do.
#[cfg(feature = "crd")]
impl schemars::JsonSchema for StorageType {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> std::borrow::Cow<'static, str> {
        "StorageType".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({
            "type": "string",
            "maxLength": 64,
            "x-kubernetes-validations": rules::STORAGE_TYPE,
        })
    }
}

/// A persistent volume for backups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct PvSource {
    /// Size of the volume in MiB. It must hold the backups that maxBackups and retention select, one more that is being
    /// written, the change log and the backups that it starts from, and all backups with keep: true. Each restore in
    /// place adds one of those. Backups that were read within the last day, and those of earlier clusters of this name,
    /// also stay on the volume.
    #[serde(rename = "volumeSizeInMB")]
    #[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::VOLUME_SIZE)))]
    pub volume_size_in_mb: i64,

    /// StorageClass of the volume's claim. Default: the default class, or that of the operator's --pv-provisioner. An
    /// existing claim keeps its class.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(max = 253)))]
    pub storage_class_name: Option<String>,
}

/// A bucket for backups, in Amazon S3 or a compatible store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::S3)))]
pub struct S3Source {
    /// Name of the bucket. Default: the operator's --backup-s3-bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(max = 63)))]
    pub bucket: Option<String>,

    /// Key prefix of all objects. Default: the root of the bucket. Several clusters may share a prefix: each cluster
    /// has its own path below it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 256), extend("x-kubernetes-validations" = rules::PREFIX))
    )]
    pub prefix: Option<String>,

    /// URL of a store other than Amazon's, such as http://seaweedfs.storage.svc:8333.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 256), extend("x-kubernetes-validations" = rules::ENDPOINT))
    )]
    pub endpoint: Option<String>,

    /// Inside or Outside: whether the bucket would be lost together with this Kubernetes. It affects only the forecast of
    /// a rebuild. Default: Inside if the endpoint is a Service with a selector, Outside if it is a well-known cloud's, and
    /// otherwise Unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(with = "Site"))]
    pub site: Option<Site>,

    /// Region of the bucket. Default: the region in the environment, or us-east-1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(max = 64)))]
    pub region: Option<String>,

    /// A Secret in the cluster's namespace with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or with the files of
    /// ~/.aws under the keys credentials and config. If it is set, no other credentials are tried. Default: the pod's
    /// own identity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::SECRET_NAME))
    )]
    pub credentials_secret: Option<String>,

    /// A Secret in the cluster's namespace with the CA certificates of the store, under ca.crt or as its only key.
    /// Default: the public CAs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::SECRET_NAME))
    )]
    pub ca_secret: Option<String>,

    /// A ConfigMap with the CA certificates, instead of caSecret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::CONFIG_MAP_NAME))
    )]
    pub ca_config_map: Option<String>,

    /// Alias of bucket, from the etcd operator of 2017.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(max = 63)))]
    pub s3_bucket: Option<String>,

    /// Alias of credentialsSecret, from the etcd operator of 2017.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::SECRET_NAME))
    )]
    pub aws_secret: Option<String>,

    /// Put the bucket in the URL's path instead of the host name, as most compatible stores require. Default: true with
    /// an endpoint, false without.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub force_path_style: Option<bool>,

    /// Send checksums that the store verifies (x-amz-checksum-sha256) with uploads. Default: true if the store supports
    /// them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checksums: Option<bool>,

    /// Write an object only if its key does not exist (If-None-Match). Default: true if the store supports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conditional_writes: Option<bool>,

    /// Server-side encryption. Default: the bucket's default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sse: Option<ServerSideEncryption>,

    /// Keeps backups from being changed or permanently deleted for a time. A plain deletion can still hide them until
    /// you undelete them. The bucket must have object lock enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object_lock: Option<ObjectLock>,
}

impl S3Source {
    /// The bucket, by either of its names.
    pub fn bucket(&self) -> Option<&String> {
        self.bucket.as_ref().or(self.s3_bucket.as_ref())
    }

    /// The Secret with the credentials, by either of its names.
    pub fn credentials(&self) -> Option<&String> {
        self.credentials_secret.as_ref().or(self.aws_secret.as_ref())
    }
}

/// Where a bucket is, relative to this Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[expect(missing_docs, reason = "a comment would repeat the name")]
pub enum Site {
    Outside,
    Inside,
    Unknown,
}

/// How the store encrypts objects at rest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct ServerSideEncryption {
    /// ID or ARN of a KMS key. Default: keys that the store manages (SSE-S3, AES256).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(max = 2048)))]
    pub kms_key_id: Option<String>,
}

/// How long a backup is protected from deletion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct ObjectLock {
    /// Governance: a user with the special permission can delete it. Compliance: nobody can.
    pub mode: ObjectLockMode,
    /// Days from the start of each backup.
    #[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::LOCK_DAYS)))]
    pub days: i32,
}

/// Who may break the lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub enum ObjectLockMode {
    /// A user with the special permission.
    Governance,
    /// Nobody.
    Compliance,
}

/// A bucket of Google Cloud Storage. Not tested against the real service yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct GcsSource {
    /// Name of the bucket.
    #[cfg_attr(feature = "crd", schemars(length(min = 3, max = 222)))]
    pub bucket: String,

    /// Key prefix of all objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 256), extend("x-kubernetes-validations" = rules::PREFIX))
    )]
    pub prefix: Option<String>,

    /// A Secret in the cluster's namespace with a service account's key under credentials.json. Default: the pod's own
    /// identity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::SECRET_NAME))
    )]
    pub credentials_secret: Option<String>,
}

/// A container of Azure Blob Storage. Not tested against the real service yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct AzureSource {
    /// Name of the container.
    #[cfg_attr(feature = "crd", schemars(length(min = 3, max = 63)))]
    pub container: String,

    /// Name of the storage account.
    #[cfg_attr(feature = "crd", schemars(length(min = 3, max = 24)))]
    pub account: String,

    /// Key prefix of all objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 256), extend("x-kubernetes-validations" = rules::PREFIX))
    )]
    pub prefix: Option<String>,

    /// A Secret in the cluster's namespace with the account's key under accountKey. Default: the pod's own identity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::SECRET_NAME))
    )]
    pub credentials_secret: Option<String>,
}
