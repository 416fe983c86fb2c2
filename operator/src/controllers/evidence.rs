//! Collects the evidence that members are lost, also while etcd's answers are outstanding
//! ([`crate::observe::members::short_reads`]).

#[cfg(test)]
mod tests;

use kube::runtime::reflector::ObjectRef;

use crate::apply::node_probes::follow;
use crate::clock::now;
use crate::controllers::context::Context;
use crate::error::Error;
use crate::k8s::watches::{GuardedCluster, ReadFrom};
use crate::observe;
use crate::observe::history::History;
use crate::observe::members::missing_pods::MayRun;
use crate::observe::members::node_probes;
use crate::observe::members::short_reads::{ShortReads, misses_a_majority};
use crate::observe::state::ClusterState;
use crate::spec::Spec;
use crate::spec::pod_template::PodTemplate;

/// Reads the cluster until a read of etcd is not cut short. None if the cluster is gone or being deleted.
pub async fn read(
    key: &ObjectRef<GuardedCluster>,
    ctx: &Context,
    mut from: ReadFrom,
    history: &mut History,
) -> Result<Option<ClusterState>, Error> {
    let (client, caches) = (&ctx.client, &ctx.caches);
    loop {
        let reading = observe::read(client, caches, &ctx.certificates, key, from, history);
        let Some(current) = Box::pin(reading).await? else { return Ok(None) };
        if current.members().is_some() {
            history.short_reads = ShortReads::default();
        }
        if !current.etcd.is_cut_short {
            return Ok(Some(current));
        }
        history.short_reads.count();
        if from == ReadFrom::Fresh {
            let template = PodTemplate::read(&current.cluster);
            let cluster =
                Spec::validate(&current.cluster).for_new_pods(&current.observed, template);
            Box::pin(collect(&current, &cluster, ctx, history)).await?;
            Box::pin(probe_nodes(&cluster, ctx, history)).await;
        }
        from = ReadFrom::Fresh;
    }
}

/// Which members without a pod may still run.
pub async fn collect(
    current: &ClusterState,
    cluster: &Spec,
    ctx: &Context,
    history: &mut History,
) -> Result<MayRun, Error> {
    history.missing_pods.probes.note_answers(&node_probes::pods(&ctx.caches, cluster));
    history.missing_pods.note_deleted(&ctx.caches.pods);
    history.missing_pods.check(current, &ctx.client).await
}

/// Makes the nodes of missed members report. Their pods must have been read from the API server before.
pub async fn probe_nodes(cluster: &Spec, ctx: &Context, history: &mut History) {
    if !cluster.desired.paused {
        let there = node_probes::pods(&ctx.caches, cluster);
        follow(&ctx.client, cluster, &mut history.missing_pods.probes, &there, now()).await;
    }
}

/// Whether a loss is about to show, or a probe is about to be due. No event announces either. Members whose pods were
/// deleted by force keep the quorum for a second or two.
pub fn is_about_to_change(current: &ClusterState, history: &History) -> bool {
    let ClusterState { cluster, name, pods, etcd, .. } = current;
    let is_ending = etcd.is_led() && misses_a_majority(cluster, name, pods);
    !cluster.spec.paused && (is_ending || history.missing_pods.probes.has_more())
}
