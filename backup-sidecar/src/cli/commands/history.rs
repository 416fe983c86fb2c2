//! `history`: lists every stored change of some keys, or sums them up.

mod print;

use std::sync::Arc;

use anyhow::{Context, ensure};
use archive::choosing::moment::Moment;
use archive_reader::{Target, input};
use jiff::{SignedDuration, Timestamp};
use tokio::sync::mpsc;

use self::print::{Counts, Reading};
use crate::clock::now;
use crate::flags::args::{ScopeArgs, SourceArgs};
use crate::reading::moment::{ChoiceArgs, announce, blocking};
use crate::reading::opened::{Opened, temporary_folder};
use crate::reading::selection::SelectionArgs;
use crate::reading::selection::objects::{Unmatched, hint};
use crate::terminal::output;
use crate::terminal::progress::Bar;

/// Events that wait for the output. A key may have megabytes.
const WAITING: usize = 8;
/// An active log gets a piece at least once a minute, even while no client writes to etcd.
const LONGEST_PAUSE: SignedDuration = SignedDuration::from_mins(2);

#[derive(Debug, clap::Args)]
pub(crate) struct HistoryArgs {
    #[command(flatten)]
    pub selection: SelectionArgs,

    /// Only changes after this revision or time. Default: from the backup that the change log starts with, or from the
    /// oldest backup if there is no log
    #[arg(long, value_name = "MOMENT", value_parser = input::moment, allow_hyphen_values = true)]
    pub from: Option<Target>,

    /// Only changes up to this revision or time
    #[arg(long, visible_alias = "at", value_name = "MOMENT", value_parser = input::moment,
          allow_hyphen_values = true)]
    pub to: Option<Target>,

    /// Print one line for each burst of changes below a prefix. Selects all keys by default
    #[arg(long)]
    pub summary: bool,

    /// Leave out the writes. Selects all keys by default
    #[arg(long)]
    pub only_deletions: bool,

    #[command(flatten)]
    pub choice: ChoiceArgs,
    #[command(flatten)]
    pub store: SourceArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(mut args: HistoryArgs) -> anyhow::Result<()> {
    if args.summary || args.only_deletions {
        args.selection.default_to_all();
    }
    let (mut selected, mut naming) = args.selection.read()?;
    let opened = Opened::choosing(&args.store, &args.scope, args.choice).await?;
    let bound = async |verb, at: Option<Target>, choice: ChoiceArgs| {
        let Some(at) = at else { return anyhow::Ok(None) };
        let plan = opened.plan(choice.lenient(at)?).await?;
        opened.check_end(&plan, choice)?;
        announce(verb, &plan);
        Ok(Some(plan))
    };
    // A summary that starts a little earlier misleads nobody.
    let start =
        ChoiceArgs { allow_inexact: args.summary || args.choice.allow_inexact, ..args.choice };
    let from = match bound("after", args.from, start).await {
        Err(_) if Box::pin(precedes_all(&opened, args.from)).await => None,
        from => from?,
    };
    let to = bound("up to", args.to, args.choice).await?;
    if to.is_none() && !naming.is_complete() {
        let latest = opened.plan(args.choice.lenient(Target::default())?).await?;
        naming = naming.learn_at(&opened, &latest).await?;
    }
    for plan in to.iter().chain(&from) {
        naming = naming.learn_at(&opened, plan).await?;
    }
    selected.named.extend(naming.finish()?);
    let (selection, unmatched) = (selected.selection(), Unmatched(selected.named));
    let (folder, (events, received)) = (temporary_folder()?, mpsc::channel(WAITING));
    let bar = Arc::new(Bar::new("reading the history", opened.is_quiet));
    let mut reading = Reading {
        events: received,
        bar: bar.clone(),
        only_deletions: args.only_deletions,
        has_start: from.is_some(),
        file: args.store.file.is_some().then(|| opened.reader.source().name()),
        unmatched,
        counts: Counts::default(),
    };
    let (print, is_json) =
        (if args.summary { print::summary } else { print::changes }, args.store.json);
    let printing = tokio::spawn(blocking(move || {
        print(&mut reading, is_json).map(|()| (reading.counts, reading.unmatched))
    }));
    let on_progress = |done, total| bar.bytes(done, total);
    let bounds = [from.as_ref(), to.as_ref()];
    let read = opened.reader.history(&selection, bounds, folder.path(), &on_progress, events).await;
    // A failed output stops the reading, so it is the cause.
    let (Counts { changes, damaged, inaccessible, gaps, .. }, unmatched) = printing.await??;
    bar.clear();
    read?;
    ensure!(
        damaged == 0,
        "the history is incomplete, because the change log is damaged; see `verify`"
    );
    ensure!(
        inaccessible == 0,
        "the history is incomplete, because the store does not return some objects"
    );
    ensure!(
        gaps == 0 || args.choice.allow_inexact,
        "the history is incomplete, because etcd had compacted a part of it; to accept that, pass --allow-inexact"
    );
    if to.is_none() {
        report_end(&opened, args.choice).await?;
    }
    unmatched.warn("among the changes in those revisions");
    if changes == 0 && unmatched.0.is_empty() {
        let advice = |key: &Vec<u8>| format!("; for a prefix, pass --prefix{}", hint(key));
        let advice = selected.keys.first().map_or_default(advice);
        let change = if args.only_deletions { "deletion of" } else { "change to" };
        output::note(format!("no {change} these keys is stored in those revisions{advice}"));
    }
    Ok(())
}

/// Whether this is a time before anything that is stored. The history then starts as it does without `--from`.
async fn precedes_all(opened: &Opened, from: Option<Target>) -> bool {
    let Some(from @ Target { moment: Some(Moment::Time(time)), .. }) = from else { return false };
    let earlier = opened.reader.plan(Target { or_earlier: true, ..from }).await;
    matches!(earlier, Err(archive_reader::Error::NoBackup(_)))
        && opened
            .reader
            .catalog()
            .await
            .is_ok_and(|catalog| catalog.backups.iter().all(|backup| time < backup.id.start()))
}

/// Says where the stored history ends, because etcd may have later changes.
async fn report_end(opened: &Opened, choice: ChoiceArgs) -> anyhow::Result<()> {
    let latest = choice.lenient(Target::new(None, Some(Moment::Latest)))?;
    let plan = opened.plan(latest).await.context("the latest changes may be missing")?;
    choice.check(&plan)?;
    plan.warnings.iter().map(|it| &it.text).chain(&plan.inexact).for_each(output::warn);
    let Some(time) = plan.time else { return Ok(()) };
    let end =
        format!("the history ends at revision {} as of {}", plan.revision, output::time(time));
    if is_stale(time) {
        output::warn(format!("{end}; later changes are not stored"));
    } else {
        output::note(end);
    }
    Ok(())
}

/// Whether a change log that is being written would have stored a later time by now.
pub(super) fn is_stale(time: Timestamp) -> bool {
    now().duration_since(time) > LONGEST_PAUSE
}
