//! Writes the status of a `Cluster`. No other file does.
//!
//! The status is the operator's memory, so a write that is based on an old version must fail. The API server
//! compares the resource version.

use std::sync::Arc;

use api::cluster::Cluster;
use api::current::ClusterStatus;
use kube::{Client, ResourceExt};

use crate::error::Error;
use crate::k8s::objects::Objects;

/// Replaces the status and returns the changed cluster. Fails with [`Error::Conflict`] if the object has changed
/// since `cluster` was read, and with [`Error::OldDefinition`] if the API server dropped a field that the operator
/// needs later.
pub async fn write(
    client: &Client,
    cluster: &Cluster,
    mut status: ClusterStatus,
) -> Result<Arc<Cluster>, Error> {
    remove_closed_questions(&mut status, cluster);
    let mut changed = cluster.clone();
    changed.status = Some(status);
    let clusters = Objects::in_namespace_of(client, cluster);
    let written = clusters.replace_status(&changed, "writing the status").await?;
    match dropped(&changed, &written) {
        Some(field) => Err(Error::OldDefinition { field }),
        None => Ok(Arc::new(written)),
    }
}

/// Removes the questions that are answered, and all of a Cluster that is being deleted. Most writes copy them from the
/// last status.
pub fn remove_closed_questions(status: &mut ClusterStatus, cluster: &Cluster) {
    let is_deleted = cluster.metadata.deletion_timestamp.is_some();
    if let Some(records) = &mut status.records {
        records.questions.retain(|it| !is_deleted && !it.is_answered(cluster.annotations()));
    }
}

/// Whether `after` is worth a write. The stored and the seen revision grow with every write of a client, so they only go
/// along with other changes. So do records that an earlier CRD drops, or each reconcile would write them again.
pub fn has_changed(before: &ClusterStatus, after: &ClusterStatus, drops_records: bool) -> bool {
    let stored = before.records.as_ref().and_then(|records| records.stored_revision);
    let essence = |status: &ClusterStatus| {
        let mut status = status.clone();
        let records = status.records_mut();
        if stored.is_some() {
            records.stored_revision = records.stored_revision.min(stored);
        }
        (records.seen_revision, records.reads_nodes, records.first_backup) = (None, None, None);
        records.key_drop = None;
        status.records.take_if(|_| drops_records);
        status
    };
    before != after && essence(before) != essence(after)
}

/// The first field that the API server dropped although the next steps depend on it.
fn dropped(sent: &Cluster, written: &Cluster) -> Option<&'static str> {
    type Has = fn(&ClusterStatus) -> bool;
    let needed: [(&str, Has); 8] = [
        ("status.restore", |it| it.restore.is_some()),
        ("status.failedPods", |it| it.failed_pods.is_some()),
        ("status.adoption", |it| it.adoption.is_some()),
        ("status.adoption.timedOut", |it| it.adoption.as_ref().is_some_and(|it| it.timed_out)),
        ("status.upgrade", |it| it.upgrade.is_some()),
        ("status.hibernation", |it| it.hibernation.is_some()),
        ("status.inPlaceRestores", |it| !it.in_place_restores.is_empty()),
        ("status.backupServiceStatus.finalBackup", |it| {
            it.backup_service_status.as_ref().is_some_and(|it| it.final_backup.is_some())
        }),
    ];
    let (sent, written) = (sent.status.as_ref()?, written.status.as_ref());
    needed.into_iter().find(|(_, has)| has(sent) && !written.is_some_and(has)).map(|it| it.0)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn neither_dropped_records_nor_a_growing_revision_cause_writes() {
        let stored = |revision: i64| json!({"records": {"storedRevision": revision}});
        for (before, after, drops_records, expected) in [
            (json!({}), json!({"records": {}}), false, false),
            (json!({}), stored(1), false, true),
            (json!({}), stored(1), true, false),
            (json!({}), json!({"served": true}), true, true),
            (json!({}), json!({"records": {"seenRevision": {"revision": 9}}}), false, false),
            (json!({}), json!({"records": {"readsNodes": true}}), false, false),
            (json!({}), json!({"records": {"firstBackup": "b-1"}}), false, false),
            (stored(1), stored(2), false, false),
            (stored(2), stored(1), false, true),
        ] {
            let (before, after) = (from_value(before).unwrap(), from_value(after).unwrap());
            assert_eq!(has_changed(&before, &after, drops_records), expected, "{after:?}");
        }
    }
}
