//! `put-back`: resets the keys of a running etcd to their values at a moment.

use anyhow::{bail, ensure};
use api::sidecar::SidecarConfig;
use etcd::MemberClient;

use super::{
    once::interrupted,
    state::{State, text},
};
use crate::cli::args::{EtcdArgs, ScopeArgs, StoreArgs};
use crate::cli::config::own_cluster;
use crate::cli::output;
use crate::members::Members;
use crate::members::choice::{self, Purpose};
use crate::members::source::ReachableMember;

mod difference;
mod writing;

use difference::Difference;
use writing::Done;

#[derive(Debug, clap::Args)]
pub(crate) struct PutBackArgs {
    /// A revision of etcd, a time such as 2026-11-24T03:00:00Z, or `latest`
    #[arg(long, value_name = "REVISION|TIME")]
    pub at: archive::timeline::Moment,

    /// Only keys that begin with this; '' means all
    #[arg(long, value_name = "TEXT")]
    pub prefix: String,

    /// Write the changes. Without --yes, only print them
    #[arg(long)]
    pub yes: bool,

    #[command(flatten)]
    pub etcd: EtcdArgs,
    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: PutBackArgs) -> anyhow::Result<()> {
    let PutBackArgs { at, prefix, yes, etcd, store, mut scope } = args;
    if let Some(SidecarConfig { cluster, .. }) =
        own_cluster(&etcd)?.filter(|_| scope.cluster.is_none())
    {
        // The store may also hold backups of other clusters, whose keys do not belong into this one.
        scope.cluster = Some(cluster.name);
        scope.namespace.get_or_insert(cluster.namespace);
    }
    let members = Members::try_from(etcd)?;
    // Connect before the download, so that a wrong address fails at once.
    find(&members).await?;
    let state = State::fetch(&store, &scope, at).await?;
    let done = tokio::select! {
        done = put_back(&members, &state, &prefix, yes, store.json) => done?,
        () = interrupted() => bail!("interrupted; what was put back until now stays so, and another run does the rest"),
    };
    ensure!(
        done.changed.is_empty(),
        "{} keys were changed since they were compared, and left as they are; run it again to see what they are now",
        done.changed.len()
    );
    Ok(())
}

/// Prints the differences, and writes them only if `is_meant` is set.
async fn put_back(
    members: &Members,
    state: &State,
    prefix: &str,
    is_meant: bool,
    is_json: bool,
) -> anyhow::Result<Done> {
    // Log in again, because etcd expires an unused auth token after a few minutes.
    let client = choose(&find(members).await?, state)?;
    let (differences, revision) =
        (difference::find(state, &client, prefix).await?, state.found.revision);
    if !is_json {
        preview(&differences, revision, is_meant)?;
    }
    let mut done = Done::default();
    if is_meant {
        done = writing::write(state, &client, &differences).await?;
    }
    if is_json {
        print_json(&differences, &done, revision)?;
    } else if is_meant && !differences.is_empty() {
        print_done(&done)?;
    }
    Ok(done)
}

async fn find(members: &Members) -> anyhow::Result<Vec<ReachableMember>> {
    Ok(members.find(None, etcd::Window::default()).await?)
}

/// A healthy voter.
fn choose(members: &[ReachableMember], state: &State) -> anyhow::Result<MemberClient> {
    let chosen = choice::choose(members, Purpose::Regular, None)?;
    let (there, then) = (chosen.status.cluster_id, state.etcd_cluster);
    if there.0 != then.0 {
        let then = String::from(then);
        tracing::warn!(
            "{} is etcd cluster {there}, and the backup is of {then}: it was restored since, or is another one",
            chosen.url
        );
    }
    Ok(chosen.client.clone())
}

fn preview(differences: &[Difference], revision: u64, is_done: bool) -> anyhow::Result<()> {
    if differences.is_empty() {
        return output::line(format!("all keys are as they were at revision {revision}"));
    }
    let row = |it: &Difference| [it.word().to_owned(), text(&it.key)];
    output::table(["CHANGE", "KEY"], &differences.iter().map(row).collect::<Vec<_>>())?;
    let leased = differences.iter().filter(|it| it.had_lease()).count();
    if leased > 0 {
        output::line(format!("{leased} of these keys had a lease and come back without one"))?;
    }
    if !is_done {
        output::line(format!(
            "with --yes these {} keys become what they were at revision {revision}",
            differences.len()
        ))?;
    }
    Ok(())
}

fn print_done(done: &Done) -> anyhow::Result<()> {
    for key in &done.changed {
        output::line(format!("left as it is, for it was changed meanwhile: {}", text(key)))?;
    }
    output::line(format!("{} keys were written and {} deleted", done.written, done.deleted))
}

fn print_json(differences: &[Difference], done: &Done, revision: u64) -> anyhow::Result<()> {
    let change = |it: &Difference| serde_json::json!({"change": it.word(), "key": text(&it.key), "hadLease": it.had_lease()});
    let all: Vec<_> = differences.iter().map(change).collect();
    let left: Vec<_> = done.changed.iter().map(|key| text(key)).collect();
    output::json(&serde_json::json!({
        "revision": revision, "changes": all, "written": done.written, "deleted": done.deleted,
        "changedMeanwhile": left
    }))
}
