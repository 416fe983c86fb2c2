//! Reads what the status remembers of the cluster.

use std::collections::{BTreeMap, BTreeSet};

use api::resources::Cluster;
use api::resources::status::{ClusterStatus, MemberStatus, OldMemberStatus, Role};
use etcd::{ClusterId, MemberId};
use planner::names::ClusterName;
use planner::{FailedTemplate, Record, RecordedMember};

use crate::observe::nodes::Nodes;
use crate::record::{hibernation, restore, rollout};
use crate::spec::pod_template::PodTemplate;

/// The operator creates fewer pods than this between two writes of the members' status.
const LATEST: u32 = 8;

/// Reads the record from the status. A number out of range counts as zero: the pods and etcd's
/// member list still show which numbers are used.
pub fn read(cluster: &Cluster, name: &ClusterName, nodes: &Nodes) -> Record {
    let empty = ClusterStatus::default();
    let status = cluster.status.as_ref().unwrap_or(&empty);
    let members = status.member_statuses.iter().filter_map(|row| {
        let node = row.node.as_deref().map_or(planner::NodeState::Ready, |node| nodes.state(node));
        let voter = matches!(row.role, Role::Leader | Role::Follower);
        Some((name.number(&row.name)?, RecordedMember { voter, node }))
    });
    let recoveries = u32::try_from(status.recoveries).unwrap_or_default();
    Record {
        next_number: u32::try_from(status.next_member).unwrap_or_default(),
        served: status.served,
        cluster_id: cluster_id(cluster).map(|id| id.0),
        reached_size: usize::try_from(status.reached_size).unwrap_or_default(),
        members: members.collect(),
        unmanaged: unmanaged(&status.member_statuses, name),
        old_members: old_members(status),
        recoveries,
        restore: status
            .restore
            .as_ref()
            .and_then(|restore| restore::read(restore, recoveries, name)),
        hibernation: status.hibernation.as_ref().map(hibernation::read),
        version: status.current_version.as_ref().and_then(|version| version.parse().ok()),
        rollout: status.upgrade.as_ref().and_then(|upgrade| rollout::read(upgrade, name)),
        last_good_template: PodTemplate::read(cluster).map(|template| template.policy()),
        failed_template: status.failed_pods.as_ref().map(|failed| FailedTemplate {
            template: failed.policy.clone(),
            why: failed.message.clone(),
        }),
    }
}

/// The numbers of the cluster's members, by the IDs with which they last answered. Their peer URLs
/// may have changed since.
pub fn ids(cluster: &Cluster, name: &ClusterName) -> BTreeMap<MemberId, u32> {
    let rows = cluster.status.iter().flat_map(|status| &status.member_statuses);
    let id = |row: &MemberStatus| Some(MemberId(restore::number(row.id.as_deref()?)?));
    rows.filter_map(|row| Some((id(row)?, name.number(&row.name)?))).collect()
}

/// The members that the operator does not manage, and whether they have a vote. A member that was
/// added and has not started may be a voter, and may have started since.
fn unmanaged(rows: &[MemberStatus], name: &ClusterName) -> BTreeMap<u64, bool> {
    let others = rows.iter().filter(|row| name.number(&row.name).is_none());
    let one =
        |row: &MemberStatus| Some((restore::unmanaged_id(&row.name)?, row.role != Role::Learner));
    others.filter_map(one).collect()
}

/// The etcd cluster ID that was seen when the cluster first served.
pub fn cluster_id(cluster: &Cluster) -> Option<ClusterId> {
    let id = cluster.status.as_ref()?.cluster_id.as_deref()?;
    restore::number(id).map(ClusterId)
}

/// The numbers of the members in the status, and the numbers that were used last: a pod that was
/// created after the last write has one of those.
pub fn numbers(cluster: &Cluster, name: &ClusterName) -> BTreeSet<u32> {
    let Some(status) = &cluster.status else { return BTreeSet::new() };
    let next = u32::try_from(status.next_member).unwrap_or_default();
    let rows = status.member_statuses.iter().filter_map(|row| name.number(&row.name));
    rows.chain(next.saturating_sub(LATEST)..next).collect()
}

