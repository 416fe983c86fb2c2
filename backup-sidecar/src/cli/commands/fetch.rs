//! `fetch`: writes the database of a backup or a moment into a file, and its attachments into a folder.

mod bump;
mod cautions;
mod files;

use std::fs::File;
use std::io::{ErrorKind, IsTerminal, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use archive::choosing::moment::Moment;
use archive::restoring::users::OtherUsers;
use archive_reader::{Code, DatabaseFile, Leased, RestorePlan, ScratchFolder, Target, input};
use serde_json::json;

use crate::error::Usage;
use crate::flags::args::{ScopeArgs, SourceArgs};
use crate::reading::moment::{self, ChoiceArgs, announce, blocking};
use crate::reading::opened::Opened;
use crate::terminal::output;
use crate::terminal::progress::Bar;
use bump::Bump;
use files::{Created, Extraction};

#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "these are flags")]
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
    /// compaction, because the whole history may exceed etcd's quota. In `etcd-restore-init run`, this flag
    /// means that the revision is not raised
    #[arg(long)]
    pub keep_revisions: bool,

    /// The file to write; it appears only after every byte was checked. `-` is the standard output
    #[arg(short, long, value_name = "FILE", required_unless_present = "files_to")]
    pub output: Option<PathBuf>,

    /// Add N to the revision in the file, and mark all older revisions as compacted, so that clients read again after
    /// any tool has restored it. `auto` continues 1000000000 after the highest stored revision of the cluster's name
    #[arg(long, value_name = "N", requires = "output", conflicts_with = "keep_revisions")]
    pub bump_revision: Option<Bump>,

    /// Leave out all leases and their keys, such as locks and leader keys, so that no former holder gets one back
    #[arg(long, requires = "output", conflicts_with = "keep_revisions")]
    pub skip_leased: bool,

    /// Write the backup's attachments into this folder. No file is replaced. Without -o, the database is not downloaded
    #[arg(long, value_name = "DIR", conflicts_with = "file")]
    pub files_to: Option<PathBuf>,

    /// Replace the database file if it exists
    #[arg(long)]
    pub force: bool,

    #[arg(long, help = moment::STRICT)]
    pub strict: bool,

    #[command(flatten)]
    pub choice: ChoiceArgs,
    #[command(flatten)]
    pub store: SourceArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: FetchArgs) -> anyhow::Result<()> {
    match &args.output {
        Some(path) if path != Path::new("-") => refuse_existing(&args, path)?,
        Some(_) if args.store.json || std::io::stdout().is_terminal() => {
            return Err(Usage("`-o -` writes the database to the standard output; redirect that, and leave out --json".into()).into());
        }
        _ => {}
    }
    let at = args.at.or(args.at_or_last_backup);
    let at = moment::combined(args.id.as_deref(), args.revision, at)?;
    let mut opened = Opened::choosing(&args.store, &args.scope, args.choice).await?;
    let mut plan = opened.plan(args.choice.lenient(at)?).await?;
    check(&args, &opened, &plan)?;
    // Before the download, which would be in vain if this fails.
    let mut files = Box::pin(attachments(&args, &opened, &plan)).await?;
    let Some(path) = &args.output else {
        return files.map_or(Ok(()), |files| write_files_alone(&args, &plan, &files));
    };
    let prefix = format!(".{:.40}.", path.file_name().unwrap_or_default().to_string_lossy());
    let new_folder = || ScratchFolder::new(&beside(path), &prefix).with_context(|| unwritten(path));
    let (mut written, _folder) =
        Box::pin(database(&args, &mut opened, &mut plan, new_folder)).await?;
    check(&args, &opened, &plan)?;
    let has_moment = at.moment.is_some() || args.at.or(args.at_or_last_backup).is_some();
    if let Some(id) = at.backup.filter(|_| !has_moment) {
        plan.warnings.extend(Box::pin(opened.reader.warnings_if_alone(id)).await);
    }
    if written.other_users == Some(OtherUsers::Opened)
        || opened.reader.lacks_later_passwords(&plan).await?
    {
        bail!("revision {} cannot be restored: {}", plan.revision, OtherUsers::Opened);
    }
    cautions::note_alarms(&written, &mut plan)?;
    if let Some(moved) = &written.moved_locks {
        let advice = "to leave out all keys with leases, pass --skip-leased";
        plan.warn(Code::LeasedKeys, format!("{moved}; {advice}"));
    }
    let bumped = match args.bump_revision {
        Some(bump) => bump.revision(&opened, &mut plan, args.strict).await?,
        None => None,
    };
    if let Some(revision) = bumped {
        let _bar = Bar::new("raising the revision", opened.is_quiet);
        bump::apply(&mut written, revision).await.with_context(|| unwritten(path))?;
    }
    if files.as_ref().is_some_and(|files| files.backup != plan.manifest.id) {
        files = Box::pin(attachments(&args, &opened, &plan)).await?;
    }
    let created = files.as_ref().map(Extraction::write).transpose()?.unwrap_or_default();
    let fetched = Fetched { plan, written, bumped, files };
    if path == Path::new("-") {
        fetched.pipe(path, created).await?;
        output::hint("the database is checked, and all of it was written");
        return Ok(());
    }
    fetched.keep(&args, path, created, opened.is_quiet).await?;
    output::hint(format!(
        "{} is checked and complete; next, restore all members from it with etcdutl or your distribution's tool",
        path.display()
    ));
    Ok(())
}

