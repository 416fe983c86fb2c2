//! The checked flags of `serve --standalone`.

use std::net::SocketAddr;
use std::path::PathBuf;

use api::resources::spec::BackupPolicy;
use api::sidecar_protocol::{ClusterIdentity, SidecarConfig};
use archive::formats::layout::OUTSIDE_KUBERNETES;
use encryption::Keys;

use crate::backup::{attachments::Attachments, pipeline::Rate};
use crate::error::Usage;
use crate::lineage::Owner;
use crate::members::EtcdConnection;
use crate::server::protection::Protection;
use crate::server::settings::Settings;

#[derive(Debug)]
pub(crate) struct Options {
    /// The name of the cluster in the store.
    pub name: String,
    /// The URL of the store that gets the backups.
    pub store: String,
    /// The URL of a second store, to which they are copied.
    pub copy_to: Option<String>,
    pub policy: BackupPolicy,
    pub members: EtcdConnection,
    /// The keys that encrypt the backups. Empty without encryption.
    pub keys: Keys,
    /// Where `keys` are from, so that a later change of the file can be reported. `None` for a pipe, which cannot be
    /// read again.
    pub key_file: Option<PathBuf>,
    /// Whether the user has their own copy of the keys with which Kubernetes encrypts values.
    pub are_keys_kept_elsewhere: bool,
    /// Whether to refuse an unencrypted backup after an encrypted one.
    pub guards_encryption: bool,
    /// The files that are stored with each backup.
    pub attachments: Attachments,
    /// The UID of an etcd that the user accepts although it lacks the data of the earlier backups.
    pub accept_uid: Option<String>,
    /// The rate limit for reading a snapshot from etcd.
    pub rate: Option<Rate>,
    /// The address for health checks, metrics and the status. `None` means `health_port` on all addresses.
    pub health_listen: Option<SocketAddr>,
    pub health_port: u16,
}

impl Options {
    /// Says that backups are stored under `name`, with a UID that is derived from etcd's cluster ID.
    pub(super) fn owner(&self) -> Owner {
        Owner::ByEtcd { cluster: self.name.clone() }
    }

    /// Validates the settings at startup. The UID is not known before etcd answers, so the result has a placeholder.
    pub(super) fn check(&self) -> anyhow::Result<Settings> {
        let placeholder_uid = "etcd";
        self.settings(placeholder_uid).map(|(settings, _)| settings)
    }

    /// Returns the settings that the operator's sidecar would have for this UID. [`Protection`] has those for
    /// encryption and the second store.
    pub(super) fn settings(&self, uid: &str) -> anyhow::Result<(Settings, Protection)> {
        let config = SidecarConfig {
            cluster: ClusterIdentity {
                namespace: OUTSIDE_KUBERNETES.to_owned(),
                name: self.name.clone(),
                uid: uid.to_owned(),
            },
            policy: self.policy.clone(),
            has_defaults: false,
            store: self.store.clone(),
            endpoints: self.members.endpoints.clone(),
            // The remaining fields come from an operator, and there is none.
            etcd_server_name: None,
            client_name: None,
            etcd_cluster_id: None,
            spec: serde_json::Value::Null,
            provenance: None,
        };
        let is_read_only = false;
        let mut settings =
            Settings::check(config, is_read_only).map_err(|all| Usage(all.join("\n")))?;
        if self.policy.max_backups.is_none() && self.policy.retention.is_none() {
            settings.retention.keep_daily = Some(14);
            settings.retention.spares_others = true;
            if self.policy.copy.as_ref().is_none_or(|copy| copy.retention.is_none()) {
                settings.copy_retention = settings.retention;
            }
        }
        let protection =
            Protection::new(self.keys.clone(), self.copy_to.as_ref(), is_read_only, &settings)?;
        Ok((settings, protection))
    }
}
