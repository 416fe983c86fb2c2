//! The highest revision that members have reported, by which a recovery measures its loss.
//!
//! It grows with every write of a client, so it reaches the status only along with other changes. One of them reports
//! the lost quorum. No member may answer by then, so the revision is remembered between reconciles.

use api::resources::status::{ClusterStatus, SeenRevision};
use etcd::ClusterId;
use jiff::Timestamp;

use crate::k8s::seconds;

/// The highest revision of one etcd cluster.
#[derive(Default)]
pub struct HighestSeen {
    cluster_id: Option<String>,
    seen: Option<SeenRevision>,
}

impl HighestSeen {
    /// Adds the members' answers, and returns the highest revision of the etcd cluster that `status` names.
    pub fn update(
        &mut self,
        status: &ClusterStatus,
        answers: impl IntoIterator<Item = (ClusterId, i64)>,
        now: Timestamp,
    ) -> Option<SeenRevision> {
        // Every restore changes the ID.
        if self.cluster_id != status.cluster_id {
            *self = Self { cluster_id: status.cluster_id.clone(), seen: None };
        }
        let own = answers.into_iter().filter(|(id, _)| Some(id.to_string()) == status.cluster_id);
        let answered = own.map(|(_, revision)| SeenRevision { revision, time: Some(seconds(now)) });
        // Of equal revisions the last one wins, which has the earliest time.
        let all = answered.chain(self.seen.take()).chain(status.records().seen_revision);
        self.seen = all.max_by_key(|seen| seen.revision);
        self.seen.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_revision_outlasts_the_members_and_the_operator_but_not_a_restore() {
        let (old, restored) = (ClusterId(1), ClusterId(2));
        let at = |second| Timestamp::from_second(second).unwrap();
        let mut status =
            ClusterStatus { cluster_id: Some(old.to_string()), ..ClusterStatus::default() };
        let mut highest = HighestSeen::default();
        let first = highest.update(&status, [(old, 9), (old, 8)], at(1));
        assert_eq!(first.as_ref().unwrap().revision, 9);
        assert_eq!(highest.update(&status, [(old, 9)], at(2)), first);
        assert_eq!(highest.update(&status, [(restored, 1_000)], at(3)), first);

        let mut written = status.clone();
        written.records_mut().seen_revision.clone_from(&first);
        assert_eq!(HighestSeen::default().update(&written, [], at(4)), first);

        status.cluster_id = Some(restored.to_string());
        assert_eq!(highest.update(&status, [(old, 9)], at(5)), None);
    }
}
