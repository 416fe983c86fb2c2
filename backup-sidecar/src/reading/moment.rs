//! What all commands that take a moment share: the flags, and saying which data was used.

use std::path::Path;

use archive::choosing::moment::Moment;
use archive::formats::layout::{BackupId, LATEST};
use archive_reader::{DatabaseFile, Destination, Keyspace, Leased, RestorePlan, Target};

use super::opened::{Opened, temporary_folder};
use crate::error::Usage;
use crate::flags::args::{ScopeArgs, SourceArgs};
use crate::flags::config;
use crate::terminal::output;
use crate::terminal::progress::Bar;

pub(crate) const HELP: &str = "A revision, a time such as 2026-11-24T03:00:00Z or '10m ago', a backup's ID, or \
                               `latest`, which is the end of the change log";

pub(crate) const STRICT: &str = "Refuse instead of warning if this may not be the data that you mean. The message names \
                                 the flag that settles it";

#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct ChoiceArgs {
    /// Use only this backup and the change log after it. Needed for a revision that was written twice. In
    /// `etcd-restore-init run` without --at, this flag means the backup alone
    #[arg(long, value_name = "ID")]
    pub backup: Option<BackupId>,

    /// If that exact state is not stored, use the last one before it
    #[arg(long)]
    pub allow_inexact: bool,
}

impl ChoiceArgs {
    /// For a command that writes; see [`Self::check`].
    pub fn exact(self, mut at: Target) -> Result<Target, Usage> {
        if at.backup.zip(self.backup).is_some_and(|(one, other)| one != other) {
            return Err(Usage(
                "two different backups were specified; pass only one of them".into(),
            ));
        }
        (at.backup, at.or_earlier) = (at.backup.or(self.backup), self.allow_inexact);
        Ok(at)
    }

    /// For a command that only prints. `latest` then ends before damage, with a warning.
    pub fn lenient(self, at: Target) -> Result<Target, Usage> {
        let mut target = self.exact(at)?;
        target.or_earlier |= target.is_latest();
        Ok(target)
    }

    /// Refuses to write an inexact state without the user's consent.
    pub fn check(self, plan: &RestorePlan) -> anyhow::Result<()> {
        match &plan.inexact {
            Some(why) if !self.allow_inexact => {
                anyhow::bail!("{why}. To use {plan}, pass --allow-inexact")
            }
            _ => Ok(()),
        }
    }
}

/// The target of `show` and `fetch`, which also take a backup as an argument and a revision as a flag.
pub(crate) fn combined(
    id: Option<&str>,
    revision: Option<u64>,
    at: Option<Target>,
) -> Result<Target, Usage> {
    let backup = id.filter(|id| *id != LATEST).map(config::id).transpose()?;
    let latest = (id == Some(LATEST)).then_some(Moment::Latest);
    let at = at.unwrap_or_else(|| Target::new(None, revision.map(Moment::Revision).or(latest)));
    ChoiceArgs { backup, allow_inexact: false }.exact(at)
}

impl Opened {
    /// For commands that have `--allow-inexact`.
    pub(crate) async fn choosing(
        args: &SourceArgs,
        scope: &ScopeArgs,
        choice: ChoiceArgs,
    ) -> anyhow::Result<Self> {
        Self::open(args, scope, choice.allow_inexact).await
    }

    pub(crate) async fn plan(&self, target: Target) -> anyhow::Result<RestorePlan> {
        self.reader.plan(target).await.map_err(|error| self.explain(error))
    }

    /// For `--strict`.
    pub(crate) fn enforce_strict(&self, plan: &RestorePlan) -> anyhow::Result<()> {
        self.reader.objection(plan).map_or(Ok(()), |objection| Err(anyhow::anyhow!(objection)))
    }

    /// Writes and checks the database.
    pub(crate) async fn database(
        &self,
        plan: &mut RestorePlan,
        folder: &Path,
        keep_revisions: bool,
        leased: Leased,
    ) -> anyhow::Result<DatabaseFile> {
        let bar = Bar::new(&format!("reading revision {}", plan.revision), self.is_quiet);
        let on_progress = |done, total| bar.bytes(done, total);
        let mut to = Destination::new(folder, keep_revisions, &on_progress);
        to.leased = leased;
        Ok(self.reader.write_database(plan, &to).await?)
    }

    /// The keys of a plan, in a file that has no name any more.
    pub(crate) async fn keyspace(&self, plan: &mut RestorePlan) -> anyhow::Result<Keyspace> {
        let folder = temporary_folder()?;
        // All revisions stay, because they show when keys were deleted.
        Ok(Keyspace::open(&self.database(plan, folder.path(), true, Leased::Keep).await?)?)
    }
}

/// Says which data is used, and whether that is what was asked for. `verb` is a word such as `using`.
pub(crate) fn announce(verb: &str, plan: &RestorePlan) {
    plan.warnings.iter().map(|it| &it.text).chain(&plan.inexact).for_each(output::warn);
    output::note(format!("{verb} {plan}"));
}

/// Runs work that reads files or prints on another thread, so that signals are still handled.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> anyhow::Result<T> + Send + 'static,
) -> anyhow::Result<T> {
    tokio::task::spawn_blocking(work).await?
}
