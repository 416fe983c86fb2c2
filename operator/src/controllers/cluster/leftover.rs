//! The finalizer of an adoption that is over.
//!
//! An adoption ends with two writes: the status, then the finalizer. The operator may stop between them.

use api::names::finalizers::ADOPTION;

use crate::controllers::context::Context;
use crate::error::Error;
use crate::k8s::finalizer;
use crate::observe::state::ClusterState;

/// Removes the finalizer if it is left over. Returns whether the Cluster was changed.
pub async fn remove(current: &ClusterState, ctx: &Context) -> Result<bool, Error> {
    let cluster = current.cluster.as_ref();
    if cluster.spec.paused || !finalizer::is_on(cluster, ADOPTION) || !is_over(current) {
        return Ok(false);
    }
    finalizer::remove(&ctx.client, cluster, ADOPTION).await.map(|_| true)
}

fn is_over(current: &ClusterState) -> bool {
    let Some(status) = &current.cluster.status else { return false };
    if let Some(adoption) = &status.adoption {
        return adoption.timed_out && adoption.frozen.is_none();
    }
    // An earlier release may have dropped an unfinished adoption from the status, so etcd has to confirm its end.
    let listed = current.members().map(|list| &list.members);
    status.served && listed.is_some_and(|all| all.iter().all(|member| member.number.is_some()))
}

#[cfg(test)]
mod tests {
    use planner::{Member, Members, Membership};
    use serde_json::json;

    use super::*;
    use crate::observe::state::fixture::state;

    #[test]
    fn the_finalizer_stays_while_an_old_member_may_be_left() {
        let with = |numbers: &[Option<u32>]| {
            let mut current =
                state(&json!({"size": 1}), &json!({"served": true, "clusterId": "7"}));
            let member =
                |(id, &number)| Member { id, number, started: true, learner: false, healthy: true };
            let members = (1..).zip(numbers).map(member).collect();
            let list = Members { cluster_id: 7, leader: Some(1), learner_limit: 1, members };
            current.observed.membership = Membership::Known(list);
            current
        };
        assert!(is_over(&with(&[Some(0)])));
        assert!(!is_over(&with(&[Some(0), None])));
        assert!(
            !is_over(&state(&json!({"size": 1}), &json!({"served": true}))),
            "etcd has not answered"
        );
    }
}
