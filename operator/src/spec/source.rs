//! Which data a new cluster starts with, as far as its spec, its record and its annotations say. Pure.
//!
//! An annotation counts only if it names the Cluster's UID, so a copy in Git never decides about a later loss.

use std::borrow::Cow;

use api::decisions::restored_spec::first_store;
use api::names::annotations;
use api::resources::spec::{AdoptPolicy, IfNoBackup, RestoreLocation, RestorePolicy};
use api::resources::{Cluster, status::StartRecord};
use kube::ResourceExt;

use crate::spec::confirmation::is_confirmed;
use crate::spec::origin;
use crate::spec::origin::wants_latest;

/// Why a cluster looks for data of its own name, in its stores and on kept volumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Search {
    /// The spec asks for the latest of that data, and says what to do if there is none.
    Rebuild(IfNoBackup),
    /// The spec asks for an empty start or for other data, but it may have been written before that data existed. Any
    /// data that is found is a question.
    Precaution,
}

/// `None` if the spec names exact data, or if a precaution has ended without a choice of data.
pub fn search(cluster: &Cluster) -> Option<Search> {
    match &cluster.spec.restore {
        Some(RestorePolicy { if_no_backup: Some(policy), .. }) => Some(Search::Rebuild(*policy)),
        // The target that `export` has found as the latest is not the user's choice.
        Some(it) if it.backup.is_some() || it.target.is_some() && !wants_latest(cluster) => None,
        Some(it) if it.target.is_none() && names_itself(cluster, it) => {
            Some(Search::Rebuild(IfNoBackup::Wait))
        }
        _ => (annotated_choice(cluster).is_some() || !has_begun(cluster) && !is_cleared(cluster))
            .then_some(Search::Precaution),
    }
}

fn names_itself(cluster: &Cluster, restore: &RestorePolicy) -> bool {
    let name = cluster.name_any();
    let Some(location) = &restore.location else {
        return restore.backup_cluster_name == Some(name);
    };
    let namespace =
        location.namespace.clone().filter(|it| Some(it) != cluster.namespace().as_ref());
    let location = RestoreLocation { namespace, ..location.clone() };
    cluster.spec.backup.as_ref().is_some_and(|policy| first_store(&name, policy) == location)
}

fn is_precaution(cluster: &Cluster) -> bool {
    search(cluster) == Some(Search::Precaution)
}

/// The cluster, with the `spec.restore` that applies now. A precaution sets the spec's own source aside.
pub fn with_source(cluster: &Cluster) -> Cow<'_, Cluster> {
    if !is_precaution(cluster) {
        return Cow::Borrowed(cluster);
    }
    let mut changed = cluster.clone();
    let backup_cluster_name = Some(cluster.name_any());
    changed.spec.restore = Some(RestorePolicy { backup_cluster_name, ..RestorePolicy::default() });
    (changed.spec.adopt, changed.spec.self_hosted) = (None, None);
    Cow::Owned(changed)
}

/// The running etcd that the cluster may take over now.
pub fn adoption(cluster: &Cluster) -> Option<AdoptPolicy> {
    cluster.spec.adoption().filter(|_| !is_precaution(cluster))
}

/// The running etcd that the cluster may copy now.
pub fn copied(cluster: &Cluster) -> Option<&AdoptPolicy> {
    cluster.spec.copied().filter(|_| !is_precaution(cluster))
}

/// Whether the first member gets its data from a store, or may still do so.
pub fn is_store(cluster: &Cluster) -> bool {
    match search(cluster) {
        Some(Search::Rebuild(_)) => !is_cleared(cluster),
        Some(Search::Precaution) => true,
        None => cluster.spec.restore.is_some(),
    }
}

/// The value of `spec.restore.ifNoBackup`.
pub fn if_no_backup(cluster: &Cluster) -> Option<IfNoBackup> {
    cluster.spec.restore.as_ref()?.if_no_backup
}

/// What earlier searches have found.
pub fn record(cluster: &Cluster) -> StartRecord {
    let records = cluster.status.as_ref().and_then(|status| status.records.as_ref());
    records.and_then(|records| records.start.clone()).unwrap_or_default()
}

/// Whether the cluster may start without data of its name. A changed spec may name other stores, so it is checked again.
fn is_cleared(cluster: &Cluster) -> bool {
    let generation = record(cluster).empty_generation;
    generation.is_some() && generation == cluster.metadata.generation
}

/// Whether the status says which data the cluster has or gets.
pub fn has_begun(cluster: &Cluster) -> bool {
    let status = cluster.status.as_ref();
    status.is_some_and(|it| it.served || it.restore.is_some() || it.adoption.is_some())
}

/// Whether a cluster that does without the data of its name gets other data instead.
pub fn has_other_source(cluster: &Cluster) -> bool {
    is_precaution(cluster) && (cluster.spec.restore.is_some() || cluster.spec.adoption().is_some())
}

/// The annotation by which the user does without the data of the cluster's name.
pub fn declining_annotation(cluster: &Cluster) -> &'static str {
    if has_other_source(cluster) {
        annotations::IGNORE_LATER_DATA
    } else {
        annotations::START_EMPTY
    }
}

/// Whether the user has set that annotation.
pub fn is_declined(cluster: &Cluster) -> bool {
    is_confirmed(cluster, declining_annotation(cluster))
}

/// Whether the data that is still to be found may bring its own Secrets or decide about TLS.
pub fn is_undecided(cluster: &Cluster) -> bool {
    let depends_on_data = search(cluster).is_some() || cluster.spec.tls.is_none();
    depends_on_data && is_store(cluster) && !has_begun(cluster)
}

