//! `diff`: lists the keys that differ between two moments.

mod patch;

use std::sync::Arc;

use anyhow::ensure;
use archive::formats::layout::LATEST;
use archive_reader::{Difference, Keyspace, RestorePlan, Rows, Target, Values, differences, input};
use serde::Serialize;

use crate::flags::args::{ScopeArgs, SourceArgs};
use crate::flags::at_rest::AtRestArgs;
use crate::reading::moment::{self, ChoiceArgs, announce, blocking};
use crate::reading::opened::Opened;
use crate::reading::selection::objects::Unmatched;
use crate::reading::selection::{FilterArgs, Selected};
use crate::terminal::output;
use crate::terminal::progress::Bar;

use patch::Patches;

#[derive(Debug, clap::Args)]
pub(crate) struct DiffArgs {
    #[arg(long, visible_alias = "at", value_name = "MOMENT", value_parser = input::moment,
          allow_hyphen_values = true, help = moment::HELP)]
    pub from: Target,

    /// A later moment
    #[arg(long, value_name = "MOMENT", default_value = LATEST, value_parser = input::moment,
          allow_hyphen_values = true)]
    pub to: Target,

    /// Also show what changed inside each value, including Secrets. Kubernetes objects are compared as YAML
    #[arg(short, long)]
    pub patch: bool,

    #[command(flatten)]
    pub filter: FilterArgs,
    #[command(flatten)]
    pub at_rest: AtRestArgs,
    #[command(flatten)]
    pub choice: ChoiceArgs,
    #[command(flatten)]
    pub store: SourceArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

/// The selected keys at one moment.
struct Side {
    rows: Rows,
    /// Only with `--patch`.
    values: Option<Values>,
    unmatched: Unmatched,
}

#[derive(Serialize)]
struct Row {
    #[serde(flatten)]
    difference: Difference,
    #[serde(skip_serializing_if = "Option::is_none")]
    patch: Option<String>,
}

pub(super) async fn run(args: DiffArgs) -> anyhow::Result<()> {
    let at_rest = args.at_rest.read()?;
    let (mut selected, naming) = args.filter.read()?;
    let opened = Opened::choosing(&args.store, &args.scope, args.choice).await?;
    let mut from = opened.plan(args.choice.lenient(args.from)?).await?;
    let mut to = opened.plan(args.choice.lenient(args.to)?).await?;
    let check = |from: &RestorePlan, to: &RestorePlan| {
        opened.check_end(from, args.choice)?;
        opened.check_end(to, args.choice)?;
        check_order(from, to)
    };
    check(&from, &to)?;
    let naming = naming.learn_at(&opened, &to).await?.learn_at(&opened, &from).await?;
    selected.named.extend(naming.clone().finish()?);
    // One after the other, because each needs disk space for a database.
    let unmatched = Unmatched(selected.named.clone());
    let keyspace = Arc::new(opened.keyspace(&mut from).await?);
    naming.check_other_prefixes(&keyspace, args.choice.strict).await?;
    let before = side(&opened, keyspace, &selected, unmatched, args.patch).await?;
    let keyspace = Arc::new(opened.keyspace(&mut to).await?);
    let after = side(&opened, keyspace, &selected, before.unmatched, args.patch).await?;
    // Damage may have shortened `latest`.
    check(&from, &to)?;
    announce("from", &from);
    announce("to", &to);
    after.unmatched.warn("at either moment");
    let (is_json, width) = (args.store.json, to.revision.to_string().len().max("REVISION".len()));
    blocking(move || {
        let values = before.values.zip(after.values);
        let mut patches =
            values.map(|(before, after)| Patches::new(before, after, at_rest)).transpose()?;
        let all = differences(before.rows, after.rows)?.map(|difference| {
            let difference = difference?;
            let patch = patches.as_mut().map(|all| all.take(&difference)).transpose()?;
            Ok(Row { difference, patch })
        });
        if is_json { output::json(&output::Streamed::new(all)) } else { table(all, width) }
    })
    .await
}

async fn side(
    opened: &Opened,
    keyspace: Arc<Keyspace>,
    selected: &Selected,
    mut unmatched: Unmatched,
    with_values: bool,
) -> anyhow::Result<Side> {
    let selection = selected.selection();
    let _bar = Bar::new("sorting keys", opened.is_quiet);
    blocking(move || {
        if !unmatched.0.is_empty() {
            keyspace.records(&selection, |record| {
                unmatched.see(&record.key);
                Ok(())
            })?;
        }
        let values = with_values.then(|| keyspace.values(&selection)).transpose()?;
        Ok(Side { rows: keyspace.rows(&selection, true)?, values, unmatched })
    })
    .await
}

fn table(all: impl Iterator<Item = anyhow::Result<Row>>, width: usize) -> anyhow::Result<()> {
    let line =
        |revision: &str, change: &str, key: &str| format!("{revision:<width$}  {change:<7}  {key}");
    output::line(line("REVISION", "CHANGE", "KEY"))?;
    output::lines(all.map(|row| {
        row.map(|Row { difference: Difference { change, key, revision, .. }, patch }| {
            let revision = revision.map_or_else(|| "?".to_owned(), |it| it.to_string());
            let patch = patch.map_or_default(|patch| format!("\n{patch}"));
            line(&revision, change.word(), &key.key) + &patch
        })
    }))
}

fn check_order(from: &RestorePlan, to: &RestorePlan) -> anyhow::Result<()> {
    let (from, to) = (from.revision, to.revision);
    ensure!(from <= to, "--from is revision {from} and --to is revision {to}; swap them");
    Ok(())
}
