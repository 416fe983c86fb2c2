//! Carries out a plan on the local Kubernetes.
//!
//! Each run is a process inside the network of that Kubernetes. It has its own namespace, operator and S3 server, so
//! several can run at once.
//!
//! Every third seed starts from `production.yaml`. A third of those write to a volume instead, with the bucket as a copy.
//! The other seeds draw each option of the spec independently, so some have a manifest that cannot rebuild its cluster.
//!
//! A seed has six operations and faults besides its writes. A third of them are held at a fault point while the next
//! one starts, and some are killed there. `kubernetes/plan.rs` lists them. Every seed then breaks one or two members
//! in turn, and any six consecutive seeds do so in every way. It ends by losing all members, and then the namespace,
//! which it rebuilds from the same manifest. A third of the seeds rehearse that rebuild first.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Protected` | If the status is healthy two minutes after the last fault, losing all members and their volumes brings back everything outside the window. With a copy, the first store may be emptied too. Every seed checks this at least once |
//! | `Exact` | etcd drops writes only on request, or after the loss of all members. A restore gives the requested state, its undo has every write, and a `Backup` keeps its data |
//! | `LaterData` | A recreated cluster serves the data of the last one, or has a condition that says that it does not |
//! | `Quiet` | `BackupHealthy` does not become false during backups, drills, scaling, restarts, upgrades, changes of storage and TLS, hibernations and restores, as long as nothing else has happened |
//! | `Lasting` | If `BackupHealthy` is false because a bucket is missing, hangs or refuses the credentials, it does not become true in the minute after the sidecar or the operator is killed |
//! | `Serving` | No request stops a cluster that serves, whichever faults were there before |
//! | `Available` | In a run without faults, a backup and its restore succeed |
//! | `Recovers` | Once the faults are repaired, all work ends and the status becomes healthy. The tester may request a drill, or revert `spec.backup` |
//!
//! `kubernetes/defaults.rs` has the steps and the rules of `--defaults`. `kubernetes/questions.rs` has the rule for the operator's questions.
//!
//! `modes.rs`, `edits.rs` and `from_git.rs` in `kubernetes/` have the rules for changes of storage and TLS, and for the
//! rebuild from Git. Two fixed plans reach all of those operations:
//!
//! ```sh
//! cargo run --bin random-tester -- --kubernetes --jobs 2 \
//!   --replay tests/random/kubernetes/volumes-and-git.json --replay tests/random/kubernetes/tls-on-and-off.json
//! ```
//!
//! `rebuildable.rs`, `rehearsal.rs` and `protection.rs` have the rules for what comes before that rebuild. The fixed
//! plan `rehearsal.json` has two rehearsals: it chooses its source after the first, and declines the data of the second.
//!
//! `promise.rs` has the rule for the printed rebuild command, and `new_namespace.rs` those for its rehearsal. Any seed may
//! rehearse at any moment. With `--rehearse`, a short one does so in a new namespace and under the same name, and is then
//! rebuilt with that command. The fixed plans `declined-rehearsal.json` and `rehearsal-without-git.json` do the same with
//! and without `ifNoBackup`.
//!
//! `loss_report.rs` has the rule for what a recovery reports as lost, and `forecast.rs` that for what the plugin promises.
//! The fixed plan `copy-becomes-first-store.json` loses all members after the edit in `promotion.rs`.
//!
//! `healing.rs`, `spread.rs` and `client_service.rs` have the rules for broken members, for their nodes, and for `Ready`.
//! The fixed plan `broken-members.json` has each of those faults once. Runs take turns to kill node n3.
//!
//! `tenants.rs` has the rule for declared users, and the fixed plan `tenants.json` each of their changes.
//!
//! `revisions.rs` has the rule for the revision after a restore.
//!
//! `full.rs` has the rule for a full etcd. Only the fixed plan `full-database.json` reaches it.
//!
//! The window is 30 seconds with a change log, and 75 seconds for the copy. Without a log, it begins at the newest
//! backup in the status. A copy that holds backups and then hangs or refuses may lag for 15 minutes, so the first store
//! is kept during that time.
//!
//! - If members or a store are lost while other work is under way, or an Event says that the final backup has failed,
//!   any earlier state passes, and so does a recovery that waits. The tester then starts an empty cluster. A change of
//!   storage or TLS alone is no such excuse if all members are lost, or one of three.
//! - Just before its last check, a seed may change root's password, or delete a database or a piece of the log from the
//!   backup volume.
//! - It may instead revert the volume of a single member, and then lose that member. The status must report the revert
//!   and name a backup of each history. The recovery must wait for the annotation `recover-from`, and give the last
//!   state of the chosen history.
//! - There are no partitions of nodes, full volumes, webhooks, adoptions or takeovers of volumes. Other users and leases are not
//!   compared, and backups are not counted.
//! - A seed kills a program at a random fault point. The soak tries each point in turn.

