//! Warns a running cluster that another one has written under its name. Pure.

use api::annotations::DECLINE_DATA;
use api::cluster::Cluster;
use api::condition::{LATER_DATA, reason};
use api::internal::provenance::Data;
use kube::ResourceExt;

use crate::spec::provenance;

/// Keeps the message short. The others are named once these are declined.
const MOST_NAMED: usize = 8;

/// The message of the condition, if there is other data. Without an answer of the sidecar, the last message stays.
pub(super) fn message(cluster: &Cluster, found: Option<&[Data]>) -> Option<String> {
    let Some(found) = found else {
        let mut conditions = cluster.status.as_ref()?.conditions.iter();
        let last =
            conditions.find(|it| it.type_ == LATER_DATA && it.reason == reason::OTHER_DATA)?;
        return Some(last.message.clone());
    };
    let Data { uid, revision } = found.first()?;
    Some(format!(
        "another cluster of this name, such as a rehearsal, has stored a later backup or data that this one lacks (UID \
         {uid}, revision {revision}), so a rebuild would restore that cluster or wait for your choice; {}",
        how_to_decline(cluster, found)
    ))
}

/// The remedy for data that keeps a rebuild from restoring this cluster.
pub fn how_to_decline(cluster: &Cluster, found: &[Data]) -> String {
    let declined = provenance::declined(cluster);
    if found.iter().all(|data| declined.contains(data)) {
        return "you have declined it, and the next backup records that; take one if this lasts"
            .into();
    }
    let entries: Vec<_> = found
        .iter()
        .take(MOST_NAMED)
        .map(|data| format!("{}:{}", data.uid, data.revision))
        .collect();
    format!(
        "if this cluster is the real one, stop the other, and decline its data: `kubectl -n {} annotate \
         --overwrite etcd/{} {DECLINE_DATA}={}`; see docs/rebuild.md#two-clusters-have-written-under-one-name",
        cluster.namespace().unwrap_or_default(),
        cluster.name_any(),
        entries.join(",")
    )
}