/// A checked database in its temporary folder, and the attachments that were written.
struct Fetched {
    plan: RestorePlan,
    written: DatabaseFile,
    /// The revision at which etcd will continue, if it was raised.
    bumped: Option<u64>,
    files: Option<Extraction>,
}

impl Fetched {
    async fn pipe(&self, path: &Path, created: Created) -> anyhow::Result<()> {
        announce("using", &self.plan);
        cautions::print(&self.plan, self.bumped.is_some());
        self.written.remarks().iter().for_each(output::warn);
        self.additions().for_each(output::note);
        let mut file = File::open(&self.written.path).with_context(|| unwritten(path))?;
        let copied = blocking(move || {
            let mut stdout = std::io::stdout().lock();
            Ok(std::io::copy(&mut file, &mut stdout).and_then(|_| stdout.flush()))
        })
        .await?;
        // The command also exits with 0 if the reader closes the pipe early.
        if copied.as_ref().err().is_none_or(|error| error.kind() == ErrorKind::BrokenPipe) {
            created.keep();
        }
        Ok(copied?)
    }

    /// Gives the database its name, and prints the result.
    async fn keep(
        &self,
        args: &FetchArgs,
        path: &Path,
        created: Created,
        is_quiet: bool,
    ) -> anyhow::Result<()> {
        let Self { plan, written, .. } = self;
        let (id, revision, size) = (plan.manifest.id, plan.revision, written.size);
        let file = File::open(&written.path).with_context(|| unwritten(path))?;
        let bar = Bar::new("hashing", is_quiet);
        let hash = blocking(move || {
            file.sync_all()?;
            Ok(archive_reader::hash(file, size)?)
        });
        let hash = hash.await.with_context(|| unwritten(path))?;
        drop(bar);
        refuse_existing(args, path)?;
        std::fs::rename(&written.path, path).with_context(|| unwritten(path))?;
        created.keep();
        File::open(beside(path))
            .and_then(|folder| folder.sync_all())
            .with_context(|| unwritten(path))?;
        announce("using", plan);
        cautions::print(plan, self.bumped.is_some());
        let file = path.display().to_string();
        if args.store.json {
            let result = json!({
                "id": id, "revision": revision, "time": plan.time, "inexact": plan.inexact, "file": file, "size": size,
                "hash": hash, "unknownLeases": written.unknown_leases, "otherUsers": written.other_users.is_some(),
                "warningCodes": plan.warning_codes()
            });
            let bumped = self.bumped.map(|bumped| json!({"bumpedRevision": bumped}));
            let files = self.files.as_ref().map(|files| json!({"files": files.names}));
            let skipped = written.skipped_leased.map(|keys| json!({"skippedLeased": keys}));
            return output::json(
                &[bumped, files, skipped].into_iter().flatten().fold(result, output::merged),
            );
        }
        output::line(format!("{id}: {} in {file}, {}", output::bytes(size), output::hash(hash)))?;
        if revision != id.revision() {
            output::line(format!("it holds the data as it was at revision {revision}"))?;
        }
        written.remarks().into_iter().chain(self.additions()).try_for_each(output::line)
    }

