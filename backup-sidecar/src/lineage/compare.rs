//! Reads the newest backup, and compares etcd's revision with it and with the change log.

use std::sync::Arc;
use std::time::Duration;

use api::decisions::progress::{Progress, Regression};
use archive::choosing::newest;
use archive::formats::{layout::ArchivePath, log, manifest::Manifest};
use archive::listing::{catalogue, inventory::Usability};
use archive::stores::Store;

use super::{earlier, rules::Finding};
use crate::error::BackupError;
use crate::members::source::ReachableMember;

const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Turns an error that a retry would not fix, such as a damaged object or a missing key, into `Ok(None)`.
pub(crate) fn readable<T>(read: archive::Result<T>) -> archive::Result<Option<T>> {
    match read {
        // `Usability::of` classifies only such errors, and returns `None` for all others.
        Err(error) if Usability::of(&error).is_some() => Ok(None),
        read => read.map(Some),
    }
}

/// Runs a check that must not prevent a backup, and retries it once. `None` if it fails again.
pub(crate) async fn retried<T, F: Future<Output = Result<T, BackupError>>>(
    check: impl Fn() -> F,
) -> Option<T> {
    if let Ok(found) = Box::pin(check()).await {
        return Some(found);
    }
    let warn =
        |error: &BackupError| tracing::warn!("cannot check whether etcd has gone back: {error}");
    Box::pin(check()).await.inspect_err(warn).ok()
}

/// The manifest of the newest backup that is complete and not damaged. `None` if there is none, or if another lasting
/// error, such as a missing key, ends the search (see [`readable`]). A new backup is then taken.
pub(crate) async fn newest(
    store: &dyn Store,
    archive: &ArchivePath,
) -> Result<Option<Manifest>, BackupError> {
    newest_in(store, &catalogue::list(store, archive).await?).await
}

/// Like [`newest`], for backups that are already listed.
pub(super) async fn newest_in(
    store: &dyn Store,
    backups: &[catalogue::Listed],
) -> Result<Option<Manifest>, BackupError> {
    let newest = readable(newest::newest_whole(store, backups).await)?.flatten();
    Ok(newest.map(|newest| newest.committed.manifest))
}

/// The newest backup of all clusters with this archive's name, whether or not it can be used. Between archives, the
/// order that the manifests record decides, and otherwise the time. The result is its entry in the store's listing.
pub(crate) async fn newest_of_name(
    store: &Arc<dyn Store>,
    archive: &ArchivePath,
) -> Result<Option<catalogue::Listed>, BackupError> {
    let overview = earlier::reader(store, archive).overview().await?;
    Ok(overview.catalog.backups.first().and_then(|newest| newest.listed.clone()))
}

/// Fails if the store has no keys, but the newest backup of this cluster's name is encrypted: a cron job that has lost
/// its key must not start to write plain backups. With keys, it only warns if they differ from that backup's.
pub(crate) async fn refuse_unencrypted(
    store: &Arc<dyn Store>,
    archive: &ArchivePath,
) -> Result<(), BackupError> {
    let Some(newest) = newest_of_name(store, archive).await? else { return Ok(()) };
    let is_encrypted = is_encrypted(&**store, &newest).await;
    if !store.keys().is_empty() {
        // The new backup will be encrypted anyway, so an error only costs the warning.
        if matches!(is_encrypted, Ok(true)) {
            warn_of_other_keys(&**store, &newest).await;
        }
        return Ok(());
    }
    if !is_encrypted? {
        return Ok(());
    }
    let message = format!(
        "the newest backup, {}, is encrypted; pass --key-file, or --no-encryption to stop encrypting",
        newest.id
    );
    Err(BackupError::permanent("KeyMissing", message))
}

/// Whether the backup is encrypted. The name of its data object shows that. If that object is lost, and so has no size,
/// the manifest is read. A missing key then means yes. Any other lasting error means no, so that it does not block all
/// later backups.
async fn is_encrypted(store: &dyn Store, backup: &catalogue::Listed) -> archive::Result<bool> {
    if backup.stored_size.is_some() {
        return Ok(backup.is_encrypted());
    }
    match catalogue::read(store, &backup.archive, backup.id).await {
        Err(archive::Error::KeyMissing(_)) => Ok(true),
        read => Ok(readable(read)?.is_some_and(|it| it.manifest.is_encrypted())),
    }
}

