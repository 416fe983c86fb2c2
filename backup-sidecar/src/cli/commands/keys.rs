//! `keys`: lists the keys at a moment.

use super::state::{State, text};
use crate::cli::args::{ScopeArgs, StoreArgs};
use crate::cli::output;

#[derive(Debug, clap::Args)]
pub(crate) struct KeysArgs {
    /// A revision of etcd, a time such as 2026-11-24T03:00:00Z, or `latest`
    #[arg(long, value_name = "REVISION|TIME", default_value = archive::layout::LATEST)]
    pub at: archive::timeline::Moment,

    /// Only keys that begin with this
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub prefix: String,

    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: KeysArgs) -> anyhow::Result<()> {
    let state = State::fetch(&args.store, &args.scope, args.at).await?;
    let keys = state.keys(&args.prefix).await?;
    let live = keys.iter().filter(|(_, row)| !row.is_deletion);
    if args.store.json {
        let key = |(key, row): (&Vec<u8>, &snapshot::Record)| {
            serde_json::json!({
                "key": text(key), "createRevision": row.create_revision, "modRevision": row.mod_revision,
                "version": row.version, "lease": row.lease
            })
        };
        return output::json(&live.map(key).collect::<Vec<_>>());
    }
    for (key, _) in live {
        output::line(text(key))?;
    }
    Ok(())
}
