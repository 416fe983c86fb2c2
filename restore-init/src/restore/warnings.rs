//! Warns of what may break the clients of the restored etcd.

use archive::formats::manifest::EtcdId;
use archive_reader::{Code, RestorePlan};
use snapshot::build::NewCluster;

/// Patroni remembers the highest Raft term of a cluster ID, and takes a member with a lower one for stale
/// (`patroni/dcs/etcd.py`).
pub(super) fn note_same_id(plan: &mut RestorePlan, cluster: &NewCluster) {
    let id = EtcdId(cluster.id());
    // A snapshot file has no cluster ID, but the same token gives the same member IDs.
    let members = plan.manifest.members.iter().map(|member| member.id.0);
    let is_that_of_backup = match plan.manifest.file.valid() {
        Some(_) => cluster.member_ids() == members.collect(),
        None => plan.manifest.cluster.etcd_cluster_id == id,
    };
    let default_uid = format!("etcd-{:016x}", id.0);
    if is_that_of_backup || plan.namesakes.contains_key(&default_uid) {
        let text = "this token gives etcd a cluster ID that it had before, but its Raft term starts again, which clients \
                    such as Patroni reject; pass a new --initial-cluster-token, or restart them";
        plan.warn(Code::SameClusterId, text.to_owned());
    }
}
