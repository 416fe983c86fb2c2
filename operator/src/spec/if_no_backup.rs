//! Reads `spec.restore.ifNoBackup`, its record and its annotations. Pure.
//!
//! An annotation counts only if it names the Cluster's UID, so a copy in Git never decides about a later loss.

use api::names::annotations;
use api::resources::{Cluster, spec::IfNoBackup, status::StartRecord};
use kube::ResourceExt;

/// The value of the field.
pub fn policy(cluster: &Cluster) -> Option<IfNoBackup> {
    cluster.spec.restore.as_ref()?.if_no_backup
}

/// What earlier checks have found.
pub fn record(cluster: &Cluster) -> StartRecord {
    let records = cluster.status.as_ref().and_then(|status| status.records.as_ref());
    records.and_then(|records| records.start.clone()).unwrap_or_default()
}

/// Whether an empty start is recorded. A changed spec may name other stores, so it is checked again.
pub fn starts_empty(cluster: &Cluster) -> bool {
    let generation = record(cluster).empty_generation;
    policy(cluster).is_some() && generation.is_some() && generation == cluster.metadata.generation
}

/// Whether the status leaves open which data the cluster starts with.
pub fn is_undecided(cluster: &Cluster) -> bool {
    let has_begun = cluster.status.as_ref().is_some_and(|it| it.served || it.restore.is_some());
    policy(cluster).is_some() && !has_begun && !starts_empty(cluster)
}

/// Whether a restored cluster gets the etcd version of its backup.
pub fn inherits_version(cluster: &Cluster) -> bool {
    policy(cluster).is_some() && cluster.spec.version.is_none() && !starts_empty(cluster)
}

/// That version, once it is recorded in `status.currentVersion`.
pub fn inherited_version(cluster: &Cluster) -> Option<String> {
    cluster.status.as_ref().filter(|_| inherits_version(cluster))?.current_version.clone()
}

/// The data that the user has chosen: `SOURCE-UID` or `SOURCE-UID/BACKUP-ID`.
pub fn choice(cluster: &Cluster) -> Option<&str> {
    policy(cluster)?;
    let (own, choice) = cluster.annotations().get(annotations::RESTORE_FROM)?.split_once('/')?;
    // The parts go into a URL.
    let is_name = |part: &str| {
        !part.is_empty() && part.chars().all(|it| it.is_ascii_alphanumeric() || it == '-')
    };
    let is_valid = choice.splitn(2, '/').all(is_name);
    (is_valid && cluster.metadata.uid.as_deref() == Some(own)).then_some(choice)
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
        assert!(starts_empty(&checked(2)) && !is_undecided(&checked(2)));
        assert!(!starts_empty(&checked(1)) && is_undecided(&checked(1)));
        assert!(!is_undecided(&cluster(&json!({"served": true}), "")));

        let mut with_earlier_crd = checked(2);
        with_earlier_crd.spec.restore.as_mut().unwrap().if_no_backup = None;
        assert!(!starts_empty(&with_earlier_crd) && !is_undecided(&with_earlier_crd));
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
