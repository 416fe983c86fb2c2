//! `keys`: lists the keys at a moment.

use archive_reader::{KeyName, Target, input, show_key};
use serde::Serialize;
use snapshot::Record;

use crate::flags::args::{ScopeArgs, SourceArgs};
use crate::reading::moment::{self, ChoiceArgs, announce, blocking};
use crate::reading::opened::Opened;
use crate::reading::selection::FilterArgs;
use crate::reading::selection::objects::Unmatched;
use crate::terminal::output;
use crate::terminal::progress::Bar;

#[derive(Debug, clap::Args)]
pub(crate) struct KeysArgs {
    #[arg(long, value_name = "MOMENT", value_parser = input::moment, allow_hyphen_values = true,
          help = format!("{}. Default: latest", moment::HELP))]
    pub at: Option<Target>,

    #[command(flatten)]
    pub filter: FilterArgs,
    #[command(flatten)]
    pub choice: ChoiceArgs,
    #[command(flatten)]
    pub store: SourceArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

/// A key in JSON.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Key {
    create_revision: u64,
    #[serde(flatten)]
    name: KeyName,
    lease: i64,
    mod_revision: u64,
    version: u64,
}

impl From<&Record> for Key {
    fn from(record: &Record) -> Self {
        let Record { create_revision, lease, mod_revision, version, .. } = *record;
        Self { create_revision, name: record.key.as_slice().into(), lease, mod_revision, version }
    }
}

pub(super) async fn run(args: KeysArgs) -> anyhow::Result<()> {
    let (mut selected, naming) = args.filter.read()?;
    let opened = Opened::choosing(&args.store, &args.scope, args.choice).await?;
    let (plan, keyspace) = opened.keys_at(args.at, args.choice).await?;
    announce("using", &plan);
    naming.check_other_prefixes(&keyspace, args.choice.strict).await?;
    selected.named.extend(naming.learn(&keyspace).await?.finish()?);
    let (selection, mut unmatched) = (selected.selection(), Unmatched(selected.named));
    let bar = Bar::new("sorting keys", opened.is_quiet);
    let rows = blocking(move || Ok(keyspace.rows(&selection, false)?)).await?;
    drop(bar);
    blocking(move || {
        let records = rows.map(|row| row.map(|row| row.record));
        let live = records.filter(|record| !record.as_ref().is_ok_and(|it| it.is_deletion));
        let live = live.inspect(|record| record.iter().for_each(|it| unmatched.see(&it.key)));
        if args.store.json {
            output::json(&output::Streamed::new(live.map(|it| it.map(|it| Key::from(&it)))))?;
        } else {
            output::lines(live.map(|record| record.map(|it| show_key(&it.key).into_owned())))?;
        }
        unmatched.warn(&format!("at revision {}", plan.revision));
        Ok(())
    })
    .await
}
