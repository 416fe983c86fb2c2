//! `serve --standalone`: protects an etcd that no operator manages.
//!
//! ```text
//! place: which archive? ──> session: scheduler, change log and copy of that archive ──┐
//!    ^                                                                                │
//!    └─────────────────────── etcd was restored or replaced ──────────────────────────┘
//! ```
//!
//! A session runs the same parts as the operator's sidecar. The archive is chosen as `follow` chooses it. Every call to
//! etcd only reads.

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
use reporter::Board;

pub(crate) use options::Options;
pub(crate) use policy::read as read_policy;

/// The pause after etcd has refused the change log's login.
const PAUSE: Duration = Duration::from_secs(5);

/// Works until SIGTERM or SIGINT. No error of etcd or of a store ends it.
pub(crate) async fn run(options: Options) -> anyhow::Result<()> {
    let stop =
        telemetry::stop_on_signal().context("cannot install handlers for SIGTERM and SIGINT")?;
    let settings = options.check()?;
    let flag = if options.health_listen.is_some() { "--health-listen" } else { "--health-port" };
    let listener = listen(flag, options.health_listen, options.health_port)?;
    tracing::info!(health = %listener.local_addr()?, "serving");
    settings.log_policy();
    let board = Board::new(&options);
    let server = Server::plain(listener, routes::all(board.clone()));
    let server = tokio::spawn(server.run(CancellationToken::new()));
    tokio::select! {
        ended = Box::pin(protect(&options, &board, &stop)) => ended,
        ended = server => bail!("the health server ended unexpectedly: {ended:?}"),
    }
}

async fn protect(options: &Options, board: &Board, stop: &CancellationToken) -> anyhow::Result<()> {
    let mut in_use = None;
    loop {
        let finding = Box::pin(archive_choice::find(options, board, in_use.as_ref()));
        let Some(place) = stop.run_until_cancelled(finding).await else { return Ok(()) };
        let archive = place.archive.clone();
        tracing::info!(%archive, "protecting etcd");
        let ending = Box::pin(session::run(options, board, place, stop)).await?;
        board.end_session();
        in_use = Some(match ending {
            Ending::Stopped => return Ok(()),
            Ending::Crashed => bail!("the change log ended unexpectedly"),
            Ending::Moved(next, _) => next,
            Ending::Failed(problem) => {
                board.report(Subject::Login, Some(problem));
                stop.run_until_cancelled(sleep(PAUSE)).await;
                archive
            }
        });
    }
}