/// Warns if the present keys cannot decrypt the newest backup, or if that backup has an escrow key and new backups will
/// not. Both may be intended, but are more often a wrong file or a forgotten flag.
async fn warn_of_other_keys(store: &dyn Store, newest: &catalogue::Listed) {
    match catalogue::read(store, &newest.archive, newest.id).await {
        Err(archive::Error::KeyMissing(_)) => tracing::warn!(
            "the key file cannot decrypt the newest backup, {}; if it is the wrong file, a restore will need both",
            newest.id
        ),
        Ok(committed)
            if store.keys().escrow().is_empty()
                && committed.manifest.encryption.valid().is_some_and(|it| it.escrow.is_some()) =>
        {
            tracing::warn!(
                "the newest backup has an escrow key, but new ones will have none; pass --escrow"
            );
        }
        _ => {}
    }
}

/// Compares a revision, and a Raft index if there is one, with those of a backup.
pub(super) fn position(
    revision: u64,
    raft_index: Option<u64>,
    backup: &Manifest,
) -> (Finding, Option<Regression>) {
    let now = raft_index.map_or(Progress::at(revision), |index| Progress::new(revision, index));
    let regression = now.gone_back_from(Progress::new(backup.revision, backup.raft_applied_index));
    let finding = match regression {
        Some(_) if revision < backup.revision => Finding::LowerRevision,
        Some(_) => Finding::LowerRaftIndex,
        None => Finding::Agrees,
    };
    (finding, regression)
}

/// Explains how etcd is behind the end of the archive's change log, or returns `None` if it is not. Such an etcd has
/// not written that log, but a restore would apply the log to its backups. A log that is not `readable`, as when
/// listing it is denied, counts as empty.
pub(crate) async fn why_behind_log(
    store: &dyn Store,
    archive: &ArchivePath,
    member: &ReachableMember,
) -> Result<Option<String>, BackupError> {
    let runs = readable(archive::listing::log::list(store, archive).await)?.unwrap_or_default();
    why_behind_runs(&runs, member).await
}

/// Explains how etcd is behind the last of the `runs` that have its cluster ID. A new backup would join that run's
/// history, and a restore never applies the runs of another history or cluster ID to it.
pub(super) async fn why_behind_runs(
    runs: &[log::Run],
    member: &ReachableMember,
) -> Result<Option<String>, BackupError> {
    let mut described = runs.iter().filter_map(|run| Some((run, run.info.as_ref()?)));
    let cluster = member.status.cluster_id;
    let Some((run, info)) =
        described.rfind(|(_, info)| info.cluster.etcd_cluster_id.0 == cluster.0)
    else {
        return Ok(None);
    };
    // A run without pieces ends at the revision after which it began.
    let last_revision = run.pieces.iter().map(|piece| piece.name.last).max().or(info.after);
    let Some(end) = last_revision.map(Progress::at) else { return Ok(None) };
    if Progress::at(member.status.revision).gone_back_from(end).is_none() {
        return Ok(None);
    }
    // A running log may have moved on since the member's status was read, so confirm with a linearizable read.
    let now = member.client.moment(READ_TIMEOUT).await;
    let now = now.map_err(|error| BackupError::new(error.reason(), error))?;
    let difference = Progress::at(now.revision).gone_back_from(end);
    Ok(difference.map(|difference| format!("the change log has {difference}")))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use archive::stores::objects::Objects;

    use super::*;
    use crate::scheduler::tests::hooked::{Call, Hook, Hooked};
    use crate::scheduler::tests::world::{manifest, put};

    /// While it is set, it fails the next read or listing.
    #[derive(Debug)]
    struct FailsOnce(AtomicBool);

    impl Hook for FailsOnce {
        fn before(&self, call: Call<'_>) -> archive::Result<()> {
            if matches!(call, Call::Get(_) | Call::List) && self.0.swap(false, Ordering::SeqCst) {
                return Err(archive::Error::Throttled("slow down".into()));
            }
            Ok(())
        }
    }

    #[tokio::test]
    async fn an_error_of_the_store_passes_no_check() {
        let store: Hooked<FailsOnce> =
            Hooked { store: Objects::memory().into(), hook: FailsOnce(false.into()).into() };
        let archive = ArchivePath::new("shop", "kv", "u-1").unwrap();
        let time = "2026-11-24T03:00:00Z".parse().unwrap();
        let mut one = manifest(&archive, 7, time, time);
        one.stored.size = 5;
        put(&store, &archive, &one, "plums".into()).await;
        let mut listed = catalogue::list(&store, &archive).await.unwrap();
        let fail = || store.hook.0.store(true, Ordering::SeqCst);

        fail();
        assert!(readable(archive::listing::log::list(&store, &archive).await).is_err());
        fail();
        assert_eq!(retried(|| newest_in(&store, &listed)).await.flatten().unwrap().id, one.id);
        fail();
        listed[0].stored_size = None;
        assert!(is_encrypted(&store, &listed[0]).await.is_err());
    }
}
