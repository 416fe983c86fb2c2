//! `etcd-backup-sidecar`: the only program that writes backups.
//!
//! `serve` is the sidecar of a cluster in Kubernetes. The other commands work with any etcd and any store, also without
//! Kubernetes.
//!
//! # Terms
//!
//! The [`archive`] crate defines the terms for what is stored, such as archive, copy, history, run and piece.
//!
//! - An archive's UID is that of a Cluster, is chosen by the user, or is *derived* from etcd's cluster ID.
//! - Backups of different archives are ordered as their manifests record, and otherwise by time.
//! - A *good* backup is readable, and has no known damage.
//! - A backup is *provisional* if it could not tell what came before it, because etcd or a store did not answer.
//! - Orders ask for a backup outside the schedule. They come from the operator, a user, or the change log, which needs
//!   a backup to start from.

mod backup;
mod change_log;
mod checks;
mod cli;
mod clock;
mod cluster_archive;
mod copy;
mod error;
mod export;
mod flags;
mod lineage;
mod members;
mod metrics;
mod page;
mod put_back;
mod reading;
mod retention;
mod scheduler;
mod server;
mod shell;
mod terminal;

use std::process::ExitCode;

use telemetry::LogFormat;

use crate::cli::commands::{Args, Command};
use crate::error::Usage;
use crate::terminal::output;

/// The exit code of clap for a wrong command line.
const EXIT_USAGE: u8 = 2;

fn main() -> ExitCode {
    static_glibc::disable_nss_modules();
    let args: Args = cli::parse();
    let may_lose_output = args.command.may_lose_output();
    match run(args) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if is_broken_pipe(&error) && may_lose_output => ExitCode::SUCCESS,
        Err(error) if is_broken_pipe(&error) => {
            output::note("error: the output was closed, so the command stopped early");
            ExitCode::FAILURE
        }
        Err(error) => {
            output::note(format_args!("error: {error:#}"));
            let is_ambiguous =
                matches!(error.downcast_ref(), Some(archive_reader::Error::SeveralClusters(_)));
            if error.is::<Usage>() || is_ambiguous { EXIT_USAGE.into() } else { ExitCode::FAILURE }
        }
    }
}

fn run(args: Args) -> anyhow::Result<()> {
    if matches!(args.command, Command::Serve(_) | Command::Follow(_) | Command::Once(_)) {
        static_glibc::keep_heap_small();
    }
    telemetry::install_crypto_provider()?;
    let default = if matches!(args.command, Command::Serve(_)) { "info" } else { "warn" };
    let format =
        args.log_format.parse().map_err(|error| Usage(format!("--log-format: {error}")))?;
    let log = args.log.as_deref().filter(|log| !log.trim().is_empty());
    let keeps_running = matches!(args.command, Command::Serve(_) | Command::Follow(_));
    if log.is_none() && format == LogFormat::Text && !keeps_running {
        telemetry::init_warnings()?;
    } else {
        telemetry::init_logging(format, log.unwrap_or(default))
            .map_err(|error| Usage(format!("--log: {error}")))?;
    }
    // One thread receives from etcd while the other sends to the store. Compression and checks have their own threads.
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let done = runtime.block_on(Box::pin(cli::commands::run(args.command)));
    // A blocking call, such as a DNS lookup, must not delay the exit.
    runtime.shutdown_background();
    done
}

/// The reader has closed the pipe, as after `| head`.
fn is_broken_pipe(error: &anyhow::Error) -> bool {
    let io = error.downcast_ref::<std::io::Error>();
    io.is_some_and(|error| error.kind() == std::io::ErrorKind::BrokenPipe)
}
