//! Carries out a plan with the command-line programs, one real etcd, and folders as stores.
//!
//! Each run is a process in its own user and mount namespaces. There any user can mount the file systems that make a
//! store full or read-only, and they disappear with the process.
//!
//! # Rules
//!
//! The tester passes no safety flag. A quarter of the requests have a `Style` instead: the flags that 0.1.2 asked for,
//! `--strict=false` or `--skip-leased=false`. If a command refuses, the tester takes flags from the message and repeats
//! it with them, and with `--allow-other-cluster` only if etcd was replaced.
//!
//! **Exit code 0 with other data than the ledger's is a failure, whatever was printed.** The user has *accepted* such a
//! result only if the command has the flag for it, and still warns of it: `--allow-inexact` for an inexact one, and
//! `--strict=false` for a doubt. The tester reads `warningCodes` from `--json`. For a command or a warning without codes,
//! it looks for the phrases in `warnings.rs`.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Exact` | Returned data equals the ledger at the reported revision. That is the requested moment, unless the user has accepted another. After `run` or `fetch`, etcd's revision exceeds every stored one, and after `run` those of earlier runs from the same writable store or its source, unless the user has passed a number or `--keep-revisions` |
//! | `LaterData` | `latest` is the latest state of which the store has any sign, unless the user has accepted an earlier one. With `--uid` or `--backup`, it is the latest state within that limit, and the command warns of later ones |
//! | `Advised` | A refusal that `--strict=false --allow-inexact` would end names flags. With them, the command succeeds or refuses for another doubt, and gives the data that it reports |
//! | `Quiet` | A history without faults causes no refusal, also after a restore and from a file. A lock that has changed hands and a moment that is not stored are causes. The tester waits until a follower has compared a restored etcd with the earlier one |
//! | `Undisturbed` | `copy`, `verify`, `fetch` and `run` succeed although the follower merges or prunes what they have listed; see `races.rs` |
//! | `Advertised` | What `list` shows can be read, unless damage has not been verified yet |
//! | `Available` | A command refuses only for a cause in the manual. An unreadable object stops nothing else, reading needs no write access, and deleting needs no space |
//! | `Retained` | Retention keeps the newest state, kept backups and the change log within `--keep`, whichever keys it has |
//! | `Protected` | After a backup of an etcd that was emptied and seeded again, or of a restore of that etcd, `fetch` refuses |
//! | `Unchanged` | A refused command changes no data, and only retention removes any |
//! | `Whole` | After exit code 0, a backup is complete, a copy has every change that was stored before it began, and `verify` has found no damage and missed none. A restore keeps a member's `CORRUPT` alarm, or warns of it |
//! | `Access` | Users come from the backup, encrypted files contain no value, and encryption does not end silently |
//! | `SameSelection` | With the same flags and variables, `fetch` and `run` both refuse or choose the same revision |
//! | `EqualMembers` | Members that are restored separately are equal, refused, or cannot join each other, although the store grows in between. The printed command gives an equal member |
//! | `Clients` | A client from before a restore gets answers afterwards, except where the manual asks for a restart |
//! | `OwnersFirst` | `put-back` gives no Kubernetes object an earlier revision than its owners, its Namespace or its CRD, even if it is killed and repeated |
//! | `Watched` | `put-back` changes no two Kubernetes objects of one type in one revision, except within a family |
//! | `Listed` | After `put-back`, a real API server lists every object |
//! | `Leaders` | No lock or leader moves unless the user has asked for that, or the store cannot show it; see `leases.rs` |
//! | `ClusterId`, `Readable`, `Undone` | A warning and two doubts appear where they are due, and not where they are needless. The doubts stop `put-back` until a flag accepts them |
//! | `Vanished` | `once` warns if and only if its backup has under half the keys of the one before, and at least 100 fewer. For 14 days, `prune` deletes neither the newest such earlier backup nor the one with the most keys |
//! | `Direct` | Every command has a proxy in its variables, and reaches etcd and the sidecar without it |
//! | `Explained` | A command that fails has a documented exit code and a message. If a restored etcd has an alarm, the restore has said how to disarm it. A `run` that finds its directory restored warns that it did nothing |
//!
//! `plan.rs` lists the operations and the features of a configuration. After each operation that changes a store, the
//! tester also reads `latest`.
//!
//! # Mishaps
//!
//! | Mishap | Rule | What must hold |
//! |---|---|---|
//! | `keys` gets a folder inside the store | `Explained` | It names the store's folder |
//! | `keys` gets a key file with CR line ends | `Available` | It prints the same keys |
//! | a store is read-only | `Explained` | No command blames the credentials |
//! | a drill is killed | `Access` | After the next drill, `TMPDIR` is empty |
//!
//! # Attachments and raised revisions
//!
//! In half of the encrypted configurations, writers attach one required and one optional file. The tester changes and
//! deletes these files, and damages `files.age`.
//!
//! | Command | What must hold |
//! |---|---|
//! | `fetch --files-to` | It writes the files that `once` has attached, or for another writer's backup a set that has existed, with mode 0600. It overwrites nothing, and writes nothing if it fails |
//! | `fetch` | After a plain `etcdutl snapshot restore`, etcd has the selected data at the reported revision, and earlier ones are compacted. A number in `--bump-revision` is added exactly, and `--keep-revisions` adds nothing |
//!
//! # Kubernetes objects and snapshot files
//!
//! The tester writes Kubernetes objects itself, in protobuf and JSON, and encrypts most Secrets with `aescbc`, `aesgcm`
//! or `secretbox`. It deletes a Namespace, a CRD or an owner together with the dependents, as the garbage collector
//! would.
//!
//! | Command | What `Exact` requires |
//! |---|---|
//! | `put-back`, also with `--settle=false` and `--deleted` | It writes the stored bytes of the selected objects that are missing, and nothing else. `--deleted` uses the revision before a deletion began |
//! | `get` with `--encryption-config` | It prints the Secret's UID, revision and data, and fails without the right key |
//! | `usage` | The totals and each group have the ledger's number of keys, and bytes that fit them. The figures add up, and the size of a file's database is the one that etcd sent |
//! | `verify`, `keys`, `usage`, `fetch` and `run` on a file | Every packaging gives the snapshot's state. For a lost meta page, `Whole` also requires a refusal, or from `usage` a warning |
//!
//! # A mistake among other writes
//!
//! `Exact` requires that `history --summary` counts every deletion, and that `put-back --revert` gives each key that the
//! revisions changed its earlier value. It must name the keys that it skips, and change no others.
//!
//! # Other warnings
//!
//! | Rule | Warning | It is required | It is forbidden |
//! |---|---|---|---|
//! | `ClusterId` | `SameClusterId` from `run` | the restored etcd has the ID of the backup's etcd | its ID or its token is new |
//! | `Readable` | `UnreadableObject` from `put-back` | it has no right key, and writes a Secret whose provider no present Secret has, although one is newer | it has no wrong key, and either etcd has no Secret or each written one is stored like a present one |
//! | `Undone` | `PartlyUndone` from `put-back` | `--deleted` leaves out an owner that was deleted directly before its Namespace or CRD, within 30 seconds | it has `--at`, or no object without a known owner had been deleted from the named one |
//!
//! # Clocks and stores
//!
//! The binaries are linked statically, so libfaketime has no effect on them. They run under `clock.c`, which shifts
//! their wall clock and the times of the files that they store. Each store is a small tmpfs in the run's own mount
//! namespace, which the tester fills up or mounts read-only.
//!
//! # Limits
//!
//! Without `--service` or `--kubernetes`:
//!
//! - etcd has one member, except in the test of separate restores. Stores are folders, so none is behind the proxy.
//! - Passwords are on or off for a whole run, and `serve` uses TLS to etcd only with `--standalone`.
//! - The monotonic clock is real, so what a program does every ten minutes does not happen. A running log need not
//!   notice damage, for example.
//! - No controller runs, so `put-back` never finds an object that did not last, and is told not to wait.
//! - `diff`, `show`, `undelete`, `ui` and the status of the operator's sidecar are not checked.
//! - The API server has every key for encryption at rest. Each type has one version, and there are no Services.
//! - A held command meets one round of merging or pruning, at one place in its reading.
//! - `UnreadableObject` is not checked in a preview or after a kill.

