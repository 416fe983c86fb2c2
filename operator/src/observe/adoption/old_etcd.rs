//! Another etcd that accepts writes at `spec.adopt.endpoints` after a move.
//!
//! A `StatefulSet` restarts removed or frozen members. Without their data they form a new, empty cluster behind the old
//! Service, with the same IDs as before. What clients write there never reaches this cluster.

use std::collections::BTreeSet;

use api::names::reason::Reason;
use api::resources::spec::{AdoptMode, AdoptPolicy};
use api::resources::status::Problem;
use etcd::{MemberList, MemberStatus};
use jiff::{SignedDuration, Timestamp};
use kube::Client;

use crate::observe::etcd::member_answer::OldMemberAnswer;
use crate::observe::old_cluster::copy_source::{CopyAccess, renewed};
use crate::observe::old_cluster::old_members::{ask_all, without_slash};
use crate::observe::state::ClusterState;
use crate::spec::migration::freezes;

/// The endpoints are usually dead, and asking them can take seconds, so not every reconcile does.
const INTERVAL: SignedDuration = SignedDuration::from_secs(10);

/// What answered at the endpoints when they were last asked.
#[derive(Default)]
pub struct OldEtcd {
    asked: Option<Timestamp>,
    /// The URLs at which another etcd accepts writes.
    serving: Vec<String>,
    copy_access: Option<CopyAccess>,
}

impl OldEtcd {
    /// The problem, if there is one. A copy without a freeze has none: the old etcd is meant to go on.
    pub async fn problem(
        &mut self,
        client: &Client,
        current: &ClusterState,
        now: Timestamp,
    ) -> Option<Problem> {
        let policy = current.cluster.spec.adoption().filter(|_| current.observed.has_served());
        let Some(policy) =
            policy.filter(|it| it.mode == AdoptMode::Join || freezes(&current.cluster))
        else {
            *self = Self::default();
            return None;
        };
        let is_due = self.asked.is_none_or(|at| now.duration_since(at) >= INTERVAL);
        if let Some((own, _)) = current.etcd.list.as_ref().filter(|_| is_due) {
            let answers = Box::pin(self.ask(client, current, &policy)).await;
            let serves = |it: &OldMemberAnswer| {
                it.answer.status.as_ref().is_ok_and(|status| serves_apart(status, own))
            };
            self.serving = answers.into_iter().filter(serves).map(|it| it.url).collect();
            self.asked = Some(now);
        }
        let urls = Some(self.serving.join(", ")).filter(|urls| !urls.is_empty())?;
        let message = format!(
            "another etcd accepts writes at {urls} (spec.adopt.endpoints), and they do not reach this cluster: point \
             its clients to this cluster, save the keys that they wrote there, and stop that etcd"
        );
        Some(Problem::new(Reason::OldEtcdServes, message))
    }

    async fn ask(
        &mut self,
        client: &Client,
        current: &ClusterState,
        policy: &AdoptPolicy,
    ) -> Vec<OldMemberAnswer> {
        let namespace = &current.name.namespace;
        if policy.mode == AdoptMode::Copy {
            // The user may have deleted the Secrets together with the old etcd.
            let Ok(access) = renewed(client, namespace, policy, &mut self.copy_access).await else {
                return Vec::new();
            };
            return access.ask_all().await;
        }
        let Some(access) = &current.certificates.old_members else { return Vec::new() };
        let urls: BTreeSet<String> =
            policy.endpoints.iter().map(|url| without_slash(url)).collect();
        ask_all(&urls, namespace, access).await
    }
}

/// Whether this member accepts writes that are not this cluster's. A member that was removed a moment ago is not listed
/// any more, but still follows a leader that is.
fn serves_apart(status: &MemberStatus, own: &MemberList) -> bool {
    let is_own = |leader| {
        status.cluster_id == own.cluster_id && own.members.iter().any(|member| member.id == leader)
    };
    !status.is_frozen() && status.leader.is_some_and(|leader| !is_own(leader))
}

#[cfg(test)]
mod tests {
    use etcd::{ClusterId, FREEZE, Member, MemberId};

    use super::*;
    use crate::observe::etcd::member_answer::leader_status;

    #[test]
    fn an_etcd_serves_apart_if_its_leader_is_no_member_of_this_cluster() {
        let (name, peer_urls, client_urls) = ("kv-0000".to_owned(), Vec::new(), Vec::new());
        let member = Member { id: MemberId(1), name, peer_urls, client_urls, is_learner: false };
        let own = MemberList {
            cluster_id: ClusterId(7),
            answered_by: MemberId(1),
            members: vec![member],
        };
        let empty = leader_status(2, ClusterId(7));
        assert!(serves_apart(&empty, &own), "it has the cluster ID of before");
        assert!(serves_apart(&leader_status(1, ClusterId(8)), &own));
        assert!(!serves_apart(&leader_status(1, ClusterId(7)), &own));
        for leader in [None, Some(MemberId(1))] {
            assert!(!serves_apart(&MemberStatus { leader, ..empty.clone() }, &own));
        }
        let errors = vec![format!("memberID:{} alarm:CORRUPT", FREEZE.member_id.0)];
        assert!(!serves_apart(&MemberStatus { errors, ..empty }, &own));
    }
}
