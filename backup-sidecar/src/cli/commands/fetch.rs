//! `fetch`: writes the database of a backup or a moment into a file, and its attachments into a folder.

mod bump;
mod cautions;
mod files;

use std::fs::File;
use std::io::{ErrorKind, IsTerminal, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use archive::restoring::users::OtherUsers;
use archive_reader::{DatabaseFile, Jump, Leased, RestorePlan, ScratchFolder, Target, input};
use serde_json::json;

use crate::error::Usage;
use crate::flags::args::{ScopeArgs, SourceArgs};
use crate::reading::moment::{self, ChoiceArgs, announce, blocking};
use crate::reading::opened::Opened;
use crate::terminal::output;
use crate::terminal::progress::Bar;
use files::{Created, Extraction};

#[derive(Debug, clap::Args)]
pub(crate) struct FetchArgs {
    /// The backup, as `list` shows it, or `latest`, which includes the change log. Optional with --at
    #[arg(required_unless_present_any = ["at", "backup", "file"])]
    pub id: Option<String>,

    #[arg(long, value_name = "MOMENT", value_parser = input::moment, allow_hyphen_values = true,
          help = moment::HELP)]
    pub at: Option<Target>,

    /// The file to write; it appears only after every byte was checked. `-` is the standard output
    #[arg(short, long, value_name = "FILE", required_unless_present = "files_to")]
    pub output: Option<PathBuf>,

    /// Add N to the revision, and mark all older revisions as compacted. A client that saw later revisions then gets an
    /// error and reads again, instead of missing changes. Default: auto, which continues 1000000000 after the highest
    /// stored revision of the cluster's name
    #[arg(long, value_name = "N", requires = "output", conflicts_with = "keep_revisions")]
    pub bump_revision: Option<Jump>,

    /// Do not raise the revision. Only safe if no client remembers one
    #[arg(long)]
    pub keep_revisions: bool,

    /// Keep the values that the change log overwrites, which may exceed etcd's quota. It implies --keep-revisions, with
    /// which it is the default
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          hide_possible_values = true)]
    pub keep_history: Option<bool>,

    /// Leave out all leases and their keys, such as locks and leader keys. With =false, former holders get
    /// their locks back
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          hide_possible_values = true, requires = "output")]
    pub skip_leased: Option<bool>,

    /// Write the data even if the change log shows that etcd required passwords and the backup has none. Anybody can
    /// then read the restored data
    #[arg(long)]
    pub without_passwords: bool,

    /// Write the backup's attachments into this folder. No file is replaced. Without -o, the database is not downloaded
    #[arg(long, value_name = "DIR", conflicts_with = "file")]
    pub files_to: Option<PathBuf>,

    /// Replace the database file if it exists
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
    match &args.output {
        Some(path) if path != Path::new("-") => refuse_existing(&args, path)?,
        Some(_) if args.store.json || std::io::stdout().is_terminal() => {
            return Err(Usage("`-o -` writes the database to the standard output; redirect that, and leave out --json".into()).into());
        }
        _ => {}
    }
    if args.keep_history == Some(true)
        && (args.skip_leased == Some(true) || args.bump_revision.is_some())
    {
        return Err(Usage(
            "--skip-leased and --bump-revision drop the history; omit them, or --keep-history"
                .into(),
        )
        .into());
    }
    let target = args.choice.lenient(moment::combined(args.id.as_deref(), args.at)?)?;
    let opened = Opened::choosing(&args.store, &args.scope, args.choice).await?;
    let mut plan = opened.plan(target).await?;
    opened.check(&plan, args.choice)?;
    // Before the download, which would be in vain if this fails.
    let files = Box::pin(attachments(&args, &opened, &plan)).await?;
    let Some(path) = &args.output else {
        return files.map_or(Ok(()), |files| write_files_alone(&args, &plan, &files));
    };
    let prefix = format!(".{:.40}.", path.file_name().unwrap_or_default().to_string_lossy());
    let folder = ScratchFolder::new(&beside(path), &prefix).with_context(|| unwritten(path))?;
    let mut written = Box::pin(database(&args, &opened, &mut plan, folder.path())).await?;
    let stays = args.keep_revisions || args.keep_history == Some(true);
    let jump = if stays { Jump::By(0) } else { args.bump_revision.unwrap_or(Jump::Auto) };
    let bumped = Box::pin(bump::revision(jump, &opened, &mut plan, args.choice.strict)).await?;
    if let Some(revision) = bumped {
        let _bar = Bar::new("raising the revision", opened.is_quiet);
        bump::apply(&mut written, revision).await.with_context(|| unwritten(path))?;
    }
    let created = files.as_ref().map(Extraction::write).transpose()?.unwrap_or_default();
    let fetched = Fetched { plan, written, bumped, files };
    if path == Path::new("-") {
        return fetched.pipe(path, created).await;
    }
    fetched.keep(&args, path, created, opened.is_quiet).await?;
    output::note(format!(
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

/// Writes the database into `folder`, and refuses it unless the user accepts what shows only now.
async fn database(
    args: &FetchArgs,
    opened: &Opened,
    plan: &mut RestorePlan,
    folder: &Path,
) -> anyhow::Result<DatabaseFile> {
    let leased = if args.skip_leased == Some(true) { Leased::Skip } else { Leased::Check };
    let keeps_history = args.keep_history.unwrap_or(args.keep_revisions);
    let written = opened.database(plan, folder, keeps_history, leased).await?;
    args.choice.check(plan)?;
    if let (Some(id), None, None) = (plan.target.backup, plan.target.moment, args.at) {
        plan.warnings.extend(Box::pin(opened.reader.warnings_if_alone(id)).await);
    }
    if !args.without_passwords
        && (written.other_users == Some(OtherUsers::Opened)
            || opened.reader.lacks_later_passwords(plan).await?)
    {
        let (revision, why) = (plan.revision, OtherUsers::Opened);
        bail!("revision {revision} cannot be restored: {why}, or pass --without-passwords");
    }
    cautions::note_alarms(&written, plan)?;
    if let Some(moved) = &written.moved_locks {
        moved.judge(plan, args.choice.strict && args.skip_leased.is_none())?;
    }
    Ok(written)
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
