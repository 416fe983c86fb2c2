//! Asks the questions that depend on the effective spec: the sidecar, the restore server, an etcd to adopt, and dry runs.
//! It changes nothing in Kubernetes or etcd.

pub mod healing;
pub mod kept_out;
pub mod preflight;
pub mod restore_source;

use crate::apply::sidecar::BackupContext;
use crate::clock::now;
use crate::effective::volumes;
use crate::error::Error;
use crate::inquire::preflight::PreflightCheck;
use crate::k8s::watches::ReadFrom;
use crate::observe::adoption::{self, migration, replaced_stateful_set};
use crate::observe::answers::Answers;
use crate::observe::backups::{needed, start::StartCheck};
use crate::observe::history::History;
use crate::observe::members::refused_pods::NEW_MEMBER;
use crate::observe::placement::move_turns::MoveTurns;
use crate::observe::pods::foreign_data;
use crate::observe::state::ClusterState;
use crate::observe::{earlier_cluster, name_clash};
use crate::record::replacements;
use crate::spec::pitfalls;

pub async fn inquire(
    at: &BackupContext<'_>,
    current: &ClusterState,
    init_image: &str,
    turns: &MoveTurns,
    from: ReadFrom,
    history: &mut History,
) -> Result<Answers, Error> {
    let &BackupContext { client, caches, cluster, .. } = at;
    let (object, watches) = (&current.cluster, &at.memory.watches);
    let shared = Box::pin(history.foreign_services.problem(client, current, from, now())).await?;
    let old_etcd = Box::pin(history.old_etcd.problem(client, current, now())).await;
    let replaced = Box::pin(replaced_stateful_set::problem(client, current, cluster)).await?;
    let waits = replaced.or_else(|| migration::freeze(current, cluster));
    let (repairs, together) = Box::pin(healing::find(current, at, turns, history)).await?;
    let read_back = Box::pin(history.store_reader.read(current, cluster, watches)).await;
    let running = Box::pin(adoption::find(client, current, cluster, caches)).await;
    let (fits, mut start) = (matches!(running, Some(Ok(_))), StartCheck::default());
    let search = restore_source::find(current, at, fits, &mut history.pinned_backup, &mut start);
    let (source, chosen) = Box::pin(search).await;
    let check = PreflightCheck { client, cluster, current, init_image };
    let report = watches.report(&cluster.uid);
    let preflight = Box::pin(check.run(&report, &mut history.no_room, now())).await;
    let in_kubernetes = [
        foreign_data::problem(&current.name, &current.pods),
        volumes::problems(cluster, current, &history.refused_sizes),
        migration::timed_out(object),
        name_clash::problem(caches, object),
        earlier_cluster::problem(caches, object),
    ];
    let problems = (cluster.problems.iter().cloned())
        .chain(in_kubernetes.into_iter().flatten())
        .chain(pitfalls::find(object))
        .chain([old_etcd, shared, waits].into_iter().flatten())
        .chain(needed::problems(current, &cluster.held_encryption))
        .chain(together)
        .chain(replacements::problem(object, now()))
        .chain(start.problem.take());
    Ok(Answers {
        repairs,
        kept_out_since: kept_out::since(current, history.refused_pods.lasting(NEW_MEMBER, now())),
        read_back,
        running,
        source,
        chosen,
        preflight,
        problems: problems.collect(),
        about_old_members: migration::removal(current, cluster),
        start,
    })
}
