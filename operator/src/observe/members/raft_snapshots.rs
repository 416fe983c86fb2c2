//! How far a member is from its next Raft snapshot on disk.
//!
//! etcd does not report its last snapshot. But it writes one as soon as it has applied more than `--snapshot-count`
//! entries since the last (`shouldSnapshotToDisk` in `server/etcdserver/server.go` of etcd 3.6). So a member that is
//! this far beyond an index has a snapshot after that index.

use etcd::MemberStatus;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;

use crate::observe::pods::etcd_container;

/// The count of etcd 3.6 if none is configured.
const DEFAULT_COUNT: u64 = 10_000;
const COUNT_FLAG: &str = "--snapshot-count=";

/// The Raft index that was first seen in a rollout.
#[derive(Default)]
pub struct RaftSnapshots {
    /// When the rollout began.
    rollout: Option<Timestamp>,
    index: Option<u64>,
}

impl RaftSnapshots {
    /// How many more entries the member must apply until it has surely written a snapshot in the rollout that began at
    /// this time.
    pub fn entries_missing(
        &mut self,
        rollout: Option<Timestamp>,
        pod: &Pod,
        status: &MemberStatus,
    ) -> u64 {
        let noted = self.index.filter(|_| self.rollout == rollout);
        // After a restore the index starts again.
        let index = noted.map_or(status.raft_index, |noted| noted.min(status.raft_index));
        *self = Self { rollout, index: Some(index) };
        let due = index.saturating_add(count(pod)).saturating_add(1);
        due.saturating_sub(status.raft_applied_index)
    }
}

fn count(pod: &Pod) -> u64 {
    let mut args = etcd_container::find(pod).into_iter().flat_map(|it| it.args.iter().flatten());
    args.find_map(|arg| arg.strip_prefix(COUNT_FLAG)?.parse().ok()).unwrap_or(DEFAULT_COUNT)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::observe::etcd::member_answer::leader_status;

    #[test]
    fn entries_count_from_the_first_index_of_each_rollout() {
        let mut snapshots = RaftSnapshots::default();
        let flag = ["--snapshot-count=500"].as_slice();
        for (rollout, args, index, expected) in [
            (1, flag, 70, 501),
            (1, flag, 570, 1),
            (1, flag, 571, 0),
            (1, &[], 571, 9500),
            // The cluster was restored.
            (1, flag, 5, 501),
            (2, flag, 9000, 501),
        ] {
            let pod = json!({"spec": {"containers": [{"name": "etcd", "args": args}]}});
            let pod = serde_json::from_value(pod).unwrap();
            let status = leader_status(7, etcd::ClusterId(1));
            let status = MemberStatus { raft_index: index, raft_applied_index: index, ..status };
            let rollout = Timestamp::from_second(rollout).ok();
            assert_eq!(snapshots.entries_missing(rollout, &pod, &status), expected, "at {index}");
        }
    }
}
