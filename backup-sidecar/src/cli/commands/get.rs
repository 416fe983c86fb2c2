//! `get`: prints the value of a key at a moment.

use std::io::{self, Write};

use anyhow::Context;

use super::state::State;
use crate::cli::args::{ScopeArgs, StoreArgs};
use crate::cli::output;

#[derive(Debug, clap::Args)]
pub(crate) struct GetArgs {
    /// The key
    pub key: String,

    /// A revision of etcd, a time such as 2026-11-24T03:00:00Z, or `latest`
    #[arg(long, value_name = "REVISION|TIME", default_value = archive::layout::LATEST)]
    pub at: archive::timeline::Moment,

    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: GetArgs) -> anyhow::Result<()> {
    let state = State::fetch(&args.store, &args.scope, args.at).await?;
    let revision = state.found.revision;
    let found = state.key(&args.key).await?;
    let row = found.with_context(|| {
        format!("there was no key {:?} at revision {revision}; see `keys`", args.key)
    })?;
    if args.store.json {
        return output::json(&serde_json::json!({
            "key": args.key, "revision": revision, "createRevision": row.create_revision,
            "modRevision": row.mod_revision, "version": row.version, "lease": row.lease,
            "value": String::from_utf8(row.value).ok()
        }));
    }
    // Print the exact bytes, so that they can be piped into `etcdctl put`.
    let mut out = io::stdout().lock();
    out.write_all(&row.value)?;
    Ok(out.flush()?)
}
