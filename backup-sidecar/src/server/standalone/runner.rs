//! Takes the scheduler's backups, with the precautions that an etcd without an operator needs.
//!
//! Such an etcd can be restored or replaced at any time, which begins a new history. A runner serves one session. The
//! change log *follows* etcd once it has checked that etcd continues what is stored.

use std::sync::Arc;
use std::time::Duration;

use archive::formats::{layout::ArchivePath, manifest::Reason};
use archive::stores::Store;
use async_trait::async_trait;
use etcd::ClusterId;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::earlier;
use super::reporter::Reporter;
use crate::backup::EtcdBackup;
use crate::backup::job::{BackupJob, BackupOutcome, BackupRunner, Progress};
use crate::change_log::State;
use crate::checks::Subject;
use crate::clock::latch::Latch;
use crate::error::BackupError;
use crate::lineage::Owner;
use crate::lineage::destination::is_superseded;
use crate::lineage::succession::needs_review;

/// A change log that fails delays a backup by this much at most.
const LOG_TIMEOUT: Duration = Duration::from_secs(30);
const LOG_CHECK_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Runner {
    /// Writes into `archive`.
    pub(super) backup: EtcdBackup,
    /// Says how the UIDs of this cluster's archives are derived.
    pub(super) owner: Owner,
    pub(super) archive: ArchivePath,
    /// The only etcd cluster that belongs into the archive.
    pub(super) cluster: ClusterId,
    /// The state of the change log, if one is written.
    pub(super) log: Option<State>,
    pub(super) reporter: Reporter,
    /// Done once a job of this session has stored a backup, or has found etcd unchanged. The checks of the other
    /// archives wait for this, and so do the backups that a changed attachment triggers.
    pub(super) first_success: Latch,
    /// Wakes the task for the review; see `lineage::succession`.
    pub(super) review_due: Arc<Notify>,
    pub(super) stop: CancellationToken,
}

#[async_trait]
impl BackupRunner for Runner {
    async fn run(
        &self,
        store: Arc<dyn Store>,
        job: BackupJob,
        progress: Arc<Progress>,
    ) -> Result<BackupOutcome, BackupError> {
        // When the log requests a backup, it has already compared its end with etcd, so there is no need to wait.
        if !job.is_for_log() && self.wait_for_log().await.is_none() {
            return Err(BackupError::new("Stopping", "the backup was not started"));
        }
        // Store a marker object that says since when this archive is in use. The marker lets the earlier archives
        // expire, so without it they are only kept longer. If the store fails, the backup reports that.
        if let Err(error) = earlier::mark(&*store, &self.archive).await {
            tracing::info!("cannot mark the archive: {error}");
        }
        // With `cluster` set, the backup takes its snapshot only from a member of that etcd cluster.
        let job = BackupJob { cluster: Some(self.cluster), ..job };
        let is_first = !self.first_success.is_done();
        // A higher Raft index normally calls for a backup, because a change of users does not raise the revision. But
        // the log has raised that index by reading etcd's users at its start. The first job may ignore the index only
        // if the log follows etcd, because the log then requests a backup when users really change.
        let mut outcome = if is_first && self.log.as_ref().is_some_and(State::is_following) {
            self.backup.run_beside_new_log(store.clone(), job.clone(), progress.clone()).await?
        } else {
            self.backup.run(store.clone(), job.clone(), progress.clone()).await?
        };
        // `is_superseded` says that the newest backup of this cluster name is in another archive, as after a restore
        // that was reverted. This etcd must then become the latest again. An on-demand backup is stored even if nothing
        // has changed.
        if outcome == BackupOutcome::Unchanged
            && Box::pin(is_superseded(&self.owner, &store, &self.archive)).await?
        {
            let job = BackupJob { reason: Reason::OnDemand, ..job };
            outcome = self.backup.run(store.clone(), job, progress).await?;
        }
        // A review is needed if the manifest lists an earlier history whose data this etcd is not known to have, or if
        // that list is incomplete.
        if matches!(&outcome, BackupOutcome::Stored { manifest, .. } if needs_review(manifest)) {
            // `Succession` is the review's check in the status. It shows as unknown until the review reports a result.
            self.reporter.checks().begin(Subject::Succession);
            self.review_due.notify_one();
        }
        // etcd has accepted the login, so clear any refusal that ended an earlier session.
        let problem = None;
        self.reporter.report(Subject::Login, problem);
        self.first_success.mark_done();
        Ok(outcome)
    }
}

impl Runner {
    /// Waits until the change log follows etcd, or for [`LOG_TIMEOUT`]. Before that, a backup of a restored etcd would
    /// count as a part of the history that the restore undid. `None` after a stop signal.
    ///
    /// After the timeout the backup is taken anyway. It compares etcd with the end of the stored log itself, and begins
    /// a new history if they differ (see `lineage::log_boundary`).
    pub(super) async fn wait_for_log(&self) -> Option<()> {
        let following = async {
            while self.log.as_ref().is_some_and(|log| !log.is_following()) {
                sleep(LOG_CHECK_INTERVAL).await;
            }
        };
        self.stop.run_until_cancelled(timeout(LOG_TIMEOUT, following)).await.map(drop)
    }
}