mod advice;
mod api_server;
mod at_rest;
mod attached_files;
mod attachments;
mod backups;
mod certificates;
mod clock;
mod cluster_ids;
mod contents;
mod doubtful_writes;
mod etcd;
mod faults;
mod folders;
mod follower;
mod gate;
mod http;
mod key_drops;
mod keyring;
mod leases;
mod listing;
mod marker;
mod members;
mod mirror;
mod mishaps;
mod objects;
mod plain_restores;
mod probes;
mod program;
mod races;
mod reads;
mod refusals;
mod restores;
mod retention;
mod revert;
mod secrets;
mod seeding;
mod selection;
pub mod service;
mod snapshot_files;
mod spelling;
mod standalone;
mod store;
mod undo;
mod upkeep;
mod usage;
mod warnings;
mod watchers;
mod world;
mod writes;

use std::{
    ffi::OsString,
    fs::{self, File},
    path::Path,
    process::Command,
};

use anyhow::{Context, Result, ensure};

use self::world::World;
pub use self::{folders::remove, store::files_by_age};
use crate::{
    plan::{Item, Operation, Plan},
    rules::Outcome,
};

pub const PLAN: &str = "plan.json";
const OUTCOME: &str = "outcome.json";

/// Runs a plan, and leaves what it did in `folder`. An error means that the run could not finish.
///
/// `flags` are for the tester's call of itself.
pub fn run<F: Item + Ord, O: Item>(
    plan: &Plan<F, O>,
    flags: &[OsString],
    folder: &Path,
) -> Result<Outcome> {
    remove(folder)?;
    fs::create_dir_all(folder)?;
    fs::write(folder.join(PLAN), plan.to_json()?)?;
    let output = Command::new("unshare")
        .args(["--user", "--map-root-user", "--mount"])
        .arg(std::env::current_exe()?)
        .args(flags)
        .args(["--inside", "--out"])
        .arg(folder)
        // etcd needs about a third less CPU time with this.
        .env("GOMAXPROCS", "1")
        .stdout(File::create(folder.join("log.txt"))?)
        .output()
        .context("running unshare")?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "the run could not finish: {}", errors.trim());
    Ok(serde_json::from_slice(&fs::read(folder.join(OUTCOME))?)?)
}

