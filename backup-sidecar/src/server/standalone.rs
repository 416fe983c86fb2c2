//! `serve --standalone`: protects an etcd that no operator manages.
//!
//! ```text
//! choose an archive ──────> session: scheduler, change log and copy of that archive ──┐
//!    ^                                                                                │
//!    └─────────────────────── etcd was restored or replaced ──────────────────────────┘
//! ```
//!
//! A *session* backs up etcd into one archive, with the same parts as the operator's sidecar. A restored etcd usually
//! gets a new archive. Every call to etcd only reads.

mod archive_choice;
mod crash_loop;
mod earlier;
mod etcd_watch;
mod files;
mod options;
mod policy;
mod problems;
mod reporter;
mod routes;
mod runner;
mod session;
mod setup;
mod survey;

use std::time::Duration;

use anyhow::{Context, bail};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::listener::{Server, listen};
use crate::change_log::Ending;
use crate::checks::Subject;
use reporter::Reporter;

pub(crate) use options::Options;
pub(crate) use policy::read as read_policy;

/// The pause after etcd has refused the change log's login.
const LOGIN_PAUSE: Duration = Duration::from_secs(5);

/// Works until SIGTERM or SIGINT. No error of etcd or of a store ends it.
pub(crate) async fn run(options: Options) -> anyhow::Result<()> {
    let stop =
        telemetry::stop_on_signal().context("cannot install handlers for SIGTERM and SIGINT")?;
    let settings = options.check()?;
    let flag = if options.health_listen.is_some() { "--health-listen" } else { "--health-port" };
    let listener = listen(flag, options.health_listen, options.health_port)?;
    tracing::info!(health = %listener.local_addr()?, "serving");
    settings.log_policy();
    let reporter = Reporter::new(&options);
    let server = Server::plain(listener, routes::all(reporter.clone()));
    // The token is never cancelled, so the health port answers until the process exits.
    let server = tokio::spawn(server.run_apart(CancellationToken::new()));
    tokio::select! {
        ended = Box::pin(protect(&options, &reporter, &stop)) => ended,
        ended = server => bail!("the health server ended unexpectedly: {ended:?}"),
    }
}

/// Runs one session after another until `stop` is cancelled. Fails only if a setting is invalid or a task crashes.
async fn protect(
    options: &Options,
    reporter: &Reporter,
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    // The archive from which the next choice starts. It may have no backup yet, so the store would not show it.
    let mut in_use = None;
    loop {
        let finding = Box::pin(archive_choice::find(options, reporter, in_use.as_ref()));
        let Some(chosen) = stop.run_until_cancelled(finding).await else { return Ok(()) };
        let archive = chosen.archive.clone();
        tracing::info!(%archive, "protecting etcd");
        fault::point("before-session");
        let ending = Box::pin(session::run(options, reporter, chosen, stop)).await?;
        reporter.end_session();
        in_use = Some(match ending {
            Ending::Stopped => return Ok(()),
            Ending::Crashed => bail!("the change log ended unexpectedly"),
            // The archive must be chosen again: etcd was restored or replaced, or a store that may have been down
            // during the last choice is back. If the change log noticed a restore, `next_archive` is the one that it
            // found. Otherwise it is the session's own, and the next choice decides whether to leave it.
            Ending::Moved(next_archive, _cluster_id) => next_archive,
            // etcd has refused the change log's first login. The log itself retries a login that has worked before.
            Ending::Failed(problem) => {
                reporter.report(Subject::Login, Some(problem));
                stop.run_until_cancelled(sleep(LOGIN_PAUSE)).await;
                archive
            }
        });
    }
}
