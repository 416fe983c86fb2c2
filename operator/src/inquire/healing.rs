//! Reads what the planner needs in order to replace unhealthy members and to spread healthy ones.

use api::names::annotations::DELETE_VOLUME;
use api::resources::status::Problem;
use kube::ResourceExt;
use kube::runtime::reflector::Store;
use planner::Healing;

use crate::apply::sidecar::BackupContext;
use crate::clock::now;
use crate::error::Error;
use crate::observe::answers::Repairs;
use crate::observe::history::History;
use crate::observe::members::in_the_way;
use crate::observe::placement::crowds::Layout;
use crate::observe::placement::move_turns::MoveTurns;
use crate::observe::placement::shared_nodes::Moves;
use crate::observe::pods::foreign_data;
use crate::observe::state::ClusterState;
use crate::resources::placement::spreads_over_zones;
use crate::spec::question::volume_answer;

pub async fn find(
    current: &ClusterState,
    ctx: &BackupContext<'_>,
    turns: &MoveTurns,
    history: &mut History,
) -> Result<(Repairs, Option<Problem>), Error> {
    let cluster = ctx.cluster;
    let nodes = ctx.caches.nodes.as_ref().map_or_default(Store::state);
    let layout = Layout::of(current, &nodes, spreads_over_zones(cluster));
    let crowded = layout.crowds().into_iter().flat_map(|crowd| crowd.members);
    let crowded = if nodes.is_empty() { Vec::new() } else { crowded.collect() };
    let pinned = history.volume_nodes.of(ctx.client, current, crowded).await?;
    let moves = Moves { current, layout: &layout, pinned: &pinned, now: now() };
    let spread = moves.choose(|demand| turns.ask(&cluster.uid, demand, now()));

    let replicated = history.replication.observe(current, now()).await;
    let reading = history.outages.read(current, &nodes, &replicated, spread.sharing.moves, now());
    let healing = Healing {
        in_the_way: in_the_way::find(current, &nodes, &mut history.first_needed, now()),
        without_node: in_the_way::without_node(
            current,
            &nodes,
            reading.healing.outages.keys().copied(),
        ),
        volume_given_up: volume_given_up(current),
        foreign_data: foreign_data::numbers(&current.pods),
        moves_by_replacement: spread.is_replacement,
        ..reading.healing
    };
    let repairs = Repairs {
        healing,
        downtimes: reading.downtimes,
        drained: reading.drained,
        replication: replicated.snapshot_bytes,
        sharing: spread.sharing,
        move_limits: spread.limits,
    };
    Ok((repairs, spread.problem))
}

fn volume_given_up(current: &ClusterState) -> Option<u32> {
    let answer = current.cluster.annotations().get(DELETE_VOLUME)?;
    let (member, _) = answer.split_once('/')?;
    current.name.number(member).filter(|_| *answer == volume_answer(&current.cluster, member))
}
