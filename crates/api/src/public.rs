//! The released paths of this crate's items. Only other crates and tests import them.

pub use crate::decisions::{export_command, restored_spec as restored};
pub use crate::init_protocol::{drill, pre_stop as leaving, restore_report as restore};
pub use crate::names::{
    annotations, condition, finalizers, image, labels, objects, ports, release,
};
#[cfg(feature = "crd")]
pub use crate::resources::crd;
pub use crate::resources::{duration, quantity};
pub use crate::sidecar_protocol::{
    attachments as saved, corruption, evidence, later_data as later, standalone, users,
};

/// The `Cluster` with all fields of today's CRD.
///
/// The types of the same names in [`crate::v1beta1`] are exhaustive, so they cannot grow. These describe the same API
/// version, and can. The status is in [`crate::current`].
pub mod cluster {
    #[cfg(feature = "crd")]
    pub use crate::resources::cluster::Cluster;
    pub use crate::resources::cluster::ClusterSpec;
    pub use crate::resources::spec::restore::{IfNoBackup, RestorePolicy};
    pub use crate::resources::spec::tls::{PlainClients, TlsPolicy};
}

/// The status of a `Cluster`, with all fields of today's CRD.
///
/// The `Cluster` here lacks the newer fields of the spec. Use the one in [`crate::cluster`].
pub mod current {
    #[cfg(feature = "crd")]
    pub use crate::resources::cluster::Cluster;
    pub use crate::resources::status::ClusterStatus;
    pub use crate::resources::status::legacy;
    pub use crate::resources::status::modes::{MemberModes, TlsMode};
    pub use crate::resources::status::question::{Choice, Question};
    pub use crate::resources::status::records::{
        BackupFailure, CredentialsRecord, DroppedChanges, FailedJoin, LaterRecord, LostChanges,
        Records, RestoredInPlace, SeenRevision, StartRecord,
    };
}

/// The rules for whether a recovery would work now.
///
/// The sidecar reports the [`crate::evidence`] in its status. The caller adds the [`Facts`](crate::proof::Facts)
/// that only it knows, and [`prove`](crate::proof::prove) returns a proof or the gaps. Missing evidence is no gap
/// there, so `BackupHealthy` is stricter.
pub mod proof {
    pub use crate::decisions::recoverability::facts::{Facts, Reported};
    pub use crate::decisions::recoverability::gap::{Gap, Rule};
    pub use crate::decisions::recoverability::rules::v2_keys_message;
    pub use crate::decisions::recoverability::timing::pause_after;

    /// How old the newest backup may become.
    pub mod backup_age {
        pub use crate::decisions::recoverability::timing::age_limit as limit;
    }
}

/// Which stored data a restore means: the request and the answer of the sidecar's `GET /v1/selection/MOMENT`.
pub mod selection {
    pub use crate::decisions::selection::selector::Selector;
    pub use crate::sidecar_protocol::selection::answer::{Selected, Selection};
    pub use crate::sidecar_protocol::selection::request::{Purpose, Wanted};
}

/// The interface between the operator and the backup sidecar: the configuration file of `etcd-backup-sidecar
/// serve`, and the answers of its API on [`crate::ports::SIDECAR`].
pub mod sidecar {
    pub use crate::sidecar_protocol::backups::{BackupList, StoredBackup, store_identity};
    pub use crate::sidecar_protocol::config::{Announcement, ClusterIdentity, SidecarConfig};
    pub use crate::sidecar_protocol::error::ApiError;
    pub use crate::sidecar_protocol::moments::{CheckedPoint, RestorePoint};
    pub use crate::sidecar_protocol::orders::{BackupOrder, BackupRequest, RequestState};
    pub use crate::sidecar_protocol::paths;
    pub use crate::sidecar_protocol::status::{
        ChangeLogReport, CopyReport, Failing, LogHole, LostBackups, ProtectionReport, RecentBackup,
        SidecarStatus,
    };
}

/// Version `v1beta1` of the API group `etcd.coreos.com`.
///
/// `Cluster`, `ClusterSpec`, `ClusterStatus`, `RestorePolicy` and `TlsPolicy` lack the newer fields here. Use those in
/// [`crate::cluster`] and [`crate::current`].
pub mod v1beta1 {
    pub use crate::resources::backup::{BackupPhase, BackupSpec, BackupStatus, DeletionPolicy};
    #[cfg(feature = "crd")]
    pub use crate::resources::cluster::Cluster;
    pub use crate::resources::cluster::ClusterSpec;
    pub use crate::resources::etcd_restore::{
        EtcdRestorePhase, EtcdRestoreSpec, EtcdRestoreStatus, InPlaceRestoreStatus, SelectedData,
    };
    pub use crate::resources::pinned_backup::PinnedBackup;
    pub use crate::resources::spec::adopt::{AdoptAuth, AdoptMode, AdoptPolicy, AdoptTls};
    pub use crate::resources::spec::auth::AuthPolicy;
    pub use crate::resources::spec::backup::{BackupPolicy, ChangeLog};
    pub use crate::resources::spec::etcd::{
        AutoCompaction, CompactionMode, EtcdPolicy, EtcdSettings,
    };
    pub use crate::resources::spec::jwt::{JwtPolicy, SignMethod};
    pub use crate::resources::spec::pod::{EtcdVariable, PodPolicy};
    pub use crate::resources::spec::protection::{CopyPolicy, DrillPolicy, EncryptionPolicy};
    pub use crate::resources::spec::recovery::{QuorumLossPolicy, RecoveryPolicy};
    pub use crate::resources::spec::restore::RestorePolicy;
    pub use crate::resources::spec::restore_source::{ClaimSource, RestoreLocation, RestoreTarget};
    pub use crate::resources::spec::retention::Retention;
    pub use crate::resources::spec::self_hosted::SelfHostedPolicy;
    pub use crate::resources::spec::service::{ServicePolicy, ServiceType};
    pub use crate::resources::spec::storage::{
        ClaimSpec, StoragePolicy, TemplateMetadata, VolumeClaimTemplate,
    };
    pub use crate::resources::spec::stores::{
        AzureSource, GcsSource, ObjectLock, ObjectLockMode, PvSource, S3Source,
        ServerSideEncryption, StorageType,
    };
    pub use crate::resources::spec::tls::TlsPolicy;
    pub use crate::resources::spec::tls::{AutoTls, MemberSecrets, StaticTls};
    pub use crate::resources::status::ClusterStatus;
    pub use crate::resources::status::adoption::{AdoptionStatus, FrozenSource, OldMemberStatus};
    pub use crate::resources::status::backup_service::{
        BackupServiceStatus, ChangeLogStatus, FinalBackupStatus, LogHoleStatus, RecentBackupStatus,
    };
    pub use crate::resources::status::hibernation::HibernationStatus;
    pub use crate::resources::status::members::{
        FailedPods, Health, MemberStatus, MembersStatus, Role,
    };
    pub use crate::resources::status::phase::Phase;
    pub use crate::resources::status::protection::{CopyStatus, DrillStatus, KeyStatus};
    pub use crate::resources::status::restore::{
        LastRestoreStatus, RestoreCause, RestoreStage, RestoreStatus,
    };
    pub use crate::resources::status::upgrade::{ImageStatus, UpgradeStatus};
    pub use crate::resources::{CLUSTER_KIND, GROUP, VERSION};
    #[cfg(feature = "crd")]
    pub use crate::resources::{backup::Backup, etcd_restore::EtcdRestore};
}
