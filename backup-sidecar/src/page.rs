//! `ui`: serves a read-only page about the history of a cluster on loopback. The page is in `backup-sidecar/ui`.
//!
//! ```text
//! browser ─> routes ─> access    the token and the Host header
//!               ├────> assets    the page's files
//!               └────> answers ─> counting, measuring, undo, value
//! ```

mod access;
mod answers;
mod assets;
mod counting;
mod measuring;
mod query;
mod routes;
mod undo;
mod value;

use std::io;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use archive_reader::{Reader, Scratch};
use encryption::AtRest;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::flags::args::{FILE, KeyArgs, STORE, ScopeArgs, SourceArgs};
use crate::flags::at_rest::AtRestArgs;
use crate::flags::etcd_prefix::EtcdPrefixArgs;
use crate::reading::opened::{OpenStore, temporary_folder};
use crate::reading::usage;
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

    #[arg(long, value_name = "URL", env = "ETCD_BACKUP_STORE", value_parser = credentials::argument, help = STORE,
          required_unless_present = "file")]
    pub store: Option<String>,

    #[arg(long, value_name = "FILE", conflicts_with = "plugin_command",
          help = format!("Show what fills this file, instead of a store. {FILE}"))]
    pub file: Option<PathBuf>,

    #[command(flatten)]
    pub key: KeyArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
    #[command(flatten)]
    pub at_rest: AtRestArgs,
    #[command(flatten)]
    pub prefixes: EtcdPrefixArgs,

    /// For `kubectl etcd ui`: offer commands that begin with this text, and exit when standard input closes
    #[arg(long, value_name = "COMMAND", hide = true)]
    pub plugin_command: Option<String>,

    /// For `kubectl etcd ui`: the plugin's name for this installation of the chart etcd-backup
    #[arg(long, value_name = "NAME", hide = true, requires = "plugin_command")]
    pub plugin_installation: Option<String>,
}

pub(crate) async fn run(args: UiArgs) -> anyhow::Result<()> {
    let at_rest = args.at_rest.read()?;
    let has_plugin = args.plugin_command.is_some();
    tokio::select! {
        biased;
        () = interrupted() => Ok(()),
        () = input_closed(), if has_plugin => Ok(()),
        failed = Box::pin(serve(args, at_rest)) => failed,
    }
}

/// Returns only after an error.
async fn serve(args: UiArgs, at_rest: AtRest) -> anyhow::Result<()> {
    let (reader, undo) = Box::pin(open(&args)).await?;
    // A wrong store or an ambiguous cluster is reported where the flags can be corrected.
    let outline = reader.outline().await?;
    reader.later_notes().await.iter().for_each(output::warn);
    // A sidecar without a change log has no writable folder, and needs none to show its backups.
    let scratch = temporary_folder();
    let path = scratch
        .as_ref()
        .map(|it| Scratch::new(it.path().to_owned()))
        .map_err(|it| format!("{it:#}"));
    let answers = Arc::new(Answers::new(
        reader,
        undo,
        args.scope.cluster.clone(),
        at_rest,
        args.prefixes.names()?,
        path,
    ));

    let port = args.port.unwrap_or(0);
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.with_context(|| {
        format!("cannot listen on port {port} of 127.0.0.1; pass another --port, or none")
    })?;
    let token = Token::new()?;
    output::line(format!("http://{}/{token}/", listener.local_addr()?))?;
    if !answers.is_for_plugin() {
        outline.warnings.iter().for_each(output::warn);
        output::note("Open this address in a browser. Press Ctrl-C to stop.");
    }
    drop(outline);
    let server = Server::plain(listener, routes::new(token, answers.clone()));
    tokio::join!(server.run(CancellationToken::new()), answers.count());
    Ok(())
}

/// A snapshot file has no changes to undo.
async fn open(args: &UiArgs) -> anyhow::Result<(Reader, Option<Undo>)> {
    let source = SourceArgs {
        store: args.store.clone(),
        file: args.file.clone(),
        key: args.key.clone(),
        json: false,
    };
    if source.file.is_some() {
        return Ok((usage::open(&source, &args.scope).await?.reader, None));
    }
    let OpenStore { reader, location, .. } =
        OpenStore::with_copy(&source.of_store(), &args.scope).await?;
    let undo = if let Some(command) = &args.plugin_command {
        Undo::plugin(command, args.plugin_installation.as_deref(), &args.prefixes)
    } else {
        let configs = &args.at_rest.encryption_config;
        Undo::direct(&location.to_string(), &args.key, &args.scope, &args.prefixes, configs)?
    };
    Ok((reader, Some(undo)))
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