    /// What was done besides writing the data.
    fn additions(&self) -> impl Iterator<Item = String> {
        let bumped = self.bumped.map(|revision| {
            format!("etcd will continue at revision {revision}, with all earlier ones compacted")
        });
        bumped.into_iter().chain(self.files.as_ref().map(Extraction::summary))
    }
}

/// `None` without `--files-to`.
async fn attachments(
    args: &FetchArgs,
    opened: &Opened,
    plan: &RestorePlan,
) -> anyhow::Result<Option<Extraction>> {
    let Some(folder) = &args.files_to else { return Ok(None) };
    Extraction::prepare(opened, plan, folder, args.choice.allow_inexact).await.map(Some)
}

fn write_files_alone(
    args: &FetchArgs,
    plan: &RestorePlan,
    files: &Extraction,
) -> anyhow::Result<()> {
    files.write()?.keep();
    announce("using", plan);
    if args.store.json {
        return output::json(&json!({
            "id": files.backup, "revision": plan.revision, "time": plan.time, "inexact": plan.inexact,
            "files": files.names, "warningCodes": plan.warning_codes()
        }));
    }
    output::line(files.summary())
}

/// The folder in which the database is built.
fn beside(path: &Path) -> PathBuf {
    if path == Path::new("-") {
        return std::env::temp_dir();
    }
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new(".")).into()
}

fn unwritten(path: &Path) -> String {
    format!("cannot write {}; check the folder and its free space", path.display())
}

/// Writes the database into a new folder. For `--time`, damage that shows only now counts as if it had been marked.
async fn database(
    args: &FetchArgs,
    opened: &mut Opened,
    plan: &mut RestorePlan,
    new_folder: impl Fn() -> anyhow::Result<ScratchFolder>,
) -> anyhow::Result<(DatabaseFile, ScratchFolder)> {
    let target = plan.target;
    let may_skip = args.at_or_last_backup.is_some()
        && target.backup.is_none()
        && matches!(target.moment, Some(Moment::Time(_)));
    let leased = if args.skip_leased { Leased::Skip } else { Leased::Check };
    loop {
        let folder = new_folder()?;
        let error = match opened.database(plan, folder.path(), args.keep_revisions, leased).await {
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
        let Ok(mut other) = opened.plan(target).await else { return Err(error) };
        let skipped = plan.warnings.iter().filter(|it| it.code == Code::SkippedBackup);
        let skipped: Vec<_> = skipped.filter(|it| !other.warnings.contains(it)).cloned().collect();
        other.warnings.extend(skipped);
        other.warn(Code::SkippedBackup, format!("{error}; skipping it"));
        check(args, opened, &other)
            .inspect_err(|_| other.warnings.iter().for_each(output::warn))?;
        *plan = other;
    }
}

fn check(args: &FetchArgs, opened: &Opened, plan: &RestorePlan) -> anyhow::Result<()> {
    if args.strict {
        opened.enforce_strict(plan)?;
    } else if args.at_or_last_backup.is_some() && plan.lacks_only_log {
        // Without a change log, `--time` means the last backup before it.
        return Ok(());
    }
    args.choice.check(plan)
}

fn refuse_existing(args: &FetchArgs, path: &Path) -> anyhow::Result<()> {
    if !args.force && path.exists() {
        bail!(
            "{} already exists; choose another name, or pass --force to replace it",
            path.display()
        );
    }
    Ok(())
}
