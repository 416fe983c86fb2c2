//! The commands.

mod completions;
mod copy;
mod diff;
mod fetch;
mod follow;
mod get;
mod history;
mod hold;
mod import;
mod keys;
mod list;
mod once;
mod prune;
mod serve;
mod show;
mod undelete;
mod usage;
mod users;
mod verify;

use clap::{CommandFactory, Parser, Subcommand};

use crate::terminal::signals::until_interrupted;
use crate::{export, page, put_back};

/// Backs up etcd, and inspects and restores its backups.
#[derive(Debug, Parser)]
#[command(version)]
pub(crate) struct Args {
    #[command(subcommand)]
    pub command: Command,

    /// Log level: error, warn, info, debug, trace, or target=level. Default: info for serve, warn for the
    /// others. Logs go to standard error
    #[arg(long, global = true, value_name = "LEVEL", env = "ETCD_BACKUP_LOG")]
    pub log: Option<String>,

    /// Log format: text or json
    #[arg(
        long,
        global = true,
        value_name = "FORMAT",
        env = "ETCD_BACKUP_LOG_FORMAT",
        default_value = "text"
    )]
    pub log_format: String,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run the backup scheduler and the HTTP API, or with --standalone protect any etcd
    Serve(serve::ServeArgs),
    /// Take one backup now and print its ID
    Once(once::OnceArgs),
    /// Check a snapshot file, store it as a backup, and print its ID
    Import(import::ImportArgs),
    /// List the time ranges that change logs cover, then the backups, newest first
    List(list::ListArgs),
    /// Show the details of one backup, or the changes around a revision or a time
    Show(show::ShowArgs),
    /// Read backups and the change log, check every byte and record the result
    Verify(verify::VerifyArgs),
    /// Delete backups that no rule keeps, and unfinished ones that are older than a day
    Prune(prune::PruneArgs),
    /// Write the database of a backup or a moment to a file, for etcdutl
    Fetch(fetch::FetchArgs),
    /// Print the manifests that rebuild a lost Cluster with its data and Secrets, for `kubectl apply`
    Export(export::ExportArgs),
    /// List the keys as they were at a revision or a time
    Keys(keys::KeysArgs),
    /// Print a key's value as it was at a revision or a time
    Get(get::GetArgs),
    /// List the keys that differ between two moments, each with its last change
    Diff(diff::DiffArgs),
    /// List every change of a key or a prefix with its revision and time. Use it to find a deletion
    History(history::HistoryArgs),
    /// Show what fills the database, and whether deleting, compacting or defragmenting would help
    Usage(usage::UsageArgs),
    /// Restore some keys in a running etcd, after a preview
    PutBack(put_back::PutBackArgs),
    /// Serve a read-only page on localhost that shows changes over time, the commands to undo them, and what fills the database
    Ui(page::UiArgs),
    /// Write every change of an etcd to the store, until stopped
    Follow(follow::FollowArgs),
    /// Copy backups and change logs to another store, read them back, and repair damaged backups in either store
    Copy(copy::CopyArgs),
    /// Bring back deleted backups and change logs that a bucket with versioning or object lock still holds
    Undelete(undelete::UndeleteArgs),
    /// Print users and roles as JSON, for `kubectl etcd restore`
    #[command(hide = true)]
    Users(users::UsersArgs),
    /// Keep a file from standard input in memory and print its path, for `kubectl etcd --encryption-config`
    #[command(hide = true)]
    Hold(hold::HoldArgs),
    /// Print a completion script for a shell
    Completions(completions::CompletionsArgs),
}

impl Command {
    /// Whether the job is done even if nobody reads all of the output, as after `| head`.
    pub(crate) fn may_lose_output(&self) -> bool {
        match self {
            Self::Prune(args) => args.dry_run,
            Self::PutBack(args) => !args.yes,
            Self::Verify(_) | Self::Ui(_) | Self::Export(_) => false,
            _ => true,
        }
    }
}

/// The error is a [`crate::error::Usage`] if the command line is wrong.
pub(crate) async fn run(command: Command) -> anyhow::Result<()> {
    let unchanged = "nothing was left behind";
    match command {
        Command::Serve(args) => serve::run(args).await,
        Command::Once(args) => once::run(args).await,
        Command::Import(args) => {
            let state = "the partial upload is not listed, and `prune` will remove it after a day";
            until_interrupted(Box::pin(import::run(args)), state).await
        }
        Command::List(args) => list::run(args).await,
        Command::Show(args) => until_interrupted(show::run(args), unchanged).await,
        Command::Verify(args) => {
            until_interrupted(verify::run(args), "not everything was verified").await
        }
        Command::Prune(args) => prune::run(args).await,
        Command::Fetch(args) => until_interrupted(fetch::run(args), unchanged).await,
        Command::Export(args) => until_interrupted(Box::pin(export::run(args)), unchanged).await,
        Command::Keys(args) => until_interrupted(keys::run(args), unchanged).await,
        Command::Get(args) => until_interrupted(get::run(args), unchanged).await,
        Command::Diff(args) => until_interrupted(diff::run(args), unchanged).await,
        Command::History(args) => until_interrupted(history::run(args), unchanged).await,
        Command::Usage(args) => until_interrupted(Box::pin(usage::run(args)), unchanged).await,
        Command::PutBack(args) => {
            let state =
                "the keys that were already put back stay, and a new preview shows the rest";
            until_interrupted(Box::pin(put_back::run(args)), state).await
        }
        Command::Ui(args) => Box::pin(page::run(args)).await,
        Command::Copy(args) => {
            until_interrupted(Box::pin(copy::run(args)), "the next run continues the copy").await
        }
        Command::Undelete(args) => undelete::run(args).await,
        Command::Users(args) => until_interrupted(Box::pin(users::run(args)), unchanged).await,
        Command::Hold(args) => hold::run(args).await,
        Command::Follow(args) => follow::run(args).await,
        Command::Completions(args) => completions::run(&args, Args::command()),
    }
}
