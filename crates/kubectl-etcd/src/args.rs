//! The command line.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{ArgGroup, Parser, Subcommand, ValueEnum};
use jiff::SignedDuration;

pub(crate) const HELP: &str = include_str!("help.txt");

/// Shows, backs up and restores etcd clusters.
#[derive(Debug, Parser)]
#[command(name = "kubectl-etcd", bin_name = "kubectl etcd", version)]
pub(crate) struct Args {
    #[command(subcommand)]
    pub command: Command,

    #[command(flatten)]
    pub connection: Connection,
}

/// The flags of kubectl that select a Kubernetes and a namespace.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct Connection {
    /// The namespace of the Cluster or the installation. Default: that of the context. For Kubernetes objects that are
    /// stored in etcd, pass --object-namespace
    #[arg(short, long, global = true, overrides_with = "namespace")]
    pub namespace: Option<String>,

    /// The kubeconfig context to use
    #[arg(long, global = true, value_name = "NAME", overrides_with = "context")]
    pub context: Option<String>,

    /// The kubeconfig file to use. Default: KUBECONFIG, or ~/.kube/config
    #[arg(long, global = true, value_name = "FILE", overrides_with = "kubeconfig",
          value_hint = clap::ValueHint::FilePath, value_parser = OsStringValueParser::new().map(credentials::at_home))]
    pub kubeconfig: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show whether clients are served, whether the data is protected, and what to do next
    Status(StatusArgs),
    /// Show the question that the operator is waiting on, and record your answer
    Resolve(ResolveArgs),
    /// Replace the credentials of one user, or of all clients, after a leak
    Rotate(RotateArgs),
    /// Run etcdctl as root against the cluster or one member
    Ctl(CtlArgs),
    /// Take a backup now, and wait until it is stored
    Backup(BackupArgs),
    /// Restore the newest backup on trial now, and wait for the result
    Drill(DrillArgs),
    /// List every change of a key or a prefix with its revision and time
    History(SidecarArgs),
    /// List the keys that differ between two moments
    Diff(SidecarArgs),
    /// List the keys as they were at a revision or a time
    Keys(SidecarArgs),
    /// Print a key's value as it was at a revision or a time
    Get(SidecarArgs),
    /// Show what takes up the space in the database, and what would free it
    Usage(SidecarArgs),
    /// Restore some keys as they were at a revision or a time
    PutBack(SidecarArgs),
    /// Restore the whole cluster in place, or as a new cluster. For the chart etcd-backup, only print the steps
    Restore(RestoreArgs),
    /// Serve a page with the cluster's history on localhost
    Ui(UiArgs),
    /// Print a completion script for `kubectl-etcd`. For `kubectl etcd`, link it as kubectl_complete-etcd
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    Json,
    Yaml,
}

#[derive(Debug, clap::Args)]
pub(crate) struct StatusArgs {
    /// The name of the Cluster, or of an installation of the chart etcd-backup. Default: one line for each Cluster
    pub cluster: Option<String>,

    /// Print one line for each Cluster of all namespaces
    #[arg(short = 'A', long, conflicts_with = "cluster")]
    pub all_namespaces: bool,

    /// Print the Cluster object or the installation's status, with what needs attention in the field `attention`
    #[arg(short, long, value_name = "FORMAT")]
    pub output: Option<Format>,

