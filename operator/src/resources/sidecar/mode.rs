//! What differs between the two sidecars of a cluster: its own one, and the restore server.
//!
//! The restore server reads the backups of another cluster, for the first member of this one. The own sidecar cannot do
//! this: the volume may be in another zone, and the credentials may be others.

use std::collections::BTreeMap;

use api::names::{labels, objects};
use api::resources::ClusterSpec;
use api::sidecar_protocol::attachments::SavedSecret;
use k8s_openapi::api::core::v1::{PodAffinity, PodAffinityTerm, WeightedPodAffinityTerm};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;

use crate::resources::pre_stop;
use crate::spec::Effective;
use crate::spec::backup::ValidatedBackup;
use crate::spec::restore::CopiedEtcd;
use crate::spec::store_proxy::StoreProxy;
use crate::spec::tls::TlsSettings;

const HOSTNAME_TOPOLOGY: &str = "kubernetes.io/hostname";

/// What differs between the two sidecars of a cluster.
pub struct SidecarMode {
    /// Name of the Deployment, the Service and the `ConfigMap`.
    pub name: String,
    pub tls_secret: String,
    pub claim: String,
    pub labels: BTreeMap<String, String>,
    pub selector: BTreeMap<String, String>,
    pub container: &'static str,
    pub args: &'static [&'static str],
    /// The time over which scheduled backups are spread.
    pub spread: Option<jiff::SignedDuration>,
    pub proxy: Option<StoreProxy>,
    /// The Secret with its URL, if that has a login.
    pub proxy_secret: String,
    /// How etcd is called.
    pub etcd: TlsSettings,
    /// Which pods it must or should run beside.
    pub beside: Option<PodAffinity>,
    /// How long the pod may take to end.
    pub grace_seconds: i64,
    /// The same if there is a copy.
    pub grace_seconds_with_copy: i64,
    /// The URLs of a running etcd. An init container takes a backup of it into the pod's own storage.
    pub copied: Vec<String>,
    /// The Secrets that backups include.
    pub saved: Vec<IncludedSecret>,
}

/// A Secret that backups include if it exists.
pub struct IncludedSecret {
    pub name: String,
    /// Its entries, each with the name of its attachment.
    pub entries: Vec<(String, String)>,
}

impl IncludedSecret {
    /// All of them; none without `includeSecrets`.
    pub fn all(cluster: &str, spec: &ClusterSpec, backup: &ValidatedBackup) -> Vec<Self> {
        let is_wanted = backup.policy.encryption.as_ref().is_some_and(|it| it.include_secrets);
        let one = |it: SavedSecret| {
            Some(Self { name: it.name(cluster, spec)?, entries: it.entries(spec) })
        };
        SavedSecret::ALL.into_iter().filter(|_| is_wanted).filter_map(one).collect()
    }
}

/// The volume that a restore server reads.
pub struct SourceVolume<'a> {
    pub claim: &'a str,
    /// The cluster whose backups are on it.
    pub cluster: &'a str,
    /// The sidecar of that cluster runs and uses the volume.
    pub is_in_use: bool,
}

impl SidecarMode {
    pub fn backup(cluster: &Effective) -> Self {
        let (name, uid) = (&cluster.name.name, &cluster.uid);
        Self {
            name: objects::backup_sidecar(name),
            tls_secret: objects::backup_server_tls(name),
            claim: objects::backup_claim(name),
            labels: labels::of_sidecar(name, uid),
            selector: labels::sidecar_selector(name, uid),
            container: "backup-sidecar",
            args: &["serve"],
            spread: None,
            proxy: None,
            proxy_secret: objects::backup_proxy(name),
            etcd: cluster.client_tls(),
            beside: None,
            // Time to finish an upload, and to log the members' last writes. Kubernetes delays the deletion of a
            // namespace by half of the longest grace period in it, so this is no longer than that of the members.
            grace_seconds: pre_stop::grace(),
            grace_seconds_with_copy: 300,
            copied: Vec::new(),
            saved: Vec::new(),
        }
    }

    /// The restore server. It writes one thing to a volume: notes that keep the backups that it reads from being pruned.
    pub fn restore(cluster: &Effective, volume: Option<&SourceVolume<'_>>) -> Self {
        let (name, uid) = (&cluster.name.name, &cluster.uid);
        Self {
            name: objects::restore_reader(name),
            tls_secret: objects::restore_reader_tls(name),
            claim: volume.map_or_default(|volume| volume.claim.to_owned()),
            labels: labels::of_reader(name, uid),
            selector: labels::reader_selector(name, uid),
            container: "restore-reader",
            args: &["serve", "--read-only"],
            spread: None,
            proxy: None,
            proxy_secret: objects::backup_proxy(name),
            etcd: TlsSettings::default(),
            beside: volume.map(beside_sidecar),
            grace_seconds: 5,
            grace_seconds_with_copy: 5,
            copied: Vec::new(),
            saved: Vec::new(),
        }
    }

    /// The restore server that has only a copy of a running etcd.
    pub fn copy(cluster: &Effective, copied: &CopiedEtcd) -> Self {
        Self {
            etcd: copied.tls.clone(),
            copied: copied.endpoints.clone(),
            // It changes the hash of the settings, so that another copy is taken.
            claim: format!("{copied:?}"),
            ..Self::restore(cluster, None)
        }
    }
}

/// Most volumes are for one node at a time. While a sidecar uses the volume, its node is the only one where the restore
/// server can start. Without such a sidecar that node is only preferred, since it may be down.
fn beside_sidecar(volume: &SourceVolume<'_>) -> PodAffinity {
    let sidecar = [(labels::APP, labels::APP_BACKUP), (labels::CLUSTER, volume.cluster)];
    let sidecar = sidecar.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let term = PodAffinityTerm {
        label_selector: Some(LabelSelector {
            match_labels: Some(sidecar),
            match_expressions: None,
        }),
        topology_key: HOSTNAME_TOPOLOGY.into(),
        ..PodAffinityTerm::default()
    };
    if volume.is_in_use {
        return PodAffinity {
            required_during_scheduling_ignored_during_execution: Some(vec![term]),
            ..PodAffinity::default()
        };
    }
    let preferred = WeightedPodAffinityTerm { weight: 100, pod_affinity_term: term };
    PodAffinity {
        preferred_during_scheduling_ignored_during_execution: Some(vec![preferred]),
        ..PodAffinity::default()
    }
}
