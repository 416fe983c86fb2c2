//! `etcd-operator`: manages the membership of etcd clusters on Kubernetes.
//!
//! No other program of this project calls the Kubernetes API. Each layer imports only those below it:
//!
//! ```text
//! process > controllers > inquire > apply > status > effective > observe > sidecar > certificates > resources >
//! record > spec > k8s
//! ```
//!
//! # Terms
//!
//! The section "Terms" of `crates/archive/src/lib.rs` defines the terms for what is stored, such as manifest, change
//! log and pin. That of `crates/planner/src/lib.rs` defines the record and an order.
//!
//! - A recovery, a hibernation or a rollout waits for its order, whose ID is in the record. The sidecar's API calls an
//!   order a request.
//! - A restore *in place* replaces the data of a running cluster. Its *request* is an `EtcdRestore`. Its data is
//!   *external* if it is from another cluster or location.
//! - The *restore server*, which users know as the restore reader, is a temporary backup sidecar for one restore.
//!   It reads the data that the cluster's own
//!   sidecar cannot serve: external data, another cluster's backups, or the copy of a running etcd.
//! - In a *rebuild*, a new Cluster with `spec.restore.ifNoBackup` replaces a lost one of the same name. It decides by
//!   the *survey*, the restore server's report on all that the stores hold under that name, for each UID.

mod apply;
mod certificates;
mod clock;
mod controllers;
mod effective;
mod error;
mod inquire;
mod k8s;
mod metrics;
mod observe;
mod pace;
mod process;
mod record;
mod resources;
mod sidecar;
mod spec;
mod status;
#[cfg(test)]
mod tests;

use std::process::ExitCode;

use telemetry::LoggingError;
use tokio::runtime::Builder;

use crate::process::{args, config};

/// The threads of tokio have 2 MiB by default. Without optimisation a reconcile needs more.
const STACK_SIZE: usize = 8 << 20;

fn main() -> ExitCode {
    static_glibc::disable_nss_modules();
    let args = args::Args::of_process();
    let runtime = Builder::new_multi_thread().enable_all().thread_stack_size(STACK_SIZE).build();
    match runtime.map_err(Into::into).and_then(|runtime| runtime.block_on(start(&args))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("etcd-operator: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn start(args: &args::Args) -> anyhow::Result<()> {
    telemetry::install_crypto_provider()?;
    init_logging(args)?;
    process::run(config::Config::check(args)?).await
}

/// An unknown log level does not stop the operator. It warns and logs at the default level.
fn init_logging(args: &args::Args) -> Result<(), LoggingError> {
    match telemetry::init_logging(args.log_format, &args.log_level) {
        Err(error @ LoggingError::UnknownLevel { .. }) => {
            telemetry::init_logging(args.log_format, "")?;
            tracing::warn!("{error}; logging at info");
            Ok(())
        }
        done => done,
    }
}
