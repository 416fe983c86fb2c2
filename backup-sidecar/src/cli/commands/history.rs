//! `history`: lists every stored change of some keys.

use std::io::IsTerminal;
use std::sync::Arc;

use anyhow::{Context, ensure};
use api::init_protocol::restore_report::REVISION_JUMP;
use archive::choosing::moment::Moment;
use archive_reader::{Change, Event, Target, input, parse_key};
use jiff::{SignedDuration, Timestamp};
use tokio::sync::mpsc;

use crate::clock::now;
use crate::flags::args::{ScopeArgs, SourceArgs};
use crate::reading::moment::{ChoiceArgs, announce, blocking};
use crate::reading::opened::{Opened, temporary_folder};
use crate::reading::selection::SelectionArgs;
use crate::reading::selection::objects::{Unmatched, hint};
use crate::terminal::output;
use crate::terminal::progress::Bar;

/// Events that wait for the output. A key may have megabytes.
const WAITING: usize = 16;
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

    #[command(flatten)]
    pub choice: ChoiceArgs,
    #[command(flatten)]
    pub store: SourceArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: HistoryArgs) -> anyhow::Result<()> {
    let (mut selected, mut naming) = args.selection.read()?;
    let opened = Opened::choosing(&args.store, &args.scope, args.choice).await?;
    let bound = async |verb, at: Option<Target>| {
        let Some(at) = at else { return anyhow::Ok(None) };
        let plan = opened.plan(args.choice.lenient(at)?).await?;
        opened.check_end(&plan, args.choice)?;
        announce(verb, &plan);
        Ok(Some(plan))
    };
    let (from, to) = (bound("after", args.from).await?, bound("up to", args.to).await?);
    if to.is_none() && !naming.is_complete() {
        let latest = opened.plan(args.choice.lenient(Target::default())?).await?;
        naming = naming.learn_at(&opened, &latest).await?;
    }
    for plan in to.iter().chain(&from) {
        naming = naming.learn_at(&opened, plan).await?;
    }
    selected.named.extend(naming.finish()?);
    let (selection, mut unmatched) = (selected.selection(), Unmatched(selected.named));
    let (folder, (events, received)) = (temporary_folder()?, mpsc::channel(WAITING));
    let bar = Arc::new(Bar::new("reading the history", opened.is_quiet));
    let (shown, is_json, has_start) = (bar.clone(), args.store.json, from.is_some());
    let file = args.store.file.is_some().then(|| opened.reader.source().name());
    let printing = tokio::spawn(blocking(move || {
        let counts = print(received, &shown, is_json, has_start, file.as_deref(), &mut unmatched)?;
        Ok((counts, unmatched))
    }));
    let on_progress = |done, total| bar.bytes(done, total);
    let bounds = [from.as_ref(), to.as_ref()];
    let read = opened.reader.history(&selection, bounds, folder.path(), &on_progress, events).await;
    // A failed output stops the reading, so it is the cause.
    let (Counts { changes, damaged, inaccessible, gaps }, unmatched) = printing.await??;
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
        let hint = selected.keys.first().map_or("", |key| hint(key));
        output::note(format!(
            "no change to these keys is stored in those revisions; for a prefix, pass --prefix{hint}"
        ));
    }
    Ok(())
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

fn may_have_jumped(revisions: &std::ops::RangeInclusive<u64>) -> bool {
    revisions.end().saturating_sub(*revisions.start()) > REVISION_JUMP / 2
}

/// How many events of each kind were printed.
struct Counts {
    changes: u64,
    damaged: u64,
    inaccessible: u64,
    /// Compacted revisions within the requested history.
    gaps: u64,
}

/// Without `has_start`, the requested history begins with whatever the first source has.
/// `file` is the name of the file that is read in place of a store.
fn print(
    mut events: mpsc::Receiver<Event>,
    bar: &Bar,
    is_json: bool,
    has_start: bool,
    file: Option<&str>,
    unmatched: &mut Unmatched,
) -> anyhow::Result<Counts> {
    let (mut count, mut damaged, is_terminal) = (0, 0, std::io::stdout().is_terminal());
    let (mut inaccessible, mut gaps, mut sources) = (0, 0, 0);
    let changes = std::iter::from_fn(|| events.blocking_recv()).filter_map(|event| {
        let note = match event {
            Event::Change(change) => {
                count += 1;
                if !unmatched.0.is_empty() {
                    unmatched.see(&parse_key(change.key.key.as_bytes()));
                }
                return Some(change);
            }
            Event::Reading { source, revisions } => {
                sources += 1;
                let source = file.unwrap_or(&source);
                format!("reading revisions {} to {} from {source}", revisions.start(), revisions.end())
            }
            Event::Compacted(revisions) if may_have_jumped(&revisions) => format!(
                "warning: revisions {} to {} were compacted, or skipped by a restore; any deletions and overwritten \
                 values among them are missing",
                revisions.start(),
                revisions.end(),
            ),
            Event::Compacted(revisions) => {
                gaps += u64::from(has_start || sources > 1);
                format!(
                "warning: etcd had compacted revisions {} to {} before {}, so their deletions and overwritten values \
                 are missing{}",
                revisions.start(),
                revisions.end(),
                if file.is_some() { "the file was written" } else { "that backup" },
                if file.is_some() { "" } else { "; `diff` between two backups shows deleted keys" },
            )}
            Event::Damaged(problem) => {
                damaged += 1;
                format!("warning: {problem}")
            }
            Event::Inaccessible(problem) => {
                inaccessible += 1;
                format!("warning: changes of these revisions are missing: {problem}")
            }
            Event::Restored => {
                "etcd was restored or replaced here, which may have undone the changes above".to_owned()
            }
        };
        bar.around(|| output::note(note));
        None
    });
    if is_json {
        let mut changes = changes.peekable();
        // Nothing is printed before the first change, in case the reading fails at once.
        changes.peek();
        output::json(&output::Streamed::new(changes.map(Ok::<_, !>)))?;
    } else {
        let row = |revision: &str, time: &str, change: &str, key: &str| {
            format!("{revision:<10}  {time:<20}  {change:<7}  {key}")
        };
        for (index, Change { change, key, revision, time, .. }) in changes.enumerate() {
            let heading = (index == 0).then(|| row("REVISION", "TIME", "CHANGE", "KEY") + "\n");
            let time = time.map_or_else(|| "?".to_owned(), output::time);
            let text = heading.unwrap_or_default()
                + &row(&revision.to_string(), &time, change.word(), &key.key);
            if is_terminal { bar.around(|| output::line(text))? } else { output::line(text)? }
        }
    }
    Ok(Counts { changes: count, damaged, inaccessible, gaps })
}