    /// Exit with 1 unless the last line is "Nothing needs attention.", or would be for each Cluster
    #[arg(long)]
    pub strict: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ResolveArgs {
    /// The name of the Cluster
    pub cluster: String,

    /// The name of a choice, to record it without being asked
    pub choice: Option<String>,

    /// Print the questions and the recorded choice in this format
    #[arg(short, long, value_name = "FORMAT")]
    pub output: Option<Format>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct CtlArgs {
    /// The name of the Cluster
    pub cluster: String,

    /// Talk only to the member in this pod
    #[arg(long, value_name = "POD")]
    pub member: Option<String>,

    /// The arguments of etcdctl
    #[arg(last = true, required = true)]
    pub args: Vec<String>,
}

/// For commands that start something and follow it.
#[derive(Debug, clap::Args)]
pub(crate) struct Following {
    /// How long to wait. The work continues after that
    #[arg(long, value_name = "DURATION", default_value = "1h")]
    pub timeout: SignedDuration,

    /// Print the result in this format
    #[arg(short, long, value_name = "FORMAT")]
    pub output: Option<Format>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct BackupArgs {
    /// The name of the Cluster, or of an installation of the chart etcd-backup
    pub cluster: String,

    /// The name of the Backup object. Default: generated
    #[arg(long)]
    pub name: Option<String>,

    /// Protect the backup from retention
    #[arg(long)]
    pub keep: bool,

    #[command(flatten)]
    pub following: Following,
}

#[derive(Debug, clap::Args)]
pub(crate) struct DrillArgs {
    /// The name of the Cluster, or of an installation of the chart etcd-backup
    pub cluster: String,

    #[command(flatten)]
    pub following: Following,
}

#[derive(Debug, clap::Args)]
pub(crate) struct RotateArgs {
    /// The name of the Cluster
    pub cluster: String,

    /// A name in spec.auth.users. Default: the client CA and all clients' passwords
    pub user: Option<String>,

    /// Do not ask
    #[arg(short, long)]
    pub yes: bool,

    /// How long to wait. The rotation continues after that
    #[arg(long, value_name = "DURATION", default_value = "1h")]
    pub timeout: SignedDuration,
}

#[derive(Debug, clap::Args)]
pub(crate) struct SidecarArgs {
    /// The name of the Cluster, or of an installation of the chart etcd-backup
    pub cluster: String,

    /// Keys and flags, such as --prefix /shop/ --at '10m ago' -o json
    #[arg(allow_hyphen_values = true, trailing_var_arg = true)]
    pub args: Vec<OsString>,
}

#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("source").required(true).multiple(true))]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct RestoreArgs {
    /// The name of the Cluster, or of an installation of the chart etcd-backup
    pub cluster: String,

    /// A revision, or a time such as 2026-11-24T03:00:00Z or '10m ago'
    #[arg(long, group = "source", value_name = "MOMENT", allow_hyphen_values = true)]
    pub at: Option<String>,

    /// A backup's ID, or the name of a Backup object. Without --at, that backup alone is restored. With --at, the
    /// restore starts from it, as for a revision that was written twice
    #[arg(long, group = "source", value_name = "ID")]
    pub backup: Option<String>,

    /// UID of the cluster that was backed up, if several clusters had the name. Alone: its newest data
    #[arg(long, group = "source", conflicts_with = "from_file")]
    pub uid: Option<String>,

    /// With --uid alone, restore from spec.backup.copy instead of the first store
    #[arg(long, requires = "uid", conflicts_with_all = ["at", "backup", "from_file"])]
    pub from_copy: bool,

    /// Upload this snapshot file to the cluster's store, and restore it; - for standard input
    #[arg(long, group = "source", value_name = "FILE", conflicts_with_all = ["at", "backup"])]
    pub from_file: Option<PathBuf>,

    /// Create a new cluster with this name, and leave CLUSTER as it is
    #[arg(long, value_name = "NAME", conflicts_with = "without_passwords")]
    pub into: Option<String>,

    /// Refuse if this may not be the data that you mean. --strict=false accepts all doubts
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub strict: Option<bool>,

    /// Leave out all leases and their keys, such as locks and leader keys. With =false, former holders get
    /// their locks back
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub skip_leased: Option<bool>,

    /// If that exact state is not stored, use the last one before it
    #[arg(long)]
    pub allow_inexact: bool,

    /// Restore data without authentication into a cluster that has it
    #[arg(long)]
    pub without_passwords: bool,

    /// Change nothing. Show what would change, or with -o print the manifest
    #[arg(long, value_name = "client", num_args = 0..=1, require_equals = true, default_missing_value = "client",
          value_parser = ["client"], hide_possible_values = true)]
    pub dry_run: Option<String>,

    /// Do not compare the data first, and do not ask
    #[arg(short, long)]
    pub yes: bool,

    /// Start the restore, and do not wait for it
    #[arg(long)]
    pub no_wait: bool,

    #[command(flatten)]
    pub following: Following,
}

