//! Reads what the planner needs in order to replace unhealthy members and to spread healthy ones.

use kube::runtime::reflector::Store;

use crate::clock::now;
use crate::controllers::context::Context;
use crate::error::Error;
use crate::observe::crowds::Layout;
use crate::observe::history::History;
use crate::observe::shared_nodes::Moves;
use crate::observe::state::ClusterState;
use crate::resources::placement::spreads_over_zones;
use crate::spec::ValidatedCluster;

/// Adds the outages and the move to `current`, and a majority that stays together to the problems of `cluster`.
pub async fn observe(
    current: &mut ClusterState,
    cluster: &mut ValidatedCluster,
    ctx: &Context,
    history: &mut History,
) -> Result<(), Error> {
    let nodes = ctx.caches.nodes.as_ref().map_or_default(Store::state);
    let layout = Layout::of(current, &nodes, spreads_over_zones(cluster));
    let crowded = layout.crowds().into_iter().flat_map(|crowd| crowd.members);
    let crowded = if nodes.is_empty() { Vec::new() } else { crowded.collect() };
    let pinned = history.volume_nodes.of(&ctx.client, current, crowded).await?;
    let moves = Moves { current, layout: &layout, pinned: &pinned, now: now() };
    let spread = moves.choose(|demand| ctx.moves.ask(&cluster.uid, demand, now()));

    let replicated = history.replication.observe(current, now()).await;
    current.healing = history.outages.read(current, &replicated.silent, now());
    current.healing.moves_by_replacement = spread.is_replacement;
    current.replication = replicated.snapshot_bytes;
    current.observed.sharing = spread.sharing;
    current.move_limits = spread.limits;
    cluster.problems.extend(spread.problem);
    Ok(())
}
