//! Checks the fields that concern the members. Pure.

use std::collections::BTreeMap;

use api::names::reason::Reason;
use api::names::{image, objects, reason::Need};
use api::resources::spec::{
    AdoptMode, ClaimSpec, EtcdPolicy, PodPolicy, QuorumLossPolicy, ServicePolicy, StoragePolicy,
};
use api::resources::status::Problem;
use api::resources::{Cluster, ClusterSpec};
use kube::ResourceExt;
use planner::names::ClusterName;
use planner::version::Version;
use planner::{AutoCompaction, Desired, Image, Observed};

use crate::spec::modes::TlsProgress;
use crate::spec::pod_template::{PodTemplate, RESTARTED_AT, template_hash};
use crate::spec::{in_place, migration, source};

/// The validated spec, with the defaults.
#[derive(Clone)]
pub struct Spec {
    /// Its name.
    pub name: ClusterName,
    /// Its UID, which differs from that of an earlier cluster of the same name.
    pub uid: String,
    /// The generation of its spec.
    pub generation: i64,
    /// The desired state for the planner.
    pub desired: Desired,
    /// The etcd version of new members, never empty.
    pub version: String,
    /// The image of that version.
    pub image: String,
    /// The settings for new pods: those of the spec, or the last good ones if the spec's have failed.
    pub pod: PodPolicy,
    /// The settings of etcd. [`EtcdPolicy::settings`] adds the defaults.
    pub etcd: EtcdPolicy,
    /// The members' volumes; `None` if the data is in the pods.
    pub storage: Option<VolumeSettings>,
    /// The Service for clients.
    pub service: ServicePolicy,
    /// Whether a restored cluster continues from the backup's own revision.
    pub keep_revisions: bool,
    /// Whether backups or volumes stay when the cluster is deleted.
    pub keeps_data: bool,
    /// How far TLS has been turned on or off.
    pub tls_progress: TlsProgress,
    /// Problems with the spec.
    pub problems: Vec<Problem>,
}

/// Settings of the members' `PersistentVolumeClaims`.
#[derive(Clone, Debug, Default)]
pub struct VolumeSettings {
    /// The spec of the claims.
    pub spec: ClaimSpec,
    /// The user's labels.
    pub labels: BTreeMap<String, String>,
    /// The user's annotations.
    pub annotations: BTreeMap<String, String>,
}

impl Spec {
    /// Validates the spec, together with the version in the status.
    pub fn validate(cluster: &Cluster) -> Self {
        let spec = &cluster.effective_spec();
        // Until the cluster has data, the version can still be corrected.
        let serving = cluster.status.as_ref().filter(|status| status.served);
        let running = serving.and_then(|status| status.current_version.clone());
        let version = running.clone().or_else(|| source::inherited_version(cluster));
        let version = version.unwrap_or_else(|| wanted_version(spec));
        let mut problems: Vec<Problem> =
            version_problem(spec, running.as_deref()).into_iter().collect();
        problems.extend(self_hosted(spec, serving.is_some()));
        let repository = spec.repository.as_deref().unwrap_or(image::DEFAULT_REPOSITORY);
        let name = ClusterName {
            namespace: cluster.namespace().unwrap_or_default(),
            name: cluster.name_any(),
        };
        let tls_progress = TlsProgress::of(cluster);
        let mut validated = Self {
            uid: cluster.uid().unwrap_or_default(),
            generation: cluster.metadata.generation.unwrap_or_default(),
            desired: Desired {
                cluster: name.clone(),
                // The schema allows only 1 to 7.
                size: usize::try_from(spec.size).unwrap_or(1).clamp(1, 7),
                paused: spec.paused,
                hibernated: spec.hibernated,
                replace_after: spec.recovery.replace_after.get(),
                from_backup: source::is_store(cluster)
                    || source::copied(cluster).is_some()
                    || in_place::last_succeeded(cluster).is_some(),
                adopts: source::adoption(cluster)
                    .filter(|it| it.mode == AdoptMode::Join)
                    .map(|policy| migration::old_members(cluster, &policy)),
                quorum_loss: match spec.recovery.quorum_loss {
                    QuorumLossPolicy::Automatic => planner::QuorumLossPolicy::Automatic,
                    QuorumLossPolicy::Manual => planner::QuorumLossPolicy::Manual,
                },
                approved: cluster.annotations().get(planner::APPROVAL).cloned(),
                image: image_of_spec(spec, repository, running.as_deref()),
                auto_compaction: auto_compaction(spec),
                template: String::new(),
                client_secret: client_secret(spec, &name.name)
                    .filter(|_| !tls_progress.is_starting()),
            },
            image: image::reference(repository, &version),
            name,
            version,
            pod: spec.pod.clone().unwrap_or_default(),
            etcd: spec.etcd.clone().unwrap_or_default(),
            storage: spec.enabled_storage().map(storage),
            service: spec.service.clone().unwrap_or_default(),
            // A frozen etcd has nothing newer than its copy, so that clients may go on from the revision that they know.
            keep_revisions: source::with_source(cluster)
                .spec
                .restore
                .as_ref()
                .is_some_and(|it| it.keep_revisions)
                || migration::freezes(cluster),
            keeps_data: keeps_data(cluster),
            tls_progress,
            problems,
        };
        validated.desired.template = template_hash(&validated.pod, &validated.etcd);
        validated
    }