impl RestoreArgs {
    /// `None` if the user has not chosen.
    pub fn skips_leased(&self) -> Option<bool> {
        self.skip_leased.or(self.strict.filter(|is_strict| !is_strict))
    }
}

#[derive(Debug, clap::Args)]
pub(crate) struct UiArgs {
    /// The name of the Cluster, or of an installation of the chart etcd-backup
    pub cluster: String,

    /// The port on localhost. Default: a free one
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    pub port: u16,

    /// Only print the address, and do not open a browser
    #[arg(long)]
    pub no_browser: bool,

    /// The API server's encryption configuration on this machine, to show values that are encrypted at rest. Repeatable
    #[arg(long, value_name = "FILE")]
    pub encryption_config: Vec<PathBuf>,

    /// The API server's --etcd-prefix, if it is not the default. Repeatable
    #[arg(long, value_name = "PREFIX")]
    pub etcd_prefix: Vec<String>,
}

/// Moves kubectl's flags to the front. They may stand anywhere before `--`, also among arguments for the sidecar.
pub(crate) fn arranged(all: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    const FLAGS: [&str; 4] = ["-n", "--namespace", "--context", "--kubeconfig"];
    let mut all = all.into_iter().peekable();
    let (mut front, mut rest): (Vec<_>, _) = (all.next().into_iter().collect(), Vec::new());
    while let Some(word) = all.next_if(|word| word != "--") {
        let text = word.to_string_lossy();
        let has_value = text.split_once('=').is_some_and(|(flag, _)| FLAGS.contains(&flag));
        if FLAGS.contains(&&*text) && all.peek().is_some() {
            front.push(word);
            front.extend(all.next());
        } else if has_value || text.len() > 2 && text.starts_with("-n") {
            front.push(word);
        } else {
            rest.push(word);
        }
    }
    front.into_iter().chain(rest).chain(all).collect()
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_help_fits_on_a_screen_and_its_examples_parse() {
        assert_eq!(help::faults(&Args::command(), HELP), [""; 0]);
    }

    fn parsed(line: &str) -> Args {
        Args::try_parse_from(arranged(line.split(' ').map(OsString::from))).unwrap()
    }

    #[test]
    fn the_flags_of_kubectl_are_found_among_those_for_the_sidecar() {
        for line in [
            "e history kv --prefix /a -n shop --context=far -o json",
            "e -nshop history --context far kv --prefix /a -o json",
            "e history kv -n other --namespace shop --prefix /a -o json --context far",
        ] {
            let Args { command: Command::History(args), connection } = parsed(line) else {
                unreachable!("{line}")
            };
            let selected = (connection.namespace.as_deref(), connection.context.as_deref());
            assert_eq!(selected, (Some("shop"), Some("far")), "{line}");
            assert_eq!(args.cluster, "kv");
            assert_eq!(args.args, ["--prefix", "/a", "-o", "json"], "{line}");
        }
    }

    #[test]
    fn nothing_after_two_dashes_selects_a_namespace() {
        let Args { command: Command::Get(args), connection } =
            parsed("e get kv -- secret/db -n shop")
        else {
            unreachable!()
        };
        assert_eq!(connection.namespace, None);
        assert_eq!(args.args, ["secret/db", "-n", "shop"]);
    }

    #[test]
    fn etcdctl_gets_everything_after_two_dashes() {
        let Args { command: Command::Ctl(args), connection } =
            parsed("e ctl kv -n shop --member kv-0001 -- put -n --context=x --member -h -- -1")
        else {
            unreachable!()
        };
        assert_eq!((connection.namespace.as_deref(), connection.context), (Some("shop"), None));
        assert_eq!(args.member.as_deref(), Some("kv-0001"));
        assert_eq!(args.args, ["put", "-n", "--context=x", "--member", "-h", "--", "-1"]);
    }

    #[test]
    fn a_restore_needs_exactly_one_source() {
        for line in ["e restore kv", "e restore kv --at 8 --from-file f"] {
            assert!(Args::try_parse_from(line.split(' ')).is_err(), "{line}");
        }
        parsed("e restore kv --at 8 --dry-run -o yaml");
        parsed("e restore kv --at 8 --dry-run=client");
    }
}
