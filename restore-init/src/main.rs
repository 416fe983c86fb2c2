//! `etcd-restore-init`: runs before etcd in a member's pod.
//!
//! `guard` decides whether etcd may start. It runs before all other containers that see the data directory, and
//! only reads it. `run` restores a backup into a new data directory, and never changes one that it did not create.
//! `drill` restores on trial, in a pod of its own or anywhere else.
//! All need only this binary: the image of the guard has no other programs, and the image of etcd has no shell.

mod args;
mod certificates;
mod data_dir;
mod drill;
mod guard;
mod hooks;
mod http;
mod next_step;
mod output;
mod problem;
mod progress;
mod restore;
mod stall_timeout;
mod stop_signals;
mod termination;

use std::io::Write;
use std::process::ExitCode;

use clap::CommandFactory;
use rustix::{fs::Mode, process::umask};
use tokio::runtime::{self, Runtime};

use crate::args::{Args, Command};
use crate::data_dir::child_process;
use crate::drill::args::DrillArgs;
use crate::guard::args::GuardArgs;
use crate::guard::config::Config;
use crate::guard::{GuardDecision, ownership, startup_probe};
use crate::hooks::pre_stop::PreStopArgs;
use crate::hooks::{etcd_version, install, pre_stop, without_proxy};
use crate::restore::args::RunArgs;

fn main() -> ExitCode {
    static_glibc::disable_nss_modules();
    match Args::of_process().command {
        Command::Guard(args) => guard(*args),
        Command::Run(args) => restore(*args),
        Command::Drill(args) => drill(*args),
        Command::Install(args) => termination::report_error(install::run(&args)),
        Command::EtcdVersion(args) => etcd_version::run(&args),
        Command::PreStop(args) => pre_stop(&args),
        Command::EndEtcd(args) => termination::report_error(block_on(pre_stop::end_etcd(&args))),
        Command::StartupProbe(args) => {
            termination::report_error(block_on(startup_probe::run(&args)))
        }
        Command::Completions(args) => {
            let mut script = Vec::new();
            clap_complete::generate(
                args.shell,
                &mut Args::command(),
                env!("CARGO_BIN_NAME"),
                &mut script,
            );
            termination::report_error(std::io::stdout().write_all(&script).map_err(Into::into))
        }
        Command::WithoutProxy { command } => {
            termination::report_error(without_proxy::run(&command))
        }
        Command::ChildProcess(args) => termination::report_error(child_process::run(&args)),
    }
}

fn guard(args: GuardArgs) -> ExitCode {
    let termination_log = args.termination_log.clone();
    let install_to = args.install_to.clone();
    let outcome = Config::try_from(args).and_then(|config| {
        // This comes first, because the binary is installed on the same volume.
        if let Some(message) = ownership::check(&config)? {
            return Ok(GuardDecision::ForeignData(message));
        }
        // Not fatal: etcd does not need this program, and reports a full disk itself.
        if let Some(Err(error)) = install_to.as_deref().map(install::into) {
            eprintln!("the binary for the other containers is missing: {error:#}");
        }
        let runtime = runtime()?;
        let verdict = runtime.block_on(guard::run(config));
        // A running DNS lookup must not delay the exit.
        runtime.shutdown_background();
        verdict
    });
    termination::report_guard(outcome, &termination_log)
}

fn restore(args: RunArgs) -> ExitCode {
    // The database contains all Secrets, so only this user may read the new files.
    umask(Mode::RWXG | Mode::RWXO);
    let (termination_log, json) = (args.termination_log.clone(), args.json);
    if json {
        output::reserve_stdout_for_json();
    }
    let runtime = match runtime() {
        Ok(runtime) => runtime,
        Err(error) => return termination::report_error(Err(error.into())),
    };
    let data_dir = args.data_dir.clone();
    let has_others = args.member.initial_cluster.as_ref().is_some_and(|all| all.contains(','));
    let outcome = runtime.block_on(restore::run(args));
    // A running decompression or call must not delay the exit.
    runtime.shutdown_background();
    let exit = termination::report_restore(&outcome, &termination_log, json);
    // In a pod, which has a termination log, the operator takes the next step.
    if outcome.exit == 0 && !termination_log.exists() {
        let is_repeated = outcome.report.already_restored;
        output::print(next_step::after_restore(&data_dir, has_others, is_repeated));
    }
    exit
}

fn drill(args: DrillArgs) -> ExitCode {
    umask(Mode::RWXG | Mode::RWXO);
    let (termination_log, json) = (args.termination_log.clone(), args.json);
    if json {
        output::reserve_stdout_for_json();
    }
    match block_on(async { Ok(Box::pin(drill::run(args)).await) }) {
        Ok((report, exit)) => {
            let exit = termination::report_drill(&report, exit, &termination_log, json);
            if !termination_log.exists() {
                output::print(next_step::after_drill(&report));
            }
            exit
        }
        Err(error) => termination::report_error(Err(error)),
    }
}

/// Always succeeds: if the hook fails, the kubelet reports that and stops etcd all the same.
fn pre_stop(args: &PreStopArgs) -> ExitCode {
    match block_on(async { Ok(pre_stop::run(args).await) }) {
        Ok(why) => eprintln!("etcd may stop: {why}"),
        Err(error) => eprintln!("etcd may stop: {error:#}"),
    }
    ExitCode::SUCCESS
}

/// Does not wait for a DNS lookup that still runs after the work.
fn block_on<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    let runtime = runtime()?;
    let outcome = runtime.block_on(work);
    runtime.shutdown_background();
    outcome
}

fn runtime() -> std::io::Result<Runtime> {
    runtime::Builder::new_current_thread().enable_all().build()
}
