//! The flags of `put-back`.

use archive_reader::{Target, input};

use super::preview::Token;
use super::revisions::Revisions;
use crate::flags::args::{EtcdArgs, ScopeArgs, SourceArgs};
use crate::flags::at_rest::AtRestArgs;
use crate::reading::moment::{self, ChoiceArgs};
use crate::reading::selection::SelectionArgs;

#[derive(Debug, clap::Args)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct PutBackArgs {
    #[command(flatten)]
    pub selection: SelectionArgs,

    #[arg(long, value_name = "MOMENT", value_parser = input::moment, allow_hyphen_values = true,
          help = moment::HELP, required_unless_present_any = ["file", "deleted", "revert"])]
    pub at: Option<Target>,

    /// Undo the changes of this revision, or of FIRST-LAST, and no others. Selects all keys by default. Exits with 1
    /// if it leaves a key alone because a client has written it since
    #[arg(long, value_name = "REVISIONS", conflicts_with_all = ["at", "deleted", "no_delete"])]
    pub revert: Option<Revisions>,

    /// With --revert: undo only the deletions. Each key gets the value that it had before its last deletion among them
    #[arg(long, requires = "revert", conflicts_with_all = ["at", "deleted"])]
    pub only_deletions: bool,

    /// With --revert: also revert the keys that a client has written since, and lose those writes
    #[arg(long, requires = "revert", conflicts_with_all = ["at", "deleted"])]
    pub overwrite: bool,

    /// Undo the last deletion of the named Kubernetes objects, such as namespace/shop, and bring back all that was
    /// deleted with them. It finds the moment unless you pass --at, and implies --no-delete
    #[arg(long, conflicts_with_all = ["prefix", "key_from", "all_namespaces"])]
    pub deleted: bool,

    /// Skip Kubernetes objects that cannot last, and check afterwards that the others stay. Exits with 1 if any are
    /// skipped or lost
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value_t = true, hide_possible_values = true, action = clap::ArgAction::Set)]
    pub settle: bool,

    /// The check of --settle ends when no object has been deleted for this long, at most 50
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = clap::value_parser!(u64).range(..=50))]
    pub settle_seconds: u64,

    /// Only bring back keys that are missing; delete and overwrite nothing
    #[arg(long)]
    pub no_delete: bool,

    /// Leave keys alone that have a lease now or had one at the moment, such as locks and leader keys. Exits with 1
    /// if you have named such a key
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value_t = true, hide_possible_values = true, action = clap::ArgAction::Set)]
    pub skip_leased: bool,

    /// Write the changes. If the same command was run without --yes on this machine, only what that preview showed is
    /// written. Without --yes, the changes are printed, and a terminal gets a prompt
    #[arg(long)]
    pub yes: bool,

    /// With --yes: write only what the preview with this token showed
    #[arg(long, value_name = "TOKEN", requires = "yes")]
    pub preview: Option<Token>,

    /// Write even if this etcd is not known to be the backed-up cluster or a restore of it
    #[arg(long)]
    pub allow_other_cluster: bool,

    #[command(flatten)]
    pub at_rest: AtRestArgs,
    #[command(flatten)]
    pub choice: ChoiceArgs,
    #[command(flatten)]
    pub etcd: EtcdArgs,
    #[command(flatten)]
    pub store: SourceArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}
