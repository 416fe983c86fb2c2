//! `kubectl etcd`: shows, backs up and restores clusters.
//!
//! It opens no store and no connection to etcd. It reads and creates our custom resources, and runs the commands about
//! stored data in the cluster's backup sidecar, which has the credentials. For an installation of the chart
//! `etcd-backup`, its pod takes the sidecar's place, and no custom resource is needed. `ctl` leaves the connection to
//! etcd to etcdctl.

mod args;
mod backup;
mod complete;
mod connection;
mod ctl;
mod deltas;
mod drill;
mod encryption_config;
mod in_sidecar;
mod installation;
mod kubernetes;
mod output;
mod release;
mod resolve;
mod restore;
mod rotate;
mod sidecar;
mod status;
mod streams;
mod target;
mod ui;

use std::io::{self, ErrorKind};
use std::process::ExitCode;

use anyhow::Result;
use clap::CommandFactory;

use crate::args::{Args, Command};
use crate::kubernetes::Kubernetes;
use crate::sidecar::Exited;

fn main() -> ExitCode {
    static_glibc::disable_nss_modules();
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return failed(&error.into()),
    };
    let result = if let Some(words) = complete::requested() {
        runtime.block_on(Box::pin(complete::run(words)))
    } else {
        let words = args::arranged(std::env::args_os());
        let args = help::parse_with_tips(Args::command, args::HELP, words, |flag| {
            (flag == "--as").then_some("for a new cluster, pass --into; for a user, pass --context")
        });
        runtime.block_on(Box::pin(run(args)))
    };
    // A read of standard input cannot be cancelled.
    runtime.shutdown_background();
    result.map_or_else(|error| failed(&error), |()| ExitCode::SUCCESS)
}

async fn run(args: Args) -> Result<()> {
    let connect = async || Box::pin(Kubernetes::connect(&args.connection)).await;
    let in_sidecar = async |verb, it| Box::pin(in_sidecar::run(&connect().await?, verb, it)).await;
    match &args.command {
        Command::Status(it) => Box::pin(status::run(&connect().await?, it)).await,
        Command::Resolve(it) => Box::pin(resolve::run(&connect().await?, it)).await,
        Command::Rotate(it) => Box::pin(rotate::run(&connect().await?, it)).await,
        Command::Ctl(it) => Box::pin(ctl::run(&connect().await?, it)).await,
        Command::Backup(it) => Box::pin(backup::run(&connect().await?, it)).await,
        Command::Drill(it) => Box::pin(drill::run(&connect().await?, it)).await,
        Command::History(it) => in_sidecar("history", it).await,
        Command::Diff(it) => in_sidecar("diff", it).await,
        Command::Keys(it) => in_sidecar("keys", it).await,
        Command::Get(it) => in_sidecar("get", it).await,
        Command::Usage(it) => in_sidecar("usage", it).await,
        Command::PutBack(it) => in_sidecar("put-back", it).await,
        Command::Restore(it) => Box::pin(restore::run(&connect().await?, it)).await,
        Command::Ui(it) => Box::pin(ui::run(&connect().await?, it)).await,
        Command::Completions { shell } => complete::script(*shell),
    }
}

fn failed(error: &anyhow::Error) -> ExitCode {
    if let Some(Exited(code)) = error.downcast_ref() {
        // The command has printed its own message.
        return ExitCode::from(*code);
    }
    let is_closed =
        error.downcast_ref().is_some_and(|it: &io::Error| it.kind() == ErrorKind::BrokenPipe);
    if !is_closed {
        output::error(&format!("{error:#}"));
    }
    ExitCode::FAILURE
}
