//! Tests `serve --standalone` as its user sees it: a status, a disaster, and the printed restore.
//!
//! Unlike the rest of `cli`, these rules have no model of the archive, so they cannot excuse a result by what the store
//! happens to hold. Time is real, because the status has two minutes to notice a fault.
//!
//! The central rule is: **once the status has been green for two minutes, destroy etcd and the process, follow the
//! printed restore, and get back every write outside the window.** Only one store and the key file are left. The tester
//! adds no step of its own, and does not look into the store for an excuse.
//!
//! A seed has routine work, up to two faults, and the disaster.
//!
//! | Operations | |
//! |---|---|
//! | routine | writes, compactions, restarts of the leader or the service, `once`, restores, `put-back`, readers that are held while the service merges its pieces, and new content in attached files |
//! | faults | changes to the key file, root's password, the key for encryption at rest, and a store's address or objects; lost or reverted disks, also together with the first store; an emptied etcd that gets the same first writes; a second etcd under the same name; keys in the v2 store |
//! | incidents | the first store refuses writes across a restart or while users and attached files change, the copy's folder is missing across a restart, or etcd pauses twelve times. The pauses may cause four backups. All end without the user |
//! | decisions | a fresh start with `--accept-uid`, or encrypted Secrets with `--keys-kept-elsewhere`. The service keeps its flags during later faults |
//! | the disaster | SIGKILL, SIGTERM, SIGHUP, or a writer that is killed in a backup. Sometimes only a `member/snap/db` is left. One key always has a lease |
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Protected` | After a green status, the restore succeeds without any safety flag. etcd has the data at the reported revision, accepts root's present password and takes a write. The attached files come back, with the key of the Secrets. No warning excuses anything |
//! | `Exact` | Whatever the status says, no command returns another etcd's data or another moment, whatever it prints, until the user passes the flags from a refusal. A restore continues above every stored revision |
//! | `Advised` | A refusal that `--strict=false --allow-inexact` would end names flags. With them, the command succeeds or refuses for another doubt |
//! | `Undisturbed`, `Whole` | `copy`, `verify`, `fetch` and `run` succeed although the service merges the pieces that they have listed. The copy and the restores have every change that was stored before they began |
//! | `Quiet` | Without a fault, the status has no problem, except about an outage of etcd in the last minute. Each backup has a cause: a start, a request, a restore, a changed file, a fault, or an outage with no logged change to tell it from a restore. After a fault, one more is allowed every five minutes. Until a fault or a restore, a time needs no other flag than `--allow-inexact` |
//! | `Lasting` | While the store refuses writes, the copy is missing, or etcd has only its first writes again, a restarted service is never green with nothing `pending`. It reports the problem within two minutes, and no shorter lag of the copy than it had at the restart |
//! | `Available` | Without a fault, the service becomes ready, `once` succeeds, and the log gives each revision that no restore has undone and only one etcd has had, without a refusal |
//! | `Explained`, `Recovers` | Before a decision, the status names the flag within two minutes. With that flag it turns green as quickly, and the run counts as one without a fault. The same holds once an incident has ended, and after the manual's repair for a test restore that was backed up, when `fetch` must not refuse either |
//!
//! After users and files have changed during an outage of the store, `Protected` has no window: the first status that is
//! green with nothing `pending` promises the files, and with a change log the users. `Recovers` allows seven minutes for
//! that status if the service has not restarted.
//!
//! An entry in `pending` is no alarm, so it neither breaks `Quiet` nor withdraws the promise of `Protected`.
//!
//! In a quarter of the seeds, `slow.c` makes the service wait about a second for each request to a store. This is no
//! fault, so it excuses no alarm and no backup.
//!
//! The window is 25 seconds with a change log, 75 seconds for the copy, and six minutes for attached files. Without a
//! log, it begins at the newest backup in the status. After SIGTERM or SIGHUP, a first store with a log has everything.
//! Nothing is old enough to be pruned, so only the command-line mode has that race. Stores are folders, so only the
//! runs on Kubernetes change a store's credentials.

mod cluster;
mod decisions;
mod disaster;
mod faults;
pub mod generate;
mod host;
mod incidents;
mod lost_copy;
pub mod plan;
mod races;
mod reads;
mod repairs;
mod routine;
mod unsaved;
mod watch;
mod world;

use std::{fs, path::Path, process::Command, time::Duration};

use anyhow::{Context, Result};

use self::{
    plan::{Operation, Plan},
    world::World,
};
use super::{OUTCOME, PLAN, program::tool, store::mount_memory};
use crate::rules::Outcome;

/// The pause after each operation.
const PACE: Duration = Duration::from_secs(4);

/// Carries out the plan in `folder`. The service runs the `earlier` binaries until its first restart.
pub fn run_inside(binaries: &Path, earlier: Option<&Path>, folder: &Path) -> Result<()> {
    let plan = Plan::read(&folder.join(PLAN))?;
    let work = folder.join("work");
    mount_memory(&work, "4g")?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let outcome = runtime.block_on(async {
        let mut world = World::new(plan.config, binaries, &work).await?;
        world.write(3).await?;
        world.start(earlier.unwrap_or(binaries)).await?;
        world.host.check_delays()?;
        let ran = run_all(&mut world, &plan.operations).await?;
        anyhow::Ok(Outcome { ran, violations: world.violations })
    });
    // The file system ends with this process.
    tool(Command::new("cp").arg("-a").arg(work.join(host::FOLDER)).arg(folder))?;
    Ok(fs::write(folder.join(OUTCOME), serde_json::to_vec_pretty(&outcome?)?)?)
}

async fn run_all(world: &mut World, operations: &[Operation]) -> Result<Vec<String>> {
    let mut ran = Vec::new();
    for (step, &operation) in operations.iter().enumerate() {
        println!("\n=== {step} after {:.0?}: {operation:?}", world.began.elapsed());
        world.step = step;
        let what = || format!("operation {step}, {operation:?}");
        if !perform(world, operation).await.with_context(what)? {
            println!("skipped");
            continue;
        }
        ran.push(operation.name());
        if matches!(operation, Operation::Disaster { .. }) {
            break;
        }
        world.idle(PACE).await.with_context(what)?;
    }
    Ok(ran)
}

/// Returns false if the operation had nothing to work on.
async fn perform(world: &mut World, operation: Operation) -> Result<bool> {
    match operation {
        Operation::Write { count } => world.write(count).await,
        Operation::Idle { seconds } => {
            world.idle(Duration::from_secs(seconds.into())).await.map(|()| true)
        }
        Operation::Compact => world.compact().await,
        Operation::RestartLeader => world.restart_leader().await,
        Operation::Restart { signal } => world.restart(signal).await,
        Operation::BackUp => world.back_up().await,
        Operation::Restore { back, same_id } => world.restore(back, same_id).await,
        Operation::FetchRevision { back } => world.fetch_revision(back).await,
        Operation::FetchTime { back } => world.fetch_time(back).await,
        Operation::PutBack { back } => world.put_back(back).await,
        Operation::Race => world.race().await,
        Operation::RenewFile => world.renew_file(),
        Operation::RotateAtRest { is_attached } => world.rotate_at_rest(is_attached).await,
        Operation::ChangeKeyFile { change } => world.change_key_file(change),
        Operation::ChangePassword => world.change_password().await,
        Operation::Damage { store, part, back, harm } => {
            world.damage(store, part, back, harm).await
        }
        Operation::Empty { store } => world.empty(store),
        Operation::Readdress { to } => world.readdress(to).await,
        Operation::LoseDisks { all } => world.lose_disks(all).await,
        Operation::ReplayFirstWrites => world.replay_first_writes().await,
        Operation::LoseCopy { signal } => world.lose_copy(signal).await,
        Operation::RefuseWrites { signal } => world.refuse_writes(signal).await,
        Operation::ChangeDuringOutage { seconds, restart } => {
            world.change_during_outage(seconds, restart).await
        }
        Operation::PauseEtcd { milliseconds } => world.pause_etcd(milliseconds).await,
        Operation::RevertDisks => world.revert_disks().await,
        Operation::RevertMachine => world.revert_machine().await,
        Operation::Rehearse => world.rehearse().await,
        Operation::BackUpTestRestore => world.back_up_test_restore().await,
        Operation::WriteV2 => world.write_v2().await,
        Operation::StartAfresh { by_once } => world.start_afresh(by_once).await,
        Operation::KeepKeysElsewhere => world.keep_keys_elsewhere().await,
        Operation::Disaster { is_busy, ending, left, tool } => {
            world.disaster(is_busy, ending, left, tool).await.map(|()| true)
        }
    }
}
