//! Reads what the planner needs in order to replace unhealthy members and to spread healthy ones.

use api::names::annotations::DELETE_VOLUME;
use kube::ResourceExt;
use kube::runtime::reflector::Store;
use planner::Healing;

use crate::clock::now;
use crate::controllers::context::Context;
use crate::controllers::questions::volume_answer;
use crate::error::Error;
use crate::observe::crowds::Layout;
use crate::observe::history::History;
use crate::observe::in_the_way;
use crate::observe::shared_nodes::Moves;
use crate::observe::state::ClusterState;
use crate::record::replacements;
use crate::resources::placement::spreads_over_zones;
use crate::spec::ValidatedCluster;

/// Adds the outages and the move to `current`, and members that stay together or keep failing to the problems of `cluster`.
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
    let reading = history.outages.read(current, &nodes, &replicated, now());
    current.healing = Healing {
        in_the_way: in_the_way::find(current, &nodes, &mut history.first_needed, now()),
        without_node: in_the_way::without_node(
            current,
            &nodes,
            reading.healing.outages.keys().copied(),
        ),
        volume_given_up: volume_given_up(current),
        moves_by_replacement: spread.is_replacement,
        ..reading.healing
    };
    (current.downtimes, current.drained) = (reading.downtimes, reading.drained);
    current.replication = replicated.snapshot_bytes;
    current.observed.sharing = spread.sharing;
    current.move_limits = spread.limits;
    cluster.problems.extend(spread.problem);
    cluster.problems.extend(replacements::problem(&current.cluster, now()));
    Ok(())
}

fn volume_given_up(current: &ClusterState) -> Option<u32> {
    let answer = current.cluster.annotations().get(DELETE_VOLUME)?;
    let (member, _) = answer.split_once('/')?;
    current.name.number(member).filter(|_| *answer == volume_answer(&current.cluster, member))
}
