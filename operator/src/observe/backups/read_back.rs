//! Has the sidecar read back what is stored, when a survivor of a lost quorum cannot be backed up.

use std::time::Duration;

use api::sidecar_protocol::CheckedPoint;
use futures::future::{BoxFuture, FutureExt, Shared};
use planner::{BackupRef, ReadBack};
use tokio_util::task::AbortOnDropHandle;

use crate::observe::backups::divergence;
use crate::observe::backups::restore_kind::RestoreKind;
use crate::observe::state::ClusterState;
use crate::sidecar::watch::SidecarWatches;
use crate::spec::Effective;

/// A survivor reports its revision only once it has noticed the loss, or has been started.
const SILENCE: Duration = Duration::from_secs(30);
const TIMEOUT: Duration = Duration::from_secs(2);

/// The reading, which may take minutes and so runs beside the reconciles.
#[derive(Default)]
pub struct StoreReader {
    /// A survivor's backup has failed. The sidecar does not report that during the next attempt.
    has_failed: bool,
    /// With the backup's ID, and the user's answer when it began.
    reading: Option<((String, Option<String>), Reading)>,
}

type Reading = Shared<BoxFuture<'static, Option<CheckedPoint>>>;

impl StoreReader {
    /// `None` while the recovery does not need it, and until all data is read.
    pub async fn read(
        &mut self,
        current: &ClusterState,
        cluster: &Effective,
        watches: &SidecarWatches,
    ) -> Option<ReadBack> {
        let observed = &current.observed;
        let found = planner::last_resort(&cluster.desired, observed);
        self.has_failed =
            found.is_some() && (self.has_failed || observed.archive.failure().is_some());
        let wanted = found.filter(|(_, is_silent)| self.has_failed || *is_silent);
        // The store may have lost data while a question was open, so it is read again after the answer.
        let key = |backup: &BackupRef| (backup.id.clone(), cluster.desired.approved.clone());
        self.reading.take_if(|(read, _)| wanted.is_none_or(|(backup, _)| key(backup) != *read));
        let ((backup, _), sidecar) = (wanted?, watches.client(&cluster.uid)?);
        let (_, reading) = self.reading.get_or_insert_with(|| {
            let (id, uid, version) =
                (backup.id.clone(), cluster.uid.clone(), cluster.version.clone());
            let is_open = RestoreKind::Recovery.accepts_missing_passwords(current);
            let delay = if self.has_failed { Duration::ZERO } else { SILENCE };
            let task = AbortOnDropHandle::new(tokio::spawn(async move {
                tokio::time::sleep(delay).await;
                // A store that takes no writes may still be readable.
                drop(sidecar.flush_log().await);
                // If the change log is damaged or continues another backup, this one counts alone.
                for moment in ["latest", &id] {
                    match sidecar.check(moment, &uid, &version, true, is_open, false).await {
                        Ok(checked) if checked.point.backup == id => return Some(checked),
                        other => tracing::warn!(uid, moment, ?other, "cannot read the store back"),
                    }
                }
                tokio::time::sleep(SILENCE).await;
                None
            }));
            (key(backup), task.map(|ended| ended.ok().flatten()).boxed().shared())
        });
        let Some(checked) = reading.clone().now_or_never()? else {
            self.reading = None;
            return None;
        };
        let mut read = ReadBack {
            backup: checked.point.backup,
            revision: checked.point.revision,
            is_comparable: backup
                .cluster_id
                .is_some_and(|id| Some(id) == observed.record.cluster_id)
                && !divergence::has_diverged(current, &watches.report(&cluster.uid)),
            has_users_of: [].into(),
        };
        for &number in observed.leaderless.keys() {
            let (endpoint, tls) = current.endpoint(number)?;
            // etcd counts from 1, and enables authentication only after a user was added.
            let stored = checked.auth_revision.unwrap_or(1);
            if etcd::auth_revision(&endpoint, tls, TIMEOUT).await.is_some_and(|it| it <= stored) {
                read.has_users_of.insert(number);
            }
        }
        Some(read)
    }
}