/// Whether a restored cluster gets the etcd version of its backup.
pub fn inherits_version(cluster: &Cluster) -> bool {
    search(cluster).is_some() && is_store(cluster) && cluster.spec.version.is_none()
}

/// That version, once it is recorded in `status.currentVersion`.
pub fn inherited_version(cluster: &Cluster) -> Option<String> {
    cluster.status.as_ref().filter(|_| inherits_version(cluster))?.current_version.clone()
}

/// The data that the user has chosen: `SOURCE-UID` or `SOURCE-UID/BACKUP-ID`.
pub fn choice(cluster: &Cluster) -> Option<&str> {
    search(cluster).and(annotated_choice(cluster))
}

fn annotated_choice(cluster: &Cluster) -> Option<&str> {
    let (own, choice) = cluster.annotations().get(annotations::RESTORE_FROM)?.split_once('/')?;
    // The parts go into a URL.
    let is_name = |part: &str| {
        !part.is_empty() && part.chars().all(|it| it.is_ascii_alphanumeric() || it == '-')
    };
    let is_valid = choice.splitn(2, '/').all(is_name);
    (is_valid && cluster.metadata.uid.as_deref() == Some(own)).then_some(choice)
}

/// Whether a new cluster starts on a backup or on volumes, which can turn out to be older than the stores.
pub fn needs_comparison(cluster: &Cluster) -> bool {
    let has_answer = choice(cluster).is_some() || origin::predecessor(cluster).is_some();
    (cluster.spec.restore.is_some() || cluster.spec.backup.is_some() && has_answer)
        && !origin::is_acknowledged(cluster)
}

/// Whether a rebuild runs `export`. One from Git needs it only for the key of encrypted backups.
pub fn rebuilds_by_command(cluster: &Cluster) -> bool {
    let is_encrypted = cluster.effective_spec().backup.is_some_and(|it| it.encryption.is_some());
    is_encrypted || if_no_backup(cluster).is_none()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn cluster(status: &Value, restore_from: &str) -> Cluster {
        serde_json::from_value(json!({
            "metadata": {"name": "kv", "uid": "new", "generation": 2,
                         "annotations": {annotations::RESTORE_FROM: restore_from}},
            "spec": {"size": 1, "restore": {"backupClusterName": "kv", "ifNoBackup": "StartEmpty"}},
            "status": status,
        }))
        .unwrap()
    }

    #[test]
    fn an_empty_start_holds_only_for_the_spec_that_was_checked() {
        let checked = |generation: i64| {
            cluster(&json!({"records": {"start": {"emptyGeneration": generation}}}), "")
        };
        assert!(!is_store(&checked(2)) && !is_undecided(&checked(2)));
        assert!(is_store(&checked(1)) && is_undecided(&checked(1)));
        assert!(!is_undecided(&cluster(&json!({"served": true}), "")));
    }

    #[test]
    fn every_new_cluster_looks_for_data_of_its_name_unless_it_names_exact_data() {
        let (precaution, wait) =
            (Some(Search::Precaution), Some(Search::Rebuild(IfNoBackup::Wait)));
        let at = |name: &str| json!({"location": {"clusterName": name, "s3": {"bucket": "b"}}});
        for (field, value, expected) in [
            ("paused", json!(false), precaution),
            ("adopt", json!({"endpoints": ["http://old:2379"], "mode": "Copy"}), precaution),
            ("restore", json!({"backupClusterName": "other"}), precaution),
            ("restore", at("other"), precaution),
            ("restore", json!({"location": {"clusterName": "kv", "uid": "old"}}), precaution),
            ("restore", at("kv"), wait),
            ("restore", json!({"backupClusterName": "kv"}), wait),
            ("restore", json!({"backup": "nightly"}), None),
            ("restore", json!({"backupClusterName": "other", "target": {"revision": 7}}), None),
        ] {
            let spec = json!({"size": 1, "backup": {"s3": {"bucket": "b"}}, field: value});
            let with = |status: Value, choice: &str| Cluster {
                spec: serde_json::from_value(spec.clone()).unwrap(),
                ..cluster(&status, choice)
            };
            let new = with(json!({}), "");
            assert_eq!(search(&new), expected, "{spec}");
            assert!(is_store(&new) && adoption(&new).is_none(), "{spec}");
            if expected != precaution {
                continue;
            }
            let cleared = with(json!({"records": {"start": {"emptyGeneration": 2}}}), "");
            for own_way in [cleared, with(json!({"served": true}), "")] {
                assert_eq!(with_source(&own_way).spec, own_way.spec);
                assert_eq!(is_store(&own_way), field == "restore");
                assert_eq!(copied(&own_way).is_some(), field == "adopt");
            }
            // A repeat of the restore must find the chosen data again.
            let chosen = with(json!({"served": true}), "new/old");
            let source = with_source(&chosen).spec.restore.clone().unwrap();
            assert_eq!(source.backup_cluster_name.as_deref(), Some("kv"), "{spec}");
        }
    }

    #[test]
    fn a_choice_counts_only_for_the_cluster_that_it_names() {
        for (value, expected) in [
            ("new/old", Some("old")),
            ("new/old/2a-20261124T030000Z", Some("old/2a-20261124T030000Z")),
            ("earlier/old", None),
            ("new", None),
            ("new/", None),
            ("new/old&store=copy", None),
        ] {
            assert_eq!(choice(&cluster(&json!({}), value)), expected, "{value}");
        }
    }
}
