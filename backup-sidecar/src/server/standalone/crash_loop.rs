//! Reports a service that keeps crashing before it has backed up a change of etcd's users or of the attachments.
//!
//! Such a change is normally reported if no backup has it after some minutes. But a new process gets time for its
//! backup, so a process that dies during each backup would never report it. Each of those attempts has left a folder in
//! the store, which tells a crash loop from an ordinary restart.

use std::time::Duration;

use api::names::reason::Reason;
use archive::formats::layout::ATTEMPT;
use futures::TryStreamExt;
use jiff::{SignedDuration, Timestamp};
use tokio::time::{sleep, timeout};

use crate::checks::Subject;
use crate::clock::Clock;
use crate::cluster_archive::ClusterArchive;
use crate::error::BackupError;
use crate::scheduler::SharedState;

const INTERVAL: Duration = Duration::from_secs(5);
const LIST_TIMEOUT: Duration = Duration::from_mins(1);
/// How long the attempts must have been failing. [`api::decisions::recoverability::judge`] gives an unsaved change the same time: five
/// minutes until its backup is due, and two for that backup.
const DELAY: SignedDuration = SignedDuration::from_mins(7);
/// Older attempts may have nothing to do with the present change.
const RECENT: SignedDuration = SignedDuration::from_hours(1);

/// Keeps the check [`Subject::Restarts`] up to date. Only attempts from before this call count, so one successful
/// listing of the store is enough. The store is listed only if an unsaved change also dates from before this call.
pub(super) async fn watch(shared: &SharedState, clock: Clock) -> ! {
    let watch_start = clock.now();
    let mut attempts = None;
    loop {
        let status = shared.status.current();
        let evidence = status.protection.and_then(|it| it.evidence).unwrap_or_default();
        // Each field says since when the newest backup has lacked such a change. The older change counts.
        let changed = evidence.users_changed.into_iter().chain(evidence.files_changed).min();
        let newest = shared.newest_good().map(|backup| backup.id.start());
        // Attempts count from the change or from that backup, whichever is later, because the list of attempts also
        // has the finished backups. Any attempt after that counts as a crash, even one that stored an unusable backup.
        let unsaved_since = changed
            .map(|changed| newest.map_or(changed, |newest| changed.max(newest)))
            .filter(|time| *time < watch_start);
        let mut problem = None;
        if let Some((since, archive)) = unsaved_since.zip(shared.archive.get()) {
            if attempts.is_none() {
                // Other checks report a store that cannot be listed.
                attempts =
                    timeout(LIST_TIMEOUT, list_attempts(archive)).await.ok().and_then(Result::ok);
            }
            let Some(attempts) = &attempts else {
                sleep(LIST_TIMEOUT).await;
                continue;
            };
            problem = detect_crash_loop(attempts, since, watch_start, clock.now());
        }
        match problem {
            Some(problem) => {
                let is_new_problem = shared.checks.breaks(Subject::Restarts, &problem);
                if is_new_problem {
                    tracing::warn!(reason = problem.reason, "{problem}");
                }
            }
            None => shared.checks.holds(Subject::Restarts),
        }
        shared.status.wait_for_change(status.sequence, INTERVAL).await;
    }
}

/// Returns the start of each backup, finished or not. Each has an [`ATTEMPT`] object in a folder named after its start.
async fn list_attempts(archive: &ClusterArchive) -> archive::Result<Vec<Timestamp>> {
    let mut entries = archive.store().list(&archive.path().folder()?.join("snapshots")?);
    let mut starts = Vec::new();
    while let Some(entry) = entries.try_next().await? {
        let mut names = entry.key.as_str().rsplit('/');
        if names.next() == Some(ATTEMPT) {
            starts.extend(names.next().and_then(|folder| folder.parse::<Timestamp>().ok()));
        }
    }
    Ok(starts)
}

/// Returns a problem if several recent backups were started between `unsaved_since` and `watch_start`, the first at
/// least [`DELAY`] ago. A single one does not count, because an ordinary restart can interrupt a backup.
fn detect_crash_loop(
    attempts: &[Timestamp],
    unsaved_since: Timestamp,
    watch_start: Timestamp,
    now: Timestamp,
) -> Option<BackupError> {
    // Folder names have whole seconds. An attempt in the second of `watch_start` may be this process's own.
    let earlier = attempts.iter().filter(|start| {
        **start > unsaved_since
            && start.as_second() < watch_start.as_second()
            && watch_start.duration_since(**start) <= RECENT
    });
    let count = earlier.clone().count();
    let first = *earlier.min()?;
    (count > 1 && now.duration_since(first) >= DELAY).then(|| {
        let message = format!(
            "users or attached files have changed since the newest backup, and {count} backups since {first:.0} were \
             never finished; find out why the service restarts, and check its memory limit"
        );
        BackupError::new(Reason::NotRecoverable.name(), message)
    })
}

#[cfg(test)]
mod tests {
    use api::sidecar_protocol::Finding;
    use archive::writing::attempt::Attempt;

    use super::*;
    use crate::scheduler::tests::world::World;

    #[tokio::test(start_paused = true)]
    async fn only_a_lasting_crash_loop_is_reported_at_once_and_a_backup_ends_it() {
        for (minutes_ago, has_changed, expected) in [
            (vec![8, 1], true, true),
            (vec![8, 1], false, false),
            (vec![], true, false),
            (vec![8], true, false),
            (vec![5, 1], true, false),
            (vec![70, 1], true, false),
        ] {
            let mut world = World::new().cron("0 0 1 7 *");
            world.start();
            world.minutes(1).await;
            let changed = has_changed.then(|| world.clock.now());
            world.minutes(80).await;
            for minutes in &minutes_ago {
                let start = world.clock.now() - SignedDuration::from_mins(*minutes);
                Attempt::begin(world.store.clone(), world.archive.clone(), start).await.unwrap();
            }
            world.shared.status.update_evidence(|it| it.files_changed = changed);
            let mut watching = Box::pin(watch(&world.shared, world.clock.clone()));
            let mut is_reported = async || {
                _ = timeout(INTERVAL * 2, &mut watching).await;
                let checks = world.shared.checks.current().all;
                checks.iter().any(|it| matches!(it.finding, Finding::Broken { .. }))
            };
            assert_eq!(is_reported().await, expected, "{minutes_ago:?}");
            world.now().await.unwrap();
            assert!(!is_reported().await);
        }
    }
}
