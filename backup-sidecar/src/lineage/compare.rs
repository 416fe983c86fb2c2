//! Compares etcd with the newest backup in the archive: is it the same cluster, and has anything changed?
//!
//! The cluster ID of etcd is not enough: it is a hash of the first members' URLs and token, so a cluster that was
//! recreated or restored with the same ones has the same ID (see `archive::layout`). But within one cluster the
//! revision and the raft index only grow, and the same revision has the same hash of all keys.
//!
//! An *archive* is the folder with the backups of one UID, and a cluster's name can have several. The *change log*
//! stores etcd's writes between backups, in uninterrupted *runs* that consist of *pieces*. A store's `keys()` are its
//! encryption keys. [`Progress`] is how far an etcd has come: a revision and a raft index, or with `Progress::at` a
//! revision alone.
//!
//! The *newest* backup of an archive has the highest revision, and the start time only breaks a tie.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api::internal::Progress;
use archive::{
    catalogue,
    internal::Extensions,
    inventory::Usability,
    layout::ArchivePath,
    log,
    manifest::Manifest,
    store::{Span, Store},
};

use super::earlier;
use crate::error::BackupError;
use crate::members::source::ReachableMember;

/// Enough for a database of 8 GB.
const HASH_TIMEOUT: Duration = Duration::from_mins(1);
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
pub(crate) async fn newest_in(
    store: &dyn Store,
    backups: &[catalogue::Listed],
) -> Result<Option<Manifest>, BackupError> {
    let newest = readable(catalogue::newest_whole(store, backups).await)?.flatten();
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
        Err(error) if error.reason() == "KeyMissing" => Ok(true),
        read => Ok(readable(read)?.is_some_and(|it| Extensions::of(&it.manifest).is_encrypted())),
    }
}

/// Warns if the present keys cannot decrypt the newest backup, or if that backup has an escrow key (a second way to
/// decrypt it) and new backups will not. Both may be intended, but are more often a wrong file or a forgotten flag.
async fn warn_of_other_keys(store: &dyn Store, newest: &catalogue::Listed) {
    match catalogue::read(store, &newest.archive, newest.id).await {
        Err(error) if error.reason() == "KeyMissing" => tracing::warn!(
            "the key file cannot decrypt the newest backup, {}; if it is the wrong file, a restore will need both",
            newest.id
        ),
        Ok(committed)
            if store.keys().escrow().is_empty()
                && Extensions::of(&committed.manifest)
                    .encryption
                    .valid()
                    .is_some_and(|it| it.escrow.is_some()) =>
        {
            tracing::warn!(
                "the newest backup has an escrow key, but new ones will have none; pass --escrow"
            );
        }
        _ => {}
    }
}

/// Whether the backup is from these members' cluster, lists each of them, and has exactly the revision and raft index
/// of the most advanced one. This is the normal test for skipping a scheduled backup. It needs the raft index because a
/// change of users does not raise the revision. Two clusters may agree in all of that, see [`has_same_keys`].
pub(crate) fn is_unchanged(newest: &Manifest, members: &[ReachableMember]) -> bool {
    let position = |member: &ReachableMember| (member.status.raft_applied_index, revision(member));
    let backed_up = (newest.raft_applied_index, newest.revision);
    let has_same_id =
        |member: &ReachableMember| member.status.cluster_id.0 == newest.cluster.etcd_cluster_id.0;
    let member_ids: BTreeSet<_> = newest.members.iter().map(|member| member.id.0).collect();
    let is_member = |member: &ReachableMember| member_ids.contains(&member.status.member_id.0);
    members.iter().all(|member| has_same_id(member) && is_member(member))
        && members.iter().map(position).max() == Some(backed_up)
}

/// Whether the backup lists this member of its cluster, and the member still has the backup's revision and etcd
/// version. A new member or an upgrade calls for a new backup, although neither changes the revision.
///
/// This is the test for when a change log starts. Unlike `is_unchanged`, it accepts a higher raft index, because the
/// log's own logins and polls of the auth status raise that. It therefore misses a change of users, and callers also
/// require `can_compare_users`.
pub(crate) fn has_stayed_at(newest: &Manifest, member: &ReachableMember) -> bool {
    let status = &member.status;
    status.cluster_id.0 == newest.cluster.etcd_cluster_id.0
        && newest.members.iter().any(|known| known.id.0 == status.member_id.0)
        && revision(member) == newest.revision
        && status.version == newest.source.etcd_version
        && status.raft_applied_index >= newest.raft_applied_index
}

/// Whether the change log can notice that users have changed since the backup. It polls etcd's auth revision and
/// compares it with the manifest's, which is recorded only if authentication is enabled. An etcd that is still at auth
/// revision 1 needs no record, because it never had users.
pub(crate) async fn can_compare_users(newest: &Manifest, member: &ReachableMember) -> bool {
    Extensions::of(newest).auth_revision.valid().is_some()
        || member.client.auth_state().await.is_ok_and(|state| state.revision <= 1)
}

