//! The operator's flags about backups.

use crate::spec::store_proxy::StoreProxy;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupDefaults {
    /// The operator's namespace, with its CA and the Secrets that its flags name.
    pub namespace: String,
    /// Image of the sidecar. Empty until the operator knows its own image ([`crate::process::own_image`]).
    pub sidecar_image: String,
    /// The bucket of clusters that write `s3: {}`.
    pub bucket: Option<DefaultBucket>,
    /// The storage class of backup volumes whose spec names none.
    pub volumes: VolumeProvisioner,
    /// The time over which the scheduled backups of all clusters are spread.
    pub spread: Option<jiff::SignedDuration>,
    pub proxy: Option<StoreProxy>,
}

/// The bucket from the operator's flags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DefaultBucket {
    pub name: String,
    /// Secret in the operator's namespace with an AWS credentials file under `credentials`.
    pub secret: String,
    /// `ConfigMap` in the operator's namespace with an AWS configuration file under `config`.
    pub config: String,
}

/// The value of `--pv-provisioner`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeProvisioner {
    /// The flag is empty: the default storage class.
    DefaultClass,
    /// The storage class that the 2017 operator created for the provisioner.
    Class(String),
    /// `none`: a backup volume needs a storage class in the spec.
    Refused,
}
