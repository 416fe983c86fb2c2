//! `get`: prints the value of a key at a moment.

use std::ffi::OsString;
use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;

use anyhow::bail;
use archive::layout::LATEST;
use archive_reader::{Target, input, parse_key, printable, show_key};
use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::json;

use super::moment::{self, ChoiceArgs, announce, blocking};
use super::{keys::Key, opened::Opened, selection};
use crate::cli::args::{ScopeArgs, SourceArgs};
use crate::cli::{output, progress::Bar};

#[derive(Debug, clap::Args)]
pub(crate) struct GetArgs {
    #[arg(required_unless_present = "key_from", help = selection::KEY_HELP)]
    pub key: Option<OsString>,

    #[arg(long, value_name = "FILE", conflicts_with = "key", help = selection::KEY_FROM_HELP)]
    pub key_from: Option<PathBuf>,

    #[arg(long, value_name = "MOMENT", default_value = LATEST, value_parser = input::moment,
          allow_hyphen_values = true, help = moment::HELP)]
    pub at: Target,

    #[command(flatten)]
    pub choice: ChoiceArgs,
    #[command(flatten)]
    pub store: SourceArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: GetArgs) -> anyhow::Result<()> {
    let raw = args.key.unwrap_or_default().into_encoded_bytes();
    let key = args.key_from.as_deref().map_or_else(|| Ok(parse_key(&raw)), selection::key_from)?;
    let opened = Opened::new(&args.store, &args.scope).await?;
    let mut plan = opened.plan(args.choice.lenient(args.at)?).await?;
    let keyspace = opened.keyspace(&mut plan).await?;
    let (shown, bar) =
        (show_key(&key).into_owned(), Bar::new("looking for the key", opened.is_quiet));
    let found = blocking(move || match keyspace.get(&key)? {
        // Earlier releases knew no escapes.
        None if raw != key && !raw.is_empty() => Ok(keyspace.get(&raw)?),
        found => Ok(found),
    });
    let found = found.await?;
    drop(bar);
    let row = match found {
        Some(row) if !row.is_deletion => row,
        found => {
            plan.warnings.iter().chain(&plan.inexact).for_each(output::warn);
            let deleted =
                found.map(|row| format!("it was deleted in revision {}; ", row.mod_revision));
            bail!(
                "there was no key \"{shown}\" at {plan}; {}see `history` and `keys`",
                deleted.unwrap_or_default()
            );
        }
    };
    announce("using", &plan);
    if args.store.json {
        let text = str::from_utf8(&row.value).ok();
        let mut more = json!({"revision": plan.revision, "time": plan.time, "inexact": plan.inexact, "value": text});
        if text.is_none() {
            more = output::merged(more, json!({"valueBase64": STANDARD.encode(&row.value)}));
        }
        return output::json(&output::merged(json!(Key::from(&row)), more));
    }
    if io::stdout().is_terminal() {
        return output::line(printable(row.value.strip_suffix(b"\n").unwrap_or(&row.value)));
    }
    // The exact bytes, so that they can be piped into `etcdctl put`.
    let mut out = io::stdout().lock();
    out.write_all(&row.value)?;
    Ok(out.flush()?)
}
