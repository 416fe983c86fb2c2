//! The commands.

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::guard::args::{GUARD_EXIT_CODES, GuardArgs};

use crate::data_dir::child_process::ChildProcessArgs;
use crate::drill::args::{DRILL_EXIT_CODES, DrillArgs};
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

impl Args {
    /// Like `Parser::parse`, but an empty variable counts as unset: templates and env files leave them so.
    pub(crate) fn of_process() -> Self {
        let unless_empty = |arg: clap::Arg| {
            let value = arg.get_env().and_then(std::env::var_os);
            if value.is_some_and(|value| value.is_empty()) { arg.env(None) } else { arg }
        };
        let mut command = Self::command().mut_subcommands(|command| command.mut_args(unless_empty));
        Self::from_arg_matches(&command.get_matches_mut())
            .unwrap_or_else(|error| error.format(&mut command).exit())
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Decide whether etcd may start. It may on a data directory with a write-ahead log, and on an empty one only if no
    /// data can be lost: never in a pod that has served, and for a joining member not until the existing members list
    /// it.
    #[command(after_help = GUARD_EXIT_CODES)]
    Guard(Box<GuardArgs>),

    /// Copy this binary and the trusted CA certificates into a folder that is shared with an init container of another
    /// image.
    Install(InstallArgs),

    /// Restore a backup into a new etcd data directory.
    #[command(after_help = restore::args::AFTER_HELP, help_template = restore::args::HELP_TEMPLATE)]
    Run(Box<RunArgs>),

    /// Prove that a backup can be restored: restore it with its change log into a temporary folder, start an etcd on
    /// it that no other client can reach, write to it, and compare its keys with the running cluster. The store is only
    /// read.
    #[command(after_help = DRILL_EXIT_CODES)]
    Drill(Box<DrillArgs>),

    /// Write the output of `etcd --version` to the container's termination message.
    #[command(name = "claim")]
    EtcdVersion(EtcdVersionArgs),

    /// Wait until this member's etcd may stop; this is the preStop hook of etcd's container.
    #[command(name = "leave")]
    PreStop(PreStopArgs),

    /// Print a completion script for a shell.
    Completions(CompletionsArgs),

    /// Stop etcd shortly after the preStop hook.
    #[command(hide = true)]
    EndEtcd(EndEtcdArgs),

    /// Fail while this member is a learner; this is the startup probe for etcd versions that report learners as ready.
    #[command(name = "vote")]
    StartupProbe(StartupProbeArgs),

    /// Run a command that exits when the parent of this process exits.
    #[command(name = "accompany", hide = true)]
    ChildProcess(ChildProcessArgs),
}
#[derive(Debug, clap::Args)]
pub(crate) struct CompletionsArgs {
    /// Load the script with `source <(etcd-restore-init completions bash)`
    pub shell: clap_complete::Shell,
}