    /// Replaces the pod template and the image by those that new pods get now. They differ from the spec during a
    /// rollout, and after a failed one.
    #[must_use]
    pub fn for_new_pods(mut self, observed: &Observed, last_good: Option<PodTemplate>) -> Self {
        let policy = planner::template_for_new_pods(&self.desired, observed);
        if let Some(good) = last_good.filter(|_| policy != self.desired.template) {
            let PodPolicy { labels, mut annotations, .. } = std::mem::take(&mut self.pod);
            annotations.remove(RESTARTED_AT);
            annotations.extend(good.pod.annotations);
            self.pod = PodPolicy { labels, annotations, ..good.pod };
            self.etcd = good.etcd;
        }
        if let Some(image) = planner::image_for_new_pods(&self.desired, observed) {
            self.image = image.reference;
            self.version = image.version.to_string();
        }
        let refusal = planner::version_refusal(&self.desired, observed);
        // The spec's version may be within reach from the one that the members are getting.
        let running = observed.record.rollout.as_ref().filter(|it| it.stopped.is_none());
        let may_pass = observed.record.restore.is_some()
            || running.is_some_and(|it| it.from.version != it.to.version);
        let need = if may_pass { Need::Work } else { Need::User };
        self.problems
            .extend(refusal.map(|why| Problem::new(Reason::VersionChange, why).needing(need)));
        self
    }
}

/// The desired image: the version of the spec, or else the running one.
fn image_of_spec(spec: &ClusterSpec, repository: &str, running: Option<&str>) -> Option<Image> {
    let named = spec.version.as_deref().or(running)?.trim_start_matches('v');
    let version: Version = named.parse().ok()?;
    Some(Image { reference: image::reference(repository, named), version })
}

/// The Secret with the client certificate of the operator.
fn client_secret(spec: &ClusterSpec, name: &str) -> Option<String> {
    let tls = spec.enabled_tls()?;
    let secret = tls.static_tls.as_ref().and_then(|given| given.operator_secret.clone());
    secret.or_else(|| tls.auto.as_ref().map(|_| objects::operator_tls(name)))
}

/// Whether backups or volumes stay when the cluster is deleted.
pub fn keeps_data(cluster: &Cluster) -> bool {
    let cleans_up = cluster.spec.backup.as_ref().map(|it| it.cleanup_backups_on_cluster_delete);
    let stay = |it: StoragePolicy| it.keep || cleans_up.is_none() && it.when_deleted.is_none();
    cleans_up == Some(false) || cluster.storage().is_some_and(stay)
}

/// The setting for etcd's automatic compaction.
pub fn auto_compaction(spec: &ClusterSpec) -> AutoCompaction {
    use api::resources::spec::AutoCompaction as Setting;
    match spec.etcd.clone().unwrap_or_default().settings().auto_compaction {
        Setting::Off => AutoCompaction::Off,
        Setting::Periodic(time) => AutoCompaction::Periodic(time.get()),
        Setting::Revision(number) => AutoCompaction::Revision(number.into()),
    }
}

fn storage(policy: &StoragePolicy) -> VolumeSettings {
    let template = policy.volume_claim_template.clone().unwrap_or_default();
    let meta = template.metadata.unwrap_or_default();
    let (labels, annotations) = (meta.labels, meta.annotations);
    VolumeSettings { spec: template.spec, labels, annotations }
}

