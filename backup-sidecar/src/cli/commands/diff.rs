//! `diff`: lists the keys that differ between two moments.

use std::ffi::OsString;

use anyhow::ensure;
use archive::layout::LATEST;
use archive_reader::{Difference, RestorePlan, Target, differences, input};

use super::moment::{self, ChoiceArgs, announce, blocking};
use super::{opened::Opened, selection};
use crate::cli::args::{ScopeArgs, SourceArgs};
use crate::cli::{output, progress::Bar};

#[derive(Debug, clap::Args)]
pub(crate) struct DiffArgs {
    #[arg(long, visible_alias = "at", value_name = "MOMENT", value_parser = input::moment,
          allow_hyphen_values = true, help = moment::HELP)]
    pub from: Target,

    /// A later moment
    #[arg(long, value_name = "MOMENT", default_value = LATEST, value_parser = input::moment,
          allow_hyphen_values = true)]
    pub to: Target,

    #[arg(long, value_name = "PREFIX", default_value = "", help = selection::PREFIX_HELP)]
    pub prefix: Vec<OsString>,

    #[command(flatten)]
    pub choice: ChoiceArgs,
    #[command(flatten)]
    pub store: SourceArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: DiffArgs) -> anyhow::Result<()> {
    let opened = Opened::new(&args.store, &args.scope).await?;
    let mut from = opened.plan(args.choice.lenient(args.from)?).await?;
    let mut to = opened.plan(args.choice.lenient(args.to)?).await?;
    check_order(&from, &to)?;
    let rows = async |plan: &mut RestorePlan| {
        let (keyspace, selection) =
            (opened.keyspace(plan).await?, selection::prefixes(&args.prefix));
        let _bar = Bar::new("sorting keys", opened.is_quiet);
        blocking(move || Ok(keyspace.rows(&selection, true)?)).await
    };
    // One after the other, because each needs disk space for a database.
    let (before, after) = (rows(&mut from).await?, rows(&mut to).await?);
    // Damage may have shortened `latest`.
    check_order(&from, &to)?;
    announce("from", &from);
    announce("to", &to);
    let (is_json, width) = (args.store.json, to.revision.to_string().len().max("REVISION".len()));
    blocking(move || {
        let all = differences(before, after)?;
        if is_json {
            return output::json(&output::Streamed::new(all));
        }
        let row = move |revision: &str, change: &str, key: &str| {
            format!("{revision:<width$}  {change:<7}  {key}")
        };
        output::line(row("REVISION", "CHANGE", "KEY"))?;
        output::lines(all.map(|one| {
            one.map(|Difference { change, key, revision, .. }| {
                row(
                    &revision.map_or_else(|| "?".to_owned(), |it| it.to_string()),
                    change.word(),
                    &key.key,
                )
            })
        }))
    })
    .await
}

fn check_order(from: &RestorePlan, to: &RestorePlan) -> anyhow::Result<()> {
    let (from, to) = (from.revision, to.revision);
    ensure!(from <= to, "--from is revision {from} and --to is revision {to}; swap them");
    Ok(())
}
