//! Whether the running etcd is the cluster that was backed up, or a restore of it.

use archive::manifest::Manifest;
use archive_reader::RestorePlan;

use crate::members::source::ReachableMember;
use crate::reading::opened::Opened;

/// A snapshot file does not record the cluster's ID, so the member's ID stands in for it.
pub(super) fn has_same_id(plan: &RestorePlan, member: &ReachableMember) -> bool {
    let Manifest { cluster, members, .. } = &plan.manifest;
    match plan.manifest.file() {
        Some(_) => members.iter().any(|it| it.id.0 == member.status.member_id.0),
        None => cluster.etcd_cluster_id.0 == member.status.cluster_id.0,
    }
}

/// Why the etcd may have nothing to do with the backup. A restored cluster has another ID, but its backups are stored
/// under the same name.
pub(super) async fn stranger(
    opened: &Opened,
    plan: &RestorePlan,
    member: &ReachableMember,
) -> anyhow::Result<Option<String>> {
    if has_same_id(plan, member) {
        return Ok(None);
    }
    let (url, cluster) = (&member.url, member.status.cluster_id.0);
    let Some(store) = opened.store.clone().filter(|_| plan.manifest.file().is_none()) else {
        return Ok(Some(format!(
            "{url} is not among the members in the file: it has been replaced or restored, or is a different cluster"
        )));
    };
    let [now, then] = [archive::manifest::EtcdId(cluster), plan.manifest.cluster.etcd_cluster_id]
        .map(String::from);
    let archive = &plan.archive;
    let name = archive_reader::Scope::new(Some(archive.namespace()), Some(archive.cluster()), None);
    let all = archive_reader::Reader::new(archive_reader::StoreSource::new(store, "", name))
        .catalog()
        .await?;
    let is_known = all.backups.iter().any(|it| it.stored.etcd_cluster_id.as_ref() == Some(&now));
    Ok((!is_known).then(|| {
        format!("{url} is etcd cluster {now}, but the backup is from {then}: it has been restored, or is a different \
                 cluster")
    }))
}