/// The other half of [`run`], inside the namespaces.
pub fn run_inside(binaries: &Path, folder: &Path) -> Result<()> {
    let plan = Plan::read(&folder.join(PLAN))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut world = World::new(plan.config, binaries, &folder.join("work")).await?;
        let ran = run_all(&mut world, &plan.operations).await;
        if ran.is_err() || !world.violations.is_empty() {
            world.save(folder)?;
        }
        let outcome = Outcome { ran: ran?, violations: world.violations.clone() };
        Ok(fs::write(folder.join(OUTCOME), serde_json::to_vec_pretty(&outcome)?)?)
    })
}

/// A violation does not end the run, so that one fault does not hide another.
async fn run_all(world: &mut World, operations: &[Operation]) -> Result<Vec<String>> {
    let mut ran = Vec::new();
    for (step, operation) in operations.iter().enumerate() {
        println!("\n=== {step}: {operation:?}");
        world.step = step;
        // The follower would see this as a step of its clock.
        if world.follower.is_none() {
            world.clock.pass(10)?;
        }
        world.step_began = world.clock.now();
        let before = world.before();
        let what = || format!("operation {step}, {operation:?}");
        let mut aspects = world.aspects().await.with_context(what)?;
        if perform(world, operation).await.with_context(what)? {
            ran.push(operation.name());
        }
        if operation.changes_etcd() {
            aspects = world.aspects().await.with_context(what)?;
        }
        world.catch_up().await.with_context(what)?;
        world.check_untouched(aspects).await.with_context(what)?;
        world.check_retention(operation, &before);
        world.glance(&before).await.with_context(what)?;
        world.check_proxy();
    }
    world.ask_api_server().await.context("asking the API server")?;
    Ok(ran)
}