/// Whether the store fails to return the first byte of the backup's data, as in cold storage. A denied read does not
/// count, because credentials need not allow reading.
pub(crate) async fn is_withheld(
    store: &dyn Store,
    archive: &ArchivePath,
    backup: &Manifest,
) -> bool {
    let reading = async {
        store.get(&archive.object(backup.id, &backup.stored.object)?, Span::between(0, 1)).await
    };
    reading.await.is_err_and(|error| !matches!(error, archive::Error::Denied { .. }))
}

/// The hash of all keys up to this revision, if the member can compute it.
pub(crate) async fn hash(source: &ReachableMember, revision: u64) -> Option<u32> {
    let revision = i64::try_from(revision).ok()?;
    let hash = source.client.hash_of_keys(revision, HASH_TIMEOUT).await;
    if let Err(error) = &hash {
        tracing::warn!(%error, "etcd did not return a hash of its keys, so the next scheduled backup is stored even \
                                if nothing has changed");
    }
    hash.ok().map(|keys| keys.hash)
}

/// Whether the most advanced member's keys have the same hash as in the newest backup. False if a hash is missing.
pub(crate) async fn has_same_keys(newest: &Manifest, members: &[ReachableMember]) -> bool {
    let Some(member) = members.iter().max_by_key(|member| member.status.raft_applied_index) else {
        return false;
    };
    let Some(backed_up) = newest.keys_hash else { return false };
    hash(member, newest.revision).await == Some(backed_up)
}

/// Explains how etcd is behind the newest backup, which means that it is another cluster or was restored. `None` if it
/// is not behind. Raft indexes are compared only if the cluster ID is the same.
pub(crate) fn why_other_cluster(newest: &Manifest, members: &[ReachableMember]) -> Option<String> {
    let has_same_id =
        members.iter().all(|member| member.status.cluster_id.0 == newest.cluster.etcd_cluster_id.0);
    let applied = members.iter().map(|member| member.status.raft_applied_index).max()?;
    let revision = members.iter().map(revision).max()?;
    went_back(
        newest,
        if has_same_id { Progress::new(revision, applied) } else { Progress::at(revision) },
    )
}

/// Explains how etcd is behind the end of the archive's change log, or returns `None` if it is not. Such an etcd has
/// not written that log, but a restore would apply the log to its backups. A log that is not `readable`, as when
/// listing it is denied, counts as empty.
pub(crate) async fn why_behind_log(
    store: &dyn Store,
    archive: &ArchivePath,
    member: &ReachableMember,
) -> Result<Option<String>, BackupError> {
    let runs = readable(log::list(store, archive).await)?.unwrap_or_default();
    why_behind_runs(&runs, member).await
}

/// Explains how etcd is behind the last of the `runs` that have its cluster ID. A new backup would join that run's
/// *history* (one etcd between two restores), and a restore never applies the runs of another history or cluster ID
/// to it.
pub(crate) async fn why_behind_runs(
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
    if Progress::at(revision(member)).gone_back_from(end).is_none() {
        return Ok(None);
    }
    // A running log may have moved on since the member's status was read, so confirm with a linearizable read.
    let now = member.client.moment(READ_TIMEOUT).await;
    let now = now.map_err(|error| BackupError::new(error.reason(), error))?;
    let difference = Progress::at(now.revision).gone_back_from(end);
    Ok(difference.map(|difference| format!("the change log has {difference}")))
}

/// Explains that etcd's revision is lower than the newest backup's, if it is. Backups are ordered by revision, so a new
/// backup would count as an older one.
pub(crate) fn why_lower_revision(newest: &Manifest, members: &[ReachableMember]) -> Option<String> {
    went_back(newest, Progress::at(members.iter().map(revision).max()?))
}

/// Describes how `now` is behind the newest backup. `None` if it is not behind.
fn went_back(newest: &Manifest, now: Progress) -> Option<String> {
    let difference =
        now.gone_back_from(Progress::new(newest.revision, newest.raft_applied_index))?;
    Some(format!("the newest backup, {}, has {difference}", newest.id))
}

fn revision(member: &ReachableMember) -> u64 {
    u64::try_from(member.status.revision).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use archive::store::objects::Objects;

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
        assert!(readable(log::list(&store, &archive).await).is_err());
        fail();
        assert_eq!(retried(|| newest_in(&store, &listed)).await.flatten().unwrap().id, one.id);
        fail();
        listed[0].stored_size = None;
        assert!(is_encrypted(&store, &listed[0]).await.is_err());
    }
}
