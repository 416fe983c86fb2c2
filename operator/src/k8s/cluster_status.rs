//! Writes the status of a `Cluster`. No other file does.
//!
//! The status is the operator's memory, so a write that is based on an old version must fail. The API server
//! compares the resource version.

use std::sync::Arc;

use api::resources::{Cluster, status::ClusterStatus};
use kube::{Client, ResourceExt};

use crate::error::Error;
use crate::k8s::objects::Objects;

/// Replaces the status and returns the changed cluster. Fails with [`Error::Conflict`] if the object has changed
/// since `cluster` was read.
pub async fn write(
    client: &Client,
    cluster: &Cluster,
    mut status: ClusterStatus,
) -> Result<Arc<Cluster>, Error> {
    remove_closed_questions(&mut status, cluster);
    let mut changed = cluster.clone();
    changed.status = Some(status);
    let clusters = Objects::in_namespace_of(client, cluster);
    clusters.replace_status(&changed, "writing the status").await.map(Arc::new)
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
/// along with other changes.
pub fn has_changed(before: &ClusterStatus, after: &ClusterStatus) -> bool {
    let stored = before.records.as_ref().and_then(|records| records.stored_revision);
    let essence = |status: &ClusterStatus| {
        let mut status = status.clone();
        let records = status.records_mut();
        if stored.is_some() {
            records.stored_revision = records.stored_revision.min(stored);
        }
        (records.seen_revision, records.reads_nodes, records.first_backup) = (None, None, None);
        records.key_drop = None;
        status
    };
    before != after && essence(before) != essence(after)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_growing_revision_causes_no_write() {
        let stored = |revision: i64| json!({"records": {"storedRevision": revision}});
        for (before, after, expected) in [
            (json!({}), json!({"records": {}}), false),
            (json!({}), stored(1), true),
            (json!({}), json!({"served": true}), true),
            (json!({}), json!({"records": {"seenRevision": {"revision": 9}}}), false),
            (json!({}), json!({"records": {"readsNodes": true}}), false),
            (json!({}), json!({"records": {"firstBackup": "b-1"}}), false),
            (stored(1), stored(2), false),
            (stored(2), stored(1), true),
        ] {
            let (before, after) = (from_value(before).unwrap(), from_value(after).unwrap());
            assert_eq!(has_changed(&before, &after), expected, "{after:?}");
        }
    }
}