mod breakage;
mod check;
mod client;
mod client_service;
pub mod defaults;
mod edits;
mod faults;
mod forecast;
mod from_git;
mod full;
pub mod generate;
mod healing;
mod known_modes;
mod loss_report;
mod modes;
mod new_namespace;
mod nodes;
mod objects;
mod plan;
mod promise;
mod promotion;
mod protection;
mod questions;
mod rebuild;
mod rebuildable;
mod rehearsal;
mod requests;
mod revert;
mod revisions;
mod settle;
mod setup;
mod site;
mod spread;
mod steps;
mod tenants;
mod view;
mod world;

use std::{
    fs::{self, File},
    path::Path,
    process::Stdio,
};

use anyhow::{Result, ensure};
use tests::{
    localkube::{
        self, LocalKube,
        images::{Recipe, project_folder},
        workspace,
    },
    progress::Progress,
    scenario::{Sandbox, fault_points::FaultPoints, protected::age},
};

use self::{
    objects::Objects,
    site::{Site, tag},
    world::World,
};
use crate::{
    cli::{PLAN, remove},
    plan::{Item, Plan},
    rules::Outcome,
};

const OUTCOME: &str = "outcome.json";
const PROGRAMS: [&str; 3] = ["etcd-operator", "etcd-restore-init", "etcd-backup-sidecar"];

fn runtime() -> Result<tokio::runtime::Runtime> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?)
}

/// Installs the CRDs and the policy for deletion protection, and gives the nodes an image with these binaries.
pub fn prepare(binaries: Option<&Path>) -> Result<()> {
    runtime()?.block_on(async {
        let kubectl = LocalKube::attach()?.kubectl();
        let crds = workspace().join("deploy/crds").display().to_string();
        kubectl.run(&["apply", "--server-side", "--force-conflicts", "-k", &crds]).await?;
        let policy = workspace().join("deploy/deletion-protection.yaml").display().to_string();
        kubectl.run(&["apply", "--server-side", "--force-conflicts", "-f", &policy]).await?;
        if let Some(folder) = binaries {
            let recipe = Recipe::of_programs(PROGRAMS[0], &tag(binaries), folder, &PROGRAMS);
            recipe.pack(&project_folder(), &Progress::Silent).await?;
            localkube::load(&Progress::Silent).await?;
        }
        Ok(())
    })
}

/// Runs a plan, and leaves what it did in `folder`. An error means that the run could not finish.
pub fn run<F: Item + Ord, O: Item>(
    plan: &Plan<F, O>,
    flags: &[&str],
    binaries: Option<&Path>,
    folder: &Path,
) -> Result<Outcome> {
    remove(folder)?;
    fs::create_dir_all(folder)?;
    fs::write(folder.join(PLAN), plan.to_json()?)?;
    let log = folder.join("log.txt");
    let mut tester = LocalKube::attach()?.inside(std::env::current_exe()?, ["--kubernetes"]);
    tester.args(flags).args(["--inside", "--out"]).arg(folder);
    if let Some(binaries) = binaries {
        tester.arg("--binaries").arg(binaries);
    }
    let status = tester.stdin(Stdio::null()).stderr(File::create(&log)?).status()?;
    ensure!(status.success(), "the run could not finish; see {}", log.display());
    Ok(serde_json::from_slice(&fs::read(folder.join(OUTCOME))?)?)
}

/// The other half of [`run`], inside the network.
pub fn run_inside(has_defaults: bool, binaries: Option<&Path>, folder: &Path) -> Result<()> {
    let plan = folder.join(PLAN);
    let mut outcome = Outcome::default();
    let mut namespace = None;
    let in_sandbox = async |sandbox: &Sandbox| {
        sandbox.say(&format!("in the namespace {}", sandbox.namespace()));
        namespace = Some(Objects::of(sandbox));
        let points = FaultPoints::listen().await?;
        let site = Site { sandbox, binaries, points: points.variable() };
        site.install().await?;
        let escrow = folder.join("escrow.txt");
        fs::write(&escrow, age("age-keygen", &[]).await?)?;
        let mut world = World::new(&site, escrow, site.exporter()?);
        let ran = if has_defaults {
            defaults::run(&mut world, &Plan::read(&plan)?, &mut outcome).await
        } else {
            steps::run(&mut world, &points, &Plan::read(&plan)?, &mut outcome.ran).await
        };
        outcome.violations.extend(world.violation.take());
        fs::write(folder.join("ledger.json"), serde_json::to_vec(&world.ledger)?)?;
        ran.and(world.close_all_nodes().await)
    };
    let runtime = runtime()?;
    let ran = runtime.block_on(Sandbox::run_without_operator("random", in_sandbox));
    if let Some(objects) = namespace {
        runtime.block_on(objects.let_go())?;
    }
    if outcome.violations.is_empty() {
        ran?;
    }
    Ok(fs::write(folder.join(OUTCOME), serde_json::to_vec(&outcome)?)?)
}