/// The nodes in the members' status.
pub fn nodes(cluster: &Cluster) -> impl Iterator<Item = String> {
    let rows = cluster.status.iter().flat_map(|status| &status.member_statuses);
    rows.filter_map(|row| row.node.clone())
}

/// The members that an adopted etcd cluster had before.
fn old_members(status: &ClusterStatus) -> BTreeMap<u64, String> {
    let all = status.adoption.iter().flat_map(|adoption| &adoption.old_members);
    let id = |member: &OldMemberStatus| u64::from_str_radix(&member.id, 16).ok();
    all.filter_map(|member| Some((id(member)?, member.name.clone()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::restore;

    #[test]
    fn unmanaged_members_are_remembered_with_their_votes() {
        let name = ClusterName { namespace: "shop".into(), name: "orders".into() };
        let row = |name: &str, role: &str| -> MemberStatus {
            let row = serde_json::json!({"name": name, "role": role, "health": "Unhealthy"});
            serde_json::from_value(row).unwrap()
        };
        let rows = [
            row("orders-0002", "Leader"),
            row(&restore::unmanaged_name(0xf0), "Follower"),
            row(&restore::unmanaged_name(0xf1), "Learner"),
            row(&restore::unmanaged_name(u64::MAX), "Unstarted"),
            row("foreign-x", "Follower"),
        ];
        let expected = [(0xf0, true), (0xf1, false), (u64::MAX, true)];
        assert_eq!(unmanaged(&rows, &name), expected.into());
    }

    /// Clusters as the first release (commit dbf227e) has stored them: at rest, and in the middle
    /// of an upgrade, a restore and a deletion.
    #[test]
    fn what_the_first_release_has_stored_is_read_and_written_again_as_it_was() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/dbf227e");
        let (mut rollouts, mut restores, mut failed) = (0, 0, 0);
        let none: [k8s_openapi::api::core::v1::Node; 0] = [];
        let nodes = Nodes::of(&none);
        for file in std::fs::read_dir(folder).unwrap() {
            let path = file.unwrap().path();
            let text = std::fs::read_to_string(&path).unwrap();
            let cluster: Cluster = serde_json::from_str(&text).unwrap();
            let name = crate::spec::validate(&cluster).followed.name;
            let status = cluster.status.clone().unwrap();

            let record = read(&cluster, &name, &nodes);

            let upgrade = record.rollout.as_ref().map(|it| rollout::write(it, &name));
            assert_eq!(upgrade, status.upgrade, "{path:?}");
            let restore = record.restore.as_ref().map(|it| {
                let before = status.restore.clone().unwrap();
                let now = restore::write(it, &name, before.raised_by);
                api::resources::status::RestoreStatus {
                    message: before.message,
                    asked: before.asked,
                    revision: before.revision,
                    ..now
                }
            });
            assert_eq!(restore, status.restore, "{path:?}");
            let failed_template = record.failed_template.as_ref().map(|it| (&it.template, &it.why));
            let before = status.failed_pods.as_ref().map(|it| (&it.policy, &it.message));
            assert_eq!(failed_template, before, "{path:?}");
            assert_eq!(
                record.last_good_template.is_some(),
                status.proven_pods.is_some(),
                "{path:?}"
            );
            assert_eq!(record.members.len(), status.member_statuses.len(), "{path:?}");
            assert_eq!(record.served, status.served, "{path:?}");
            assert_eq!(i64::from(record.next_number), i64::from(status.next_member), "{path:?}");
            let version = record.version.as_ref().map(ToString::to_string);
            assert_eq!(version, status.current_version, "{path:?}");
            rollouts += usize::from(upgrade.is_some());
            restores += usize::from(restore.is_some());
            failed += usize::from(failed_template.is_some());
        }
        assert!(rollouts >= 5 && restores >= 2 && failed >= 2, "some are missing");
    }
}
