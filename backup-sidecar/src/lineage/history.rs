//! Compares etcd with its archive before a backup.

use archive::formats::layout::ArchivePath;
use archive::formats::log::RunId;
use archive::formats::manifest::{Manifest, Reason};
use archive::listing::{catalogue, log};
use archive::stores::Store;
use async_trait::async_trait;

use super::compare::{self, readable, retried};
use super::driver::{Source, decide};
use super::log_boundary::Boundary;
use super::log_end::{self, Departure};
use super::rules::Finding;
use super::rules::before_backup::{BeforeBackup, Check, Verdict};
use crate::error::BackupError;
use crate::members::source::ReachableMember;

/// What the comparison means for the backup.
pub(crate) struct History {
    /// The newest backup, if the new one may be skipped provided that nothing has changed since.
    pub(crate) may_suffice: Option<Manifest>,
    pub(crate) boundary: Boundary,
}

/// Fails if the backup must not go into this archive. `members` are all that answer.
pub(crate) async fn check(
    job: BeforeBackup,
    store: &dyn Store,
    archive: &ArchivePath,
    members: &[ReachableMember],
) -> Result<History, BackupError> {
    let mut stored =
        Stored { store, archive, members, newest: None, left_run: None, why_behind: String::new() };
    let verdict = decide(job, &mut stored).await?;
    let Stored { newest, left_run, why_behind: why, .. } = stored;
    let refuse = |advice| Err(BackupError::permanent("OtherCluster", format!("{why}: {advice}")));
    match verdict {
        Verdict::NeedsNewUid => {
            return refuse(
                "was it restored from an earlier backup? Pass a new --uid NAME, so that its backups count as the \
                 newer ones",
            );
        }
        Verdict::MaybeOtherCluster => {
            return refuse(
                "is this another etcd with the same cluster ID, or a restored one? Pass --uid NAME to keep its \
                 backups separate from the existing ones. If it has lost its data, restore it instead",
            );
        }
        Verdict::Behind => tracing::warn!("etcd is behind its own backups: {why}"),
        Verdict::Unknown | Verdict::Continues | Verdict::OtherChanges => {}
    }
    let boundary = match left_run {
        Some(run) => Boundary::After(run),
        None if job.needs_log_check(verdict) => Boundary::IfEtcdHasLeftLog,
        None => Boundary::None,
    };
    let may_skip = verdict == Verdict::Continues && job.reason == Reason::Scheduled;
    Ok(History { may_suffice: newest.filter(|_| may_skip), boundary })
}

struct Stored<'a> {
    store: &'a dyn Store,
    archive: &'a ArchivePath,
    members: &'a [ReachableMember],
    newest: Option<Manifest>,
    /// The log's last run, if etcd has made other changes.
    left_run: Option<RunId>,
    why_behind: String,
}

#[async_trait]
impl Source for Stored<'_> {
    type Check = Check;
    type Error = BackupError;

    async fn fetch(&mut self, check: Check) -> Result<Finding, BackupError> {
        match check {
            Check::NewestBackup => self.compare_with_newest().await,
            Check::LogEnd => Ok(self.compare_with_log().await.unwrap_or(Finding::Unknown)),
        }
    }
}

impl Stored<'_> {
    async fn compare_with_newest(&mut self) -> Result<Finding, BackupError> {
        let listed = catalogue::list(self.store, self.archive).await?;
        let newest = retried(|| compare::newest_in(self.store, &listed)).await.flatten();
        let Some(newest) = newest else { return Ok(Finding::Unknown) };
        let statuses = || self.members.iter().map(|member| &member.status);
        let revision = statuses().map(|it| it.revision.unsigned_abs()).max().unwrap_or_default();
        // A restore resets the Raft index, so it can be compared only under the same cluster ID.
        let has_same_id = statuses().all(|it| it.cluster_id.0 == newest.cluster.etcd_cluster_id.0);
        let raft_index = statuses().map(|it| it.raft_applied_index).max().filter(|_| has_same_id);
        let (finding, regression) = compare::position(revision, raft_index, &newest);
        if let Some(regression) = regression {
            self.why_behind = format!("the newest backup, {}, has {regression}", newest.id);
        }
        self.newest = Some(newest);
        Ok(finding)
    }

    /// A log that may not be listed counts as empty. `None` if the comparison fails.
    async fn compare_with_log(&mut self) -> Option<Finding> {
        let Self { store, archive, members, .. } = *self;
        // Only a member with a leader can resend its changes.
        let member = members.iter().find(|it| it.status.leader.is_some()).or(members.first())?;
        // Up to the newest backup, the keys of the new snapshot are compared instead.
        let backed_up = self.newest.as_ref().map(|newest| newest.revision);
        let departure = retried(|| async {
            let runs = readable(log::list(store, archive).await)?.unwrap_or_default();
            log_end::departure(store, archive, &runs, member, backed_up).await
        });
        Some(match departure.await? {
            Some(Departure::Behind(why)) => {
                self.why_behind = why;
                Finding::LowerRevision
            }
            Some(Departure::OtherChanges { last_run }) => {
                self.left_run = Some(last_run);
                Finding::Differs
            }
            None => Finding::Agrees,
        })
    }
}
