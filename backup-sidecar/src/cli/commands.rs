//! The commands.

mod database;
mod diff;
mod fetch;
mod follow;
mod get;
mod keys;
mod list;
mod moment;
mod once;
mod opened;
mod prune;
mod put_back;
mod reach;
mod serve;
mod show;
mod state;
mod undelete;
mod verify;

use clap::{Parser, Subcommand};

const EXAMPLES: &str = "\
Examples:
  Back up any etcd into a folder, and list the backup:
    etcd-backup-sidecar once --endpoints http://127.0.0.1:2379 --store file:///backups --cluster kv
    etcd-backup-sidecar list --store file:///backups

  The same with TLS and an S3 store (keys from the environment, as for every AWS tool):
    etcd-backup-sidecar once --cluster kv --endpoints https://10.0.0.1:2379 \\
      --cacert ca.crt --cert client.crt --key client.key \\
      --store 's3://bucket/prefix?endpoint=http://minio:9000'

  Restore: fetch the database and restore it with etcdutl:
    etcd-backup-sidecar fetch latest -o kv.db --store file:///backups
    etcdutl snapshot restore kv.db --data-dir new

  The same with only gunzip, from the path that `show` prints:
    gunzip -c data.db.gz > kv.db

  The database as it was at revision 812345, just before a mistake:
    etcd-backup-sidecar fetch --revision 812345 -o kv.db --store file:///backups

Exit codes: 0 success, 1 failed, 2 the command line cannot be used.";

/// Takes, verifies, stores and serves backups of etcd clusters.
#[derive(Debug, Parser)]
#[command(version, after_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    pub command: Command,

    /// Log level: error, warn, info, debug, trace, or target=level. Absent: info for serve, warn for the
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
    /// Takes backups by schedule and on demand, and answers the operator
    Serve(serve::ServeArgs),
    /// Takes one backup now and prints its ID
    Once(once::OnceArgs),
    /// Lists the time ranges that change logs cover, then the backups, newest first
    List(list::ListArgs),
    /// Shows the details of one backup, or the changes around a revision or a time
    Show(show::ShowArgs),
    /// Reads backups from the store, checks every byte and records the result
    Verify(verify::VerifyArgs),
    /// Deletes backups that no rule keeps, and unfinished ones that are older than a day
    Prune(prune::PruneArgs),
    /// Writes a backup's uncompressed database into a file, for etcdutl
    Fetch(fetch::FetchArgs),
    /// Lists the keys as they were at a revision or a time
    Keys(keys::KeysArgs),
    /// Prints a key's value as it was at a revision or a time
    Get(get::GetArgs),
    /// Lists the changes between two revisions or times, in order. Use it to find the revision before a mistake
    Diff(diff::DiffArgs),
    /// Compares the keys of a running etcd with those at a revision or a time. With --yes, restores the earlier keys
    PutBack(put_back::PutBackArgs),
    /// Writes every change of an etcd into the store, until it is stopped
    Follow(follow::FollowArgs),
    /// Brings back deleted backups and change logs that a bucket with versioning or object lock still holds
    Undelete(undelete::UndeleteArgs),
}

/// The error is a [`crate::error::Usage`] if the command line is wrong.
pub(crate) async fn run(command: Command) -> anyhow::Result<()> {
    match command {
        Command::Serve(args) => serve::run(args).await,
        Command::Once(args) => once::run(args).await,
        Command::List(args) => list::run(args).await,
        Command::Show(args) => show::run(args).await,
        Command::Verify(args) => verify::run(args).await,
        Command::Prune(args) => prune::run(args).await,
        Command::Fetch(args) => fetch::run(args).await,
        Command::Keys(args) => keys::run(args).await,
        Command::Get(args) => get::run(args).await,
        Command::Diff(args) => diff::run(args).await,
        Command::PutBack(args) => put_back::run(args).await,
        Command::Follow(args) => follow::run(args).await,
        Command::Undelete(args) => undelete::run(args).await,
    }
}
