//! Decides which plans the commands refuse, and names the flags that accept them.

use archive::choosing::moment::Moment;
use archive::formats::layout::BackupId;

use crate::base::error::{Error, Result};
use crate::listing::reader::Reader;
use crate::planning::restore_plan::{RestorePlan, Target};
use crate::planning::warning::Warning;

impl Reader {
    /// Like [`Self::plan`]. If only an earlier state is stored, the error names the flag that accepts it.
    pub async fn plan_for_command(&self, target: Target) -> Result<RestorePlan> {
        match self.plan(target).await {
            Err(Error::NoBackup(why)) if !target.or_earlier => {
                let earlier = Box::pin(self.plan(Target { or_earlier: true, ..target })).await;
                let advice =
                    earlier.map_or_default(|it| format!(". To use {it}, pass --allow-inexact"));
                Err(Error::NoBackup(why + &advice))
            }
            planned => planned,
        }
    }

    /// Why the user may mean other data than this plan's ([`Warning::is_doubt`]). A user who names a backup has already
    /// decided.
    pub fn doubts(&self, plan: &RestorePlan) -> Option<String> {
        // `later` is set if the warning is about stored data that is newer than the plan's. Such data does not count if
        // the user has excluded its cluster UID with `--uid`.
        let is_in_scope = |warning: &&Warning| {
            warning.later.as_ref().is_none_or(|later| self.source.selects(&later.archive))
        };
        let reasons = plan.warnings.iter().filter(|warning| warning.is_doubt()).filter(is_in_scope);
        let reasons: Vec<_> = reasons.map(|warning| warning.text.as_str()).collect();
        (plan.target.backup.is_none() && !reasons.is_empty()).then(|| {
            format!("this may not be the data that you mean: {}", reasons.join(". Also, "))
        })
    }

    /// The [doubts](Self::doubts), and the flags that select the same data explicitly.
    pub fn objection(&self, plan: &RestorePlan) -> Option<String> {
        // The suggested `--backup` would leave out the change log unless the command has `--at`. A revision or a time
        // is already in the user's command, but `latest` may only be the default.
        let needs_log = plan.target.is_latest() && plan.revision > plan.manifest.revision;
        let at_flag = if needs_log { " --at latest" } else { "" };
        let (revision, uid, backup) = (plan.revision, plan.archive.uid(), plan.manifest.id);
        self.doubts(plan).map(|doubts| {
            format!("{doubts}. If you do want revision {revision}, add --uid {uid} --backup {backup}{at_flag}")
        })
    }

    /// If `error` is damage that has shown only while the backup was read, adds the flags that start from an earlier one.
    pub async fn with_way_around(&self, plan: &RestorePlan, error: Error) -> Error {
        if plan.target.backup.is_none()
            && let Error::Store(archive::Error::Damaged { what, problem }) = &error
            && let Ok(catalog) = self.catalog().await
            && let Some(earlier) = catalog.backups.iter().find(|backup| {
                backup.archive == plan.archive && backup.id < plan.manifest.id && backup.is_good()
            })
        {
            let (id, moment) = (earlier.id, plan.target.moment.or(Some(Moment::Latest)));
            let target = Target { backup: Some(id), moment, or_earlier: true };
            if let Ok(other) = Box::pin(self.plan_in(Some(&plan.archive), target)).await {
                let at_flag = if target.is_latest() { " --at latest" } else { "" };
                let advice = format!("{problem}. To use {other}, add --backup {id}{at_flag}");
                return archive::Error::damaged(what, advice).into();
            }
        }
        error
    }

    /// For the commands in which `--backup` without `--at` included the change log up to release 0.1.2. Returns why
    /// that is refused: a saved command would get other data than it did.
    pub async fn ambiguity_of_backup(&self, id: BackupId) -> Result<Option<String>> {
        let target = Target { backup: Some(id), moment: Some(Moment::Latest), or_earlier: true };
        let end = self.plan(target).await?.revision;
        Ok((end > id.revision()).then(|| {
            format!(
                "the change log goes on after that backup, up to revision {end}; add --at latest to include it, or \
                 --at {id} for the backup alone"
            )
        }))
    }
}
