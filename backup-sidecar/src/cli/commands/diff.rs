//! `diff`: lists what changed between two moments.

use anyhow::ensure;
use snapshot::Record;

use super::state::{Keys, State, text};
use crate::cli::args::{ScopeArgs, StoreArgs};
use crate::cli::output;

/// What happened to a key, and when.
struct Change<'a> {
    /// `None` if etcd has compacted the deletion.
    revision: Option<u64>,
    what: &'static str,
    key: &'a [u8],
}

#[derive(Debug, clap::Args)]
pub(crate) struct DiffArgs {
    /// A revision of etcd, or a time such as 2026-11-24T03:00:00Z
    #[arg(long, value_name = "REVISION|TIME")]
    pub from: archive::timeline::Moment,

    /// A later revision or time, or `latest`
    #[arg(long, value_name = "REVISION|TIME", default_value = archive::layout::LATEST)]
    pub to: archive::timeline::Moment,

    /// Only keys that begin with this
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub prefix: String,

    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: DiffArgs) -> anyhow::Result<()> {
    let fetch = async |at| {
        let state = State::fetch(&args.store, &args.scope, at).await?;
        anyhow::Ok((state.found.revision, state.keys(&args.prefix).await?))
    };
    // Fetch sequentially, because each fetch needs disk space for a database.
    let ((from, before), (to, after)) = (fetch(args.from).await?, fetch(args.to).await?);
    ensure!(from <= to, "--from is revision {from} and --to is revision {to}; exchange them");
    let mut changes = changes(&before, &after);
    changes.sort_by_key(|change| (change.revision, change.key));
    if args.store.json {
        let change = |Change { revision, what, key }: &Change<'_>| serde_json::json!({"revision": revision, "change": what, "key": text(key)});
        return output::json(&changes.iter().map(change).collect::<Vec<_>>());
    }
    let row = |Change { revision, what, key }: &Change<'_>| {
        let revision = revision.map_or_else(|| "?".to_owned(), |revision| revision.to_string());
        [revision, (*what).to_owned(), text(key)]
    };
    output::table(["REVISION", "CHANGE", "KEY"], &changes.iter().map(row).collect::<Vec<_>>())
}

/// Returns the last change of each key.
fn changes<'a>(before: &'a Keys, after: &'a Keys) -> Vec<Change<'a>> {
    let is_live = |row: &&Record| !row.is_deletion;
    let changed = after.iter().filter_map(|(key, row)| {
        let earlier = before.get(key).filter(is_live);
        let what = match earlier {
            Some(earlier) if earlier.mod_revision == row.mod_revision => return None,
            Some(_) if row.is_deletion => "deleted",
            Some(earlier) if earlier.create_revision != row.create_revision => "replaced",
            Some(_) => "changed",
            None if row.is_deletion => return None,
            None => "created",
        };
        Some(Change { revision: Some(row.mod_revision), what, key })
    });
    let is_gone = |(key, row): &(&Vec<u8>, &Record)| is_live(row) && !after.contains_key(*key);
    let gone = before.iter().filter(is_gone);
    let gone = gone.map(|(key, _)| Change { revision: None, what: "deleted", key });
    changed.chain(gone).collect()
}
