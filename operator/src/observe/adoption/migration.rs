//! The questions of a Cluster that takes over a running etcd. Pure.

use api::names::annotations::{CLIENTS_MOVED, COPY_WITHOUT_FREEZE, FREEZE_SOURCE};
use api::names::objects;
use api::names::reason::Reason;
use api::resources::Cluster;
use api::resources::status::{Problem, Question};
use planner::OldMembers;

use crate::observe::state::ClusterState;
use crate::spec::Effective;
use crate::spec::migration::is_freeze_undecided;
use crate::spec::question::{blocking, choice, question};

/// Asks whether to freeze the source of a copy. Nothing is created until the answer.
pub fn freeze(current: &ClusterState, cluster: &Effective) -> Option<Problem> {
    if !is_freeze_undecided(&current.cluster) || current.observed.has_served() {
        return None;
    }
    let answer = |key, effect: &str, gives_up: &str| {
        choice(key, cluster.uid.clone(), effect.into(), gives_up.into())
    };
    let choices = vec![
        answer(
            FREEZE_SOURCE,
            "the running etcd is frozen and then copied, so the copy has every write",
            "writes to the running etcd, which stays frozen afterwards",
        ),
        answer(
            COPY_WITHOUT_FREEZE,
            "the running etcd is copied and keeps accepting writes, as for a rehearsal",
            "every write after the snapshot, which this cluster will lack",
        ),
    ];
    let problem = "spec.adopt.freeze is not set, and a copy lacks later writes unless the running etcd is frozen";
    Some(blocking(&current.cluster, Reason::FreezeUndecided, problem.into(), choices))
}

/// Asks whether the clients have moved, once all new members vote.
pub fn removal(current: &ClusterState, cluster: &Effective) -> Option<Question> {
    let (members, old) = (&current.members()?.members, &current.observed.record.old_members);
    let new = members.iter().filter(|it| it.number.is_some() && !it.learner);
    let waits = cluster.desired.adopts == Some(OldMembers::Stay)
        && !old.is_empty()
        && new.count() >= cluster.desired.size;
    waits.then(|| {
        let service = objects::client_service(&cluster.name.name);
        let problem =
            format!("the old members stay until all clients have moved to Service {service}");
        let gives_up = "the way back to the old etcd, and any client that still connects to it";
        let moved = choice(
            CLIENTS_MOVED,
            cluster.uid.clone(),
            "the old members are removed".into(),
            gives_up.into(),
        );
        question(problem, vec![moved])
    })
}

/// Blocks a Cluster whose copy has failed. Another try would stop the writes of the running etcd again.
pub fn timed_out(cluster: &Cluster) -> Option<Problem> {
    let adoption = cluster.status.as_ref()?.adoption.as_ref().filter(|it| it.timed_out)?;
    let source = match adoption.frozen {
        Some(_) => {
            "the operator cannot end the freeze: run `etcdctl alarm disarm` against the running etcd, then"
        }
        None => "the running etcd accepts writes again:",
    };
    let message = format!(
        "the copy was not serving within spec.adopt.freezeTimeout, and {source} delete this Cluster, and create it \
         without freeze to see what it is waiting for"
    );
    Some(Problem::new(Reason::FreezeTimedOut, message).blocking(true))
}
