//! What all commands that take a moment share: the flags, and saying which data was used.

use std::path::Path;
use std::sync::Arc;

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

pub(crate) const STRICT: &str =
    "Refuse if the result may not be what you mean. Pass =false to accept all doubts";

#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct ChoiceArgs {
    /// Use this backup alone. With a moment or a range, start from it. `latest` includes the change log
    // The full path makes clap parse the whole `Option`.
    #[arg(long, value_name = "ID", default_value = LATEST, value_parser = named_backup)]
    pub backup: std::option::Option<BackupId>,

    /// If that exact state is not stored, use the last one before it
    #[arg(long)]
    pub allow_inexact: bool,

    #[arg(long, value_name = "BOOL", action = clap::ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_value_t = true, default_missing_value = "true", hide_possible_values = true, help = STRICT)]
    pub strict: bool,
}

fn named_backup(text: &str) -> Result<Option<BackupId>, archive::Error> {
    (text != LATEST).then(|| text.parse()).transpose()
}

impl ChoiceArgs {
    /// `latest` ends before any damage, so that [`Self::check`] can say what there is.
    pub fn lenient(self, mut at: Target) -> Result<Target, Usage> {
        if at.backup.zip(self.backup).is_some_and(|(one, other)| one != other) {
            return Err(Usage(
                "two different backups were specified; pass only one of them".into(),
            ));
        }
        at.backup = at.backup.or(self.backup);
        at.or_earlier = self.allow_inexact || at.is_latest();
        Ok(at)
    }

    /// Refuses an inexact state without the user's consent.
    pub fn check(self, plan: &RestorePlan) -> anyhow::Result<()> {
        match &plan.inexact {
            Some(why) if !self.allow_inexact => {
                anyhow::bail!("{why}. To use {plan}, pass --allow-inexact")
            }
            _ => Ok(()),
        }
    }
}

/// The target of `show` and `fetch`, which also take a backup as an argument.
pub(crate) fn combined(id: Option<&str>, at: Option<Target>) -> Result<Target, Usage> {
    let backup = id.filter(|id| *id != LATEST).map(config::id).transpose()?;
    let latest = (id == Some(LATEST)).then_some(Moment::Latest);
    let at = at.unwrap_or(Target::new(None, latest));
    ChoiceArgs { backup, allow_inexact: false, strict: true }.lenient(at)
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
        self.reader.plan_for_command(target).await.map_err(|error| self.explain(error))
    }

    /// Refuses doubtful data.
    pub(crate) fn enforce_strict(&self, plan: &RestorePlan) -> anyhow::Result<()> {
        self.reader.objection(plan).map_or(Ok(()), |objection| Err(anyhow::anyhow!(objection)))
    }

    /// Refuses doubtful or inexact data, unless the user accepts it.
    pub(crate) fn check(&self, plan: &RestorePlan, choice: ChoiceArgs) -> anyhow::Result<()> {
        if choice.strict {
            self.enforce_strict(plan)?;
        }
        choice.check(plan)
    }

    /// Like [`Self::check`], for one end of a range. `--backup` would apply to both ends, so it settles nothing.
    pub(crate) fn check_end(&self, plan: &RestorePlan, choice: ChoiceArgs) -> anyhow::Result<()> {
        if let Some(doubts) = self.reader.doubts(plan).filter(|_| choice.strict) {
            anyhow::bail!(
                "{doubts}. If you do want revision {}, pass --strict=false",
                plan.revision
            );
        }
        choice.check(plan)
    }

    /// The checked keys for `keys` and `get`.
    pub(crate) async fn keys_at(
        &self,
        at: Option<Target>,
        choice: ChoiceArgs,
    ) -> anyhow::Result<(RestorePlan, Arc<Keyspace>)> {
        if let Some(id) = choice.backup.filter(|_| at.is_none())
            && let Some(why) =
                self.reader.ambiguity_of_backup(id).await.map_err(|it| self.explain(it))?
        {
            return Err(Usage(why).into());
        }
        let mut plan = self.plan(choice.lenient(at.unwrap_or_default())?).await?;
        self.check(&plan, choice)?;
        let keyspace = self.keyspace(&mut plan).await?;
        // Damage may have shortened the plan.
        choice.check(&plan)?;
        if let Some(id) = choice.backup.filter(|_| at.is_none()) {
            plan.warnings.extend(Box::pin(self.reader.warnings_if_alone(id)).await);
        }
        Ok((plan, Arc::new(keyspace)))
    }

    /// Writes and checks the database.
    pub(crate) async fn database(
        &self,
        plan: &mut RestorePlan,
        folder: &Path,
        keep_revisions: bool,
        leased: Leased,
    ) -> anyhow::Result<DatabaseFile> {
        self.write(
            plan,
            Destination { leased, ..Destination::new(folder, keep_revisions, &|_, _| {}) },
        )
        .await
    }

    /// Shows the progress itself.
    async fn write(
        &self,
        plan: &mut RestorePlan,
        to: Destination<'_>,
    ) -> anyhow::Result<DatabaseFile> {
        let bar = Bar::new(&format!("reading revision {}", plan.revision), self.is_quiet);
        let on_progress = |done, total| bar.bytes(done, total);
        let to = Destination { on_progress: &on_progress, ..to };
        match self.reader.write_database(plan, &to).await {
            Ok(written) => Ok(written),
            Err(error @ archive_reader::Error::Log { .. }) if !plan.target.or_earlier => {
                anyhow::bail!("{error}. To use that, pass --allow-inexact")
            }
            Err(error) => Err(Box::pin(self.reader.with_way_around(plan, error)).await.into()),
        }
    }

    /// The keys of a plan, in a file that has no name any more.
    pub(crate) async fn keyspace(&self, plan: &mut RestorePlan) -> anyhow::Result<Keyspace> {
        let folder = temporary_folder()?;
        // All revisions stay, because they show when keys were deleted.
        let all = Destination::new(folder.path(), true, &|_, _| {});
        let to = Destination { append_up_to: Some(u64::MAX), ..all };
        Ok(Keyspace::open(&self.write(plan, to).await?)?)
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