fn wanted_version(spec: &ClusterSpec) -> String {
    let desired = spec.version.as_deref().unwrap_or(image::DEFAULT_VERSION);
    desired.trim_start_matches('v').to_owned()
}

fn version_problem(spec: &ClusterSpec, running: Option<&str>) -> Option<Problem> {
    let desired = wanted_version(spec);
    // For a running cluster, the planner decides whether the members' version allows the upgrade.
    if running.is_some() {
        return None;
    }
    let supported = desired.parse().is_ok_and(|version: Version| version.is_supported());
    if supported {
        return None;
    }
    // The version is unsupported, so it is either too old or too new.
    let too_old =
        desired.parse::<Version>().is_ok_and(|version| (version.major, version.minor) < (3, 6));
    let reason = if too_old { Reason::VersionTooOld } else { Reason::VersionTooNew };
    let message = format!(
        "etcd {desired} cannot be run: the supported versions are {} to 3.7; set version: {} or omit it",
        image::OLDEST_VERSION,
        image::DEFAULT_VERSION
    );
    Some(Problem::new(reason, message).blocking(true))
}

/// `selfHosted` without an etcd to take over. It blocks a new cluster, because the user expects something else.
fn self_hosted(spec: &ClusterSpec, is_running: bool) -> Option<Problem> {
    let effect = if is_running {
        "the cluster keeps running as an ordinary cluster: remove the field"
    } else {
        "the cluster is not started: remove the field"
    };
    let message =
        format!("spec.selfHosted is not supported without bootMemberClientEndpoint; {effect}");
    (spec.self_hosted.is_some() && spec.adoption().is_none())
        .then(|| Problem::new(Reason::NotImplemented, message).blocking(true))
}