/// Returns false if the operation had nothing to work on.
async fn perform(world: &mut World, operation: &Operation) -> Result<bool> {
    match *operation {
        Operation::Write { count, salt } => world.write(count, salt).await,
        Operation::EndLease { of, has_successor } => world.end_lease(of, has_successor).await,
        Operation::Compact => world.compact().await,
        Operation::AddKeys { count } => world.add_keys(count).await,
        Operation::DeleteKeys => world.delete_keys().await,
        Operation::Seed => world.seed().await,
        Operation::AddUser => world.add_user().await,
        Operation::Upgrade => world.upgrade().await,
        Operation::Replace { same_id } => world.replace(same_id).await,
        Operation::Resume => world.resume().await,
        Operation::RollBack { index, same_id, writes } => {
            world.roll_back(index, same_id, writes).await
        }
        Operation::FetchBumped { request, bump, takes_over, same_id } => {
            world.fetch_bumped(request, bump, takes_over, same_id).await
        }
        Operation::ChangeFile { change } => world.change_file(change),
        Operation::FetchFiles { request, with_data, occupied } => {
            world.fetch_files(request, with_data, occupied).await
        }
        Operation::SaveSnapshot { alarm } => world.save_snapshot(alarm).await,
        Operation::Import => world.import().await,
        Operation::ReadFile { index, form, pipe, by } => {
            world.read_file(index, form, pipe, by).await
        }
        Operation::CreateObjects { families, salt } => world.create_objects(families, salt).await,
        Operation::DeleteObject { victim, index } => world.delete_object(victim, index).await,
        Operation::Undo { how, request, at_rest, kill } => {
            world.undo(how, request, at_rest, kill).await
        }
        Operation::Revert { how, salt, kill } => world.revert(how, salt, kill).await,
        Operation::GetSecret { request, index, at_rest } => {
            world.get_secret(request, index, at_rest).await
        }
        Operation::Usage { request, by } => world.usage(request, by).await,
        Operation::BackUp { keys, reason, alarm, ref kill_at } => {
            world.back_up(keys, reason, alarm, kill_at.as_deref()).await
        }
        Operation::Follow { keys, ref kill_at } => world.follow(keys, kill_at.as_deref()).await,
        Operation::StopFollowing { kill } => world.stop_following(kill).await,
        Operation::SetUid { uid } => {
            world.has_mixed_uids = true;
            world.uid = uid.map(|number| format!("uid-{number}"));
            Ok(true)
        }
        Operation::AddKey => world.keyring.add().map(|()| true),
        Operation::Keep { backup } => world.keep(backup).await,
        Operation::Prune { store, keys, last } => world.prune(store, keys, last).await,
        Operation::Copy { keys, last, expire_log, ref kill_at } => {
            world.copy(keys, last, expire_log, kill_at.as_deref()).await
        }
        Operation::Verify { store, keys, rebuild } => world.verify(store, keys, rebuild).await,
        Operation::Audit { store } => world.audit(store).await,
        Operation::Read { command, request } => world.read(command, request).await,
        Operation::Restore { source, used_directory, then, ref kill_at } => {
            world.restore(source, used_directory, then, kill_at.as_deref()).await
        }
        Operation::RestoreMembers { request, between } => {
            world.restore_members(request, between).await
        }
        Operation::Race { racer, at, stop, prunes } => world.race(racer, at, stop, prunes).await,
        Operation::Wait { seconds } => world.wait(seconds).await,
        Operation::SetClock { seconds } => world.set_clock(seconds).await,
        Operation::Damage { store, part, index, harm } => world.damage(store, part, index, harm),
        Operation::SetStore { store, condition } => world.store_mut(store).set(condition),
        Operation::Empty { store } => world.empty(store).await,
        Operation::CopyPartly { share } => world.copy_partly(share),
        Operation::SwapStores => world.swap_stores().await,
        Operation::Heal => world.heal().await,
    }
}
