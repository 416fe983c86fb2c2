//! The commands.

use clap::{Parser, Subcommand};

use crate::guard::args::{GUARD_EXIT_CODES, GuardArgs};

use crate::data_dir::child_process::ChildProcessArgs;
use crate::guard::startup_probe::StartupProbeArgs;
use crate::hooks::etcd_version::EtcdVersionArgs;
use crate::hooks::install::InstallArgs;
use crate::hooks::pre_stop::{EndEtcdArgs, PreStopArgs};
use crate::restore;
use crate::restore::args::RunArgs;

/// Runs before etcd in a member's pod: decides whether etcd may start, and restores backups.
#[derive(Debug, Parser)]
#[command(version)]
pub(crate) struct Args {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Lets etcd start on a data directory with a write-ahead log. With an empty one etcd starts only if no data can be
    /// lost: never in a pod that has served, and for a joiner not before the existing members list it.
    #[command(after_help = GUARD_EXIT_CODES)]
    Guard(Box<GuardArgs>),

    /// Copies this program and the trusted CA certificates into a folder that an init container of
    /// another image shares.
    Install(InstallArgs),

    /// Restores a backup into a new etcd data directory, with the etcdutl of its image.
    #[command(after_help = restore::args::AFTER_HELP, help_template = restore::args::HELP_TEMPLATE)]
    Run(Box<RunArgs>),

    /// Writes the version of the etcd in this image, as `etcd --version` prints it, into the container's termination
    /// message.
    #[command(name = "claim")]
    EtcdVersion(EtcdVersionArgs),

    /// The preStop hook of etcd's container: waits until this member's etcd may stop.
    #[command(name = "leave")]
    PreStop(PreStopArgs),

    /// Prints a completion script for a shell.
    Completions(CompletionsArgs),

    /// Ends etcd a moment after the preStop hook.
    #[command(hide = true)]
    EndEtcd(EndEtcdArgs),

    /// The startup probe for versions of etcd that report learners as ready: fails while this member is a learner.
    #[command(name = "vote")]
    StartupProbe(StartupProbeArgs),

    /// Runs another program that ends when the parent of this process ends.
    #[command(name = "accompany", hide = true)]
    ChildProcess(ChildProcessArgs),
}
#[derive(Debug, clap::Args)]
pub(crate) struct CompletionsArgs {
    /// Load the script with `source <(etcd-restore-init completions bash)`
    pub shell: clap_complete::Shell,
}