/// The storage size in the spec.
pub fn size(storage: &VolumeSettings) -> Option<&str> {
    storage.spec.resources.as_ref()?.requests.as_ref()?.get("storage").map(|it| it.0.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn cluster(spec: &serde_json::Value, status: &serde_json::Value) -> Cluster {
        serde_json::from_value(json!({
            "apiVersion": "etcd.coreos.com/v1beta1",
            "kind": "Cluster",
            "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"},
            "spec": spec,
            "status": status,
        }))
        .unwrap()
    }

    fn fresh(spec: &serde_json::Value) -> Spec {
        Spec::validate(&cluster(spec, &json!({})))
    }

    fn serving(version: &str) -> serde_json::Value {
        json!({"currentVersion": version, "served": true})
    }

    #[test]
    fn a_version_that_never_served_can_be_corrected() {
        let spec = json!({"size": 3, "version": "3.6.16"});
        let validated =
            Spec::validate(&cluster(&spec, &json!({"currentVersion": "3.6.99", "nextMember": 1})));
        assert_eq!(validated.version, "3.6.16");
        assert!(validated.problems.is_empty());
    }

    #[test]
    fn without_a_version_a_new_cluster_gets_the_default() {
        let validated = fresh(&json!({"size": 3}));
        assert_eq!(validated.version, image::DEFAULT_VERSION);
        assert!(validated.problems.is_empty());
    }

    #[test]
    fn without_a_version_a_running_cluster_keeps_what_it_runs() {
        let validated = Spec::validate(&cluster(&json!({"size": 3}), &serving("3.5.35")));
        assert_eq!(validated.version, "3.5.35");
        assert!(validated.problems.is_empty());
    }

    #[test]
    fn another_version_is_desired_and_new_members_still_get_the_running_one() {
        let spec = json!({"size": 3, "version": "v3.6.16", "repository": "r.test/etcd"});
        let validated = Spec::validate(&cluster(&spec, &serving("3.5.35")));
        assert_eq!(validated.image, "r.test/etcd:v3.5.35");
        let desired = validated.desired.image.unwrap();
        assert_eq!(desired.reference, "r.test/etcd:v3.6.16");
        assert_eq!(desired.version.to_string(), "3.6.16");
        assert!(validated.problems.is_empty());
    }

    #[test]
    fn the_version_of_2017_blocks_and_names_the_lowest() {
        let validated = fresh(&json!({"size": 3, "version": "3.1.4"}));
        let blocked = validated.problems.iter().find(|it| it.blocks).unwrap();
        assert_eq!(blocked.condition(), api::names::condition::UNSUPPORTED_VERSION);
        assert!(blocked.message.contains(image::OLDEST_VERSION), "{}", blocked.message);
    }

    #[test]
    fn a_leading_v_is_stripped() {
        let validated =
            fresh(&json!({"size": 1, "version": "v3.6.16", "repository": "r.test/etcd"}));
        assert_eq!(validated.image, "r.test/etcd:v3.6.16");
    }

    #[test]
    fn an_unsupported_field_that_would_weaken_the_cluster_blocks_it() {
        let (field, value) = ("selfHosted", json!({}));
        let validated = fresh(&json!({"size": 3, field: value}));
        let blocked = validated
            .problems
            .iter()
            .find(|it| it.blocks)
            .unwrap_or_else(|| panic!("{field} does not block"));
        let message = |validated: &Spec| {
            validated.problems.iter().find(|it| it.blocks).unwrap().message.clone()
        };
        assert!(blocked.message.contains(&format!("spec.{field}")), "{}", blocked.message);
        assert!(message(&validated).contains("is not started"));
        // The cluster runs, so the message must not say that it was not started.
        let running =
            Spec::validate(&cluster(&json!({"size": 3, field: value}), &serving("3.6.16")));
        assert!(message(&running).contains("keeps running"), "{}", message(&running));
        assert!(!message(&running).contains("not started"), "{}", message(&running));
    }

    #[test]
    fn a_version_that_cannot_be_run_is_too_old_or_too_new() {
        for (version, reason) in [
            ("3.5.10", Reason::VersionTooOld),
            ("2.9.0", Reason::VersionTooOld),
            ("3.8.0", Reason::VersionTooNew),
            ("4.0.0", Reason::VersionTooNew),
        ] {
            let validated = fresh(&json!({"size": 3, "version": version}));
            assert_eq!(
                validated.problems.iter().find(|it| it.blocks).unwrap().reason,
                reason,
                "{version}"
            );
        }
    }

    #[test]
    fn a_restore_begins_from_a_backup() {
        let spec = json!({"size": 3, "backup": {"pv": {"volumeSizeInMB": 512}},
                          "restore": {"backupClusterName": "old", "keepRevisions": true}});
        let validated = fresh(&spec);
        assert!(validated.problems.is_empty() && validated.desired.from_backup);
        assert!(!validated.keep_revisions, "that is not meant for the data of its own name");
        let restore = json!({"cause": "Manual", "firstMember": 0, "stage": "Restoring"});
        assert!(Spec::validate(&cluster(&spec, &json!({"restore": restore}))).keep_revisions);
    }

    #[test]
    fn the_operator_compacts_no_further_than_the_setting_of_etcd() {
        let hours = |hours| AutoCompaction::Periodic(jiff::SignedDuration::from_hours(hours));
        for (etcd, expected) in [
            (json!({}), hours(1)),
            (json!({"autoCompactionRetention": "24h"}), hours(24)),
            (json!({"autoCompactionRetention": 0}), AutoCompaction::Off),
            (
                json!({"autoCompactionMode": "Revision", "autoCompactionRetention": 10}),
                AutoCompaction::Revision(10),
            ),
        ] {
            let validated = fresh(&json!({"size": 3, "etcd": etcd}));
            assert_eq!(validated.desired.auto_compaction, expected, "{etcd}");
        }
    }

    #[test]
    fn a_backup_policy_is_supported() {
        let validated = fresh(&json!({"size": 3, "backup": {"pv": {"volumeSizeInMB": 512}}}));
        assert!(validated.problems.is_empty());
    }

    #[test]
    fn only_a_rebuild_without_a_version_starts_with_the_recorded_one() {
        for (policy, version, expected) in [
            (Some("Wait"), None, "3.5.17"),
            (Some("Wait"), Some("3.6.15"), "3.6.15"),
            (None, None, image::DEFAULT_VERSION),
        ] {
            let cluster = serde_json::json!({
                "metadata": {"name": "kv"}, "status": {"currentVersion": "3.5.17"},
                "spec": {"size": 1, "version": version, "restore": {"ifNoBackup": policy, "backup": "b"}},
            });
            assert_eq!(Spec::validate(&serde_json::from_value(cluster).unwrap()).version, expected);
        }
    }
}
