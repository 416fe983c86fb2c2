//! The parts of a Cluster's spec.

pub(crate) mod adopt;
pub(crate) mod auth;
pub(crate) mod backup;
pub(crate) mod etcd;
pub(crate) mod jwt;
pub(crate) mod pod;
pub(crate) mod protection;
pub(crate) mod recovery;
pub(crate) mod restore;
pub(crate) mod restore_source;
pub(crate) mod retention;
pub(crate) mod self_hosted;
pub(crate) mod service;
pub(crate) mod storage;
pub(crate) mod stores;
pub(crate) mod tls;

pub use adopt::{AdoptAuth, AdoptMode, AdoptPolicy, AdoptTls};
pub use auth::{AuthPolicy, DeclaredUser};
pub use backup::{BackupPolicy, ChangeLog};
pub use etcd::{AutoCompaction, CompactionMode, EtcdPolicy, EtcdSettings};
pub use jwt::{JwtPolicy, SignMethod};
pub use pod::{EtcdVariable, PodPolicy};
pub use protection::{CopyPolicy, DrillPolicy, EncryptionPolicy};
pub use recovery::{QuorumLossPolicy, RecoveryPolicy};
pub use restore::{IfNoBackup, RestorePolicy};
pub use restore_source::{ClaimSource, RestoreLocation, RestoreTarget};
pub use retention::Retention;
pub use self_hosted::SelfHostedPolicy;
pub use service::{ServicePolicy, ServiceType};
pub use storage::{ClaimSpec, StoragePolicy, TemplateMetadata, VolumeClaimTemplate, WhenDeleted};
pub use stores::{
    AzureSource, GcsSource, ObjectLock, ObjectLockMode, PvSource, S3Source, ServerSideEncryption,
    Site, StorageType,
};
pub use tls::{AutoTls, MemberSecrets, PlainClients, StaticTls, TlsPolicy};
