//! The commands.

use clap::{CommandFactory, Parser, Subcommand};

use crate::data_dir::child_process::ChildProcessArgs;
use crate::drill::args::DrillArgs;
use crate::guard::args::GuardArgs;
use crate::guard::startup_probe::StartupProbeArgs;
use crate::hooks::etcd_version::EtcdVersionArgs;
use crate::hooks::install::InstallArgs;
use crate::hooks::pre_stop::{EndEtcdArgs, PreStopArgs};
use crate::restore::args::RunArgs;

const HELP: &str = include_str!("help.txt");

/// Restores backups of etcd. The operator also runs it in each member's pod.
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
        let define = || Self::command().mut_subcommands(|command| command.mut_args(unless_empty));
        let instead_of = |flag: &str| {
            (flag == "--to").then_some(
                "pass the moment as --at. Without a change log, --allow-inexact accepts the last backup before a time",
            )
        };
        help::parse_with_tips(define, HELP, help::with_attached_names(define), instead_of)
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Decide whether etcd may start. It may on its own data directory with a write-ahead log, and on an empty one only
    /// if no data can be lost: never in a pod that has served, and for a joining member not until the existing members
    /// list it.
    Guard(Box<GuardArgs>),

    /// Copy this binary and the trusted CA certificates into a folder that is shared with an init container of another
    /// image.
    Install(InstallArgs),

    /// Restore a backup into a new etcd data directory.
    Run(Box<RunArgs>),

    /// Prove that a backup can be restored: restore it with its change log into a temporary folder, start an etcd on
    /// it that no other client can reach, write to it, and compare its keys with the running cluster. The store is only
    /// read.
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

    /// Run a command without the variables that name a proxy.
    #[command(hide = true)]
    WithoutProxy {
        /// The command and its arguments
        #[arg(last = true, required = true)]
        command: Vec<std::ffi::OsString>,
    },
}
#[derive(Debug, clap::Args)]
pub(crate) struct CompletionsArgs {
    /// Load the script with `source <(etcd-restore-init completions bash)`
    pub shell: clap_complete::Shell,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_fits_on_a_screen_and_its_examples_parse() {
        assert_eq!(help::faults(&Args::command(), HELP), [""; 0]);
    }
}
