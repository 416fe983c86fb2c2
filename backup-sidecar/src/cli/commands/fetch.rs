//! `fetch`: writes the database of a backup or a moment into a file.

use std::fs::File;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use archive::timeline::{Moment, OtherUsers};
use archive_reader::{DatabaseFile, RestorePlan, Target, input};
use tempfile::TempDir;

use crate::error::Usage;
use crate::flags::args::{ScopeArgs, SourceArgs};
use crate::reading::moment::{self, ChoiceArgs, announce, blocking};
use crate::reading::opened::{Opened, private_folder};
use crate::terminal::output;
use crate::terminal::progress::Bar;

#[derive(Debug, clap::Args)]
pub(crate) struct FetchArgs {
    /// The backup, as `list` shows it, or `latest`, which includes the change log. Optional with --at
    #[arg(required_unless_present_any = ["revision", "time", "file"])]
    pub id: Option<String>,

    /// The same as --at with a revision
    #[arg(long, value_name = "N", conflicts_with = "time")]
    pub revision: Option<u64>,

    #[arg(long, group = "time", value_name = "MOMENT", value_parser = input::moment,
          allow_hyphen_values = true, help = moment::HELP)]
    pub at: Option<Target>,

    /// Like --at, but if the archive has no change log, a time means the last backup before it, with a warning
    #[arg(long = "time", group = "time", value_name = "MOMENT", value_parser = input::moment,
          allow_hyphen_values = true)]
    pub at_or_last_backup: Option<Target>,

    /// Keep the whole history up to the revision. By default, values that the change log overwrites are dropped as in a
    /// compaction, because the whole history may exceed etcd's quota
    #[arg(long)]
    pub keep_revisions: bool,

    /// The file to write; it appears only after every byte was checked. `-` is the standard output
    #[arg(short, long, value_name = "FILE")]
    pub output: PathBuf,

    /// Replace the file if it exists
    #[arg(long)]
    pub force: bool,

    #[command(flatten)]
    pub choice: ChoiceArgs,
    #[command(flatten)]
    pub store: SourceArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: FetchArgs) -> anyhow::Result<()> {
    let is_piped = args.output == Path::new("-");
    if !is_piped {
        refuse_existing(&args)?;
    } else if args.store.json || std::io::stdout().is_terminal() {
        return Err(Usage("`-o -` writes the database to the standard output; redirect that, and leave out --json".into()).into());
    }
    let at = args.at.or(args.at_or_last_backup);
    let at = moment::combined(args.id.as_deref(), args.revision, at)?;
    let mut opened = Opened::choosing(&args.store, &args.scope, args.choice).await?;
    let mut plan = opened.plan(args.choice.lenient(at)?).await?;
    refuse_inexact(&args, &plan)?;
    let unwritten =
        || format!("cannot write {}; check the folder and its free space", args.output.display());
    let beside = args.output.parent().filter(|folder| !folder.as_os_str().is_empty());
    let temporary = std::env::temp_dir();
    let beside = if is_piped { &temporary } else { beside.unwrap_or(Path::new(".")) };
    let name = args.output.file_name().unwrap_or_default();
    let new_folder = || private_folder(beside, name).with_context(unwritten);
    let (written, _folder) = Box::pin(database(&args, &mut opened, &mut plan, new_folder)).await?;
    refuse_inexact(&args, &plan)?;
    let has_moment = at.moment.is_some() || args.at.or(args.at_or_last_backup).is_some();
    if let Some(id) = at.backup.filter(|_| !has_moment) {
        plan.warnings.extend(Box::pin(opened.reader.left_out(id)).await);
    }
    let (id, revision, size) = (plan.manifest.id, plan.revision, written.size);
    if written.other_users == Some(OtherUsers::Opened)
        || opened.reader.lacks_later_passwords(&plan).await?
    {
        bail!("revision {revision} cannot be restored: {}", OtherUsers::Opened);
    }
    if is_piped {
        announce("using", &plan);
        written.remarks().iter().for_each(output::warn);
        let mut file = File::open(&written.path).with_context(unwritten)?;
        return blocking(move || {
            Ok(std::io::copy(&mut file, &mut std::io::stdout().lock()).map(drop)?)
        })
        .await;
    }
    let (file, bar) =
        (File::open(&written.path).with_context(unwritten)?, Bar::new("hashing", opened.is_quiet));
    let hash = blocking(move || {
        file.sync_all()?;
        Ok(archive_reader::hash(file, size)?)
    });
    let hash = hash.await.with_context(unwritten)?;
    drop(bar);
    refuse_existing(&args)?;
    let kept =
        std::fs::rename(&written.path, &args.output).and_then(|()| File::open(beside)?.sync_all());
    kept.with_context(unwritten)?;
    announce("using", &plan);
    let file = args.output.display().to_string();
    if args.store.json {
        return output::json(&serde_json::json!({
            "id": id, "revision": revision, "time": plan.time, "inexact": plan.inexact, "file": file, "size": size,
            "hash": hash, "unknownLeases": written.unknown_leases, "otherUsers": written.other_users.is_some()
        }));
    }
    output::line(format!("{id}: {} in {file}, {}", output::bytes(size), output::hash(hash)))?;
    if revision != id.revision() {
        output::line(format!("it holds the data as it was at revision {revision}"))?;
    }
    written.remarks().iter().try_for_each(output::line)
}

/// Writes the database into a new folder. For `--time`, damage that shows only now counts as if it had been marked.
async fn database(
    args: &FetchArgs,
    opened: &mut Opened,
    plan: &mut RestorePlan,
    new_folder: impl Fn() -> anyhow::Result<TempDir>,
) -> anyhow::Result<(DatabaseFile, TempDir)> {
    let target = plan.target;
    let may_skip = args.at_or_last_backup.is_some()
        && target.backup.is_none()
        && matches!(target.moment, Some(Moment::Time(_)));
    loop {
        let folder = new_folder()?;
        let error = match opened.database(plan, folder.path(), args.keep_revisions).await {
            Ok(written) => return Ok((written, folder)),
            Err(error) => error,
        };
        let is_damage = matches!(
            error.downcast_ref(),
            Some(archive_reader::Error::Store(archive::Error::Damaged { .. }))
        );
        if !may_skip || !is_damage {
            return Err(error);
        }
        opened.reader.note_damage(&plan.archive, plan.manifest.id, error.to_string());
        let Ok(other) = opened.plan(target).await else { return Err(error) };
        output::warn(format!("{error}; skipping it"));
        refuse_inexact(args, &other)?;
        *plan = other;
    }
}

/// Scripts that were written for release eb27553c rely on `--time` without a change log.
fn refuse_inexact(args: &FetchArgs, plan: &RestorePlan) -> anyhow::Result<()> {
    if args.at_or_last_backup.is_some() && plan.lacks_only_log {
        return Ok(());
    }
    args.choice.check(plan)
}

fn refuse_existing(args: &FetchArgs) -> anyhow::Result<()> {
    if !args.force && args.output.exists() {
        bail!(
            "{} already exists; choose another name, or pass --force to replace it",
            args.output.display()
        );
    }
    Ok(())
}
