//! `ui`: serves a read-only page about the history of a cluster on loopback. The page is in `backup-sidecar/ui`.
//!
//! ```text
//! browser ─> routes ─> access    the token and the Host header
//!               ├────> assets    the page's files
//!               └────> answers ─> counting, undo, value
//! ```

mod access;
mod answers;
mod assets;
mod counting;
mod query;
mod routes;
mod undo;
mod value;

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use anyhow::Context;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::flags::args::{KeyArgs, STORE, ScopeArgs, StoreArgs};
use crate::reading::opened::{OpenStore, temporary_folder};
use crate::server::listener::Server;
use crate::terminal::output;
use crate::terminal::signals::interrupted;

use access::Token;
use answers::Answers;
use undo::Undo;

#[derive(Debug, clap::Args)]
pub(crate) struct UiArgs {
    /// The port on 127.0.0.1. Default: a free one
    #[arg(long, value_name = "N")]
    pub port: Option<u16>,

    #[arg(long, value_name = "URL", env = "ETCD_BACKUP_STORE", value_parser = credentials::argument, help = STORE)]
    pub store: String,

    #[command(flatten)]
    pub key: KeyArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,

    /// For `kubectl etcd ui`: offer commands that begin with this text, and exit when standard input closes
    #[arg(long, value_name = "COMMAND", hide = true)]
    pub plugin_command: Option<String>,
}

pub(crate) async fn run(args: UiArgs) -> anyhow::Result<()> {
    let has_plugin = args.plugin_command.is_some();
    tokio::select! {
        biased;
        () = interrupted() => Ok(()),
        () = input_closed(), if has_plugin => Ok(()),
        failed = Box::pin(serve(args)) => failed,
    }
}

/// Returns only after an error.
async fn serve(args: UiArgs) -> anyhow::Result<()> {
    let store = StoreArgs { store: args.store, key: args.key.clone(), json: false };
    let OpenStore { reader, location, .. } = OpenStore::with_copy(&store, &args.scope).await?;
    // A wrong store or an ambiguous cluster is reported where the flags can be corrected.
    let outline = reader.outline().await?;
    reader.later_notes().await.iter().for_each(output::warn);
    let undo = match args.plugin_command {
        Some(command) => Undo::Plugin(command),
        None => Undo::direct(&location.to_string(), &args.key, &args.scope)?,
    };
    // A sidecar without a change log has no writable folder, and needs none to show its backups.
    let scratch = temporary_folder();
    let path = scratch.as_ref().map(|it| it.path().to_owned()).map_err(|it| format!("{it:#}"));
    let answers = Arc::new(Answers::new(reader, undo, path));

    let port = args.port.unwrap_or(0);
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.with_context(|| {
        format!("cannot listen on port {port} of 127.0.0.1; pass another --port, or none")
    })?;
    let token = Token::new()?;
    output::line(format!("http://{}/{token}/", listener.local_addr()?))?;
    if !answers.is_for_plugin() {
        outline.warnings.iter().for_each(output::warn);
        output::remark("Open this address in a browser. Press Ctrl-C to stop.");
    }
    drop(outline);
    let server = Server::plain(listener, routes::new(token, answers.clone()));
    tokio::join!(server.run(CancellationToken::new()), answers.count());
    Ok(())
}

/// `kubectl exec` sends no signal when its connection ends, but it closes standard input.
async fn input_closed() {
    let (closed, is_closed) = oneshot::channel::<()>();
    tokio::task::spawn_blocking(move || {
        drop(io::copy(&mut io::stdin(), &mut io::sink()));
        drop(closed);
    });
    drop(is_closed.await);
}
