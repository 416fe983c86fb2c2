//! Compares etcd with the newest backup in the archive: is it the same cluster, and has anything changed?
//!
//! The cluster ID of etcd is not enough: it is a hash of the first members' URLs and token, so a cluster that was
//! recreated or restored with the same ones has the same ID (see `archive::layout`). But within one cluster the
//! revision and the raft index only grow, and the same revision has the same hash of all keys.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api::internal::Progress;
use archive::{catalogue, layout::ArchivePath, log, manifest::Manifest, store::Store};

use super::earlier;
use crate::error::BackupError;
use crate::members::source::ReachableMember;

/// Enough for a database of 8 GB.
const HASH_TIMEOUT: Duration = Duration::from_mins(1);
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The manifest of the newest good backup. Nothing if it cannot be read: then a new backup is taken.
pub(crate) async fn newest(
    store: &dyn Store,
    archive: &ArchivePath,
) -> Result<Option<Manifest>, BackupError> {
    let backups = catalogue::list(store, archive).await?;
    let newest = catalogue::newest_whole(store, &backups).await.ok().flatten();
    Ok(newest.map(|newest| newest.committed.manifest))
}

/// The newest backup of all clusters with this archive's name, whether or not it can be used.
pub(crate) async fn newest_of_name(
    store: &Arc<dyn Store>,
    archive: &ArchivePath,
) -> Result<Option<catalogue::Listed>, BackupError> {
    let overview = earlier::reader(store, archive).overview().await?;
    Ok(overview.catalog.backups.first().and_then(|newest| newest.listed.clone()))
}

/// Fails if the store has no keys, but the newest backup of this cluster's name is encrypted. A crontab that has lost its
/// key must not start to write plain backups.
pub(crate) async fn refuse_unencrypted(
    store: &Arc<dyn Store>,
    archive: &ArchivePath,
) -> Result<(), BackupError> {
    let Some(newest) = newest_of_name(store, archive).await? else { return Ok(()) };
    if !is_encrypted(&**store, &newest).await {
        return Ok(());
    }
    if !store.keys().is_empty() {
        warn_of_other_keys(&**store, &newest).await;
        return Ok(());
    }
    let message = format!(
        "the newest backup, {}, is encrypted; pass --key-file, or --no-encryption to stop encrypting",
        newest.id
    );
    Err(BackupError::permanent("KeyMissing", message))
}

/// The name of its data tells, unless the data is lost.
async fn is_encrypted(store: &dyn Store, backup: &catalogue::Listed) -> bool {
    if backup.stored_size.is_some() {
        return backup.is_encrypted();
    }
    match catalogue::read(store, &backup.archive, backup.id).await {
        Ok(committed) => committed.manifest.encryption().is_some(),
        Err(error) => error.reason() == "KeyMissing",
    }
}

/// Both cases may be intended, but are more often a wrong file or a forgotten flag.
async fn warn_of_other_keys(store: &dyn Store, newest: &catalogue::Listed) {
    match catalogue::read(store, &newest.archive, newest.id).await {
        Err(error) if error.reason() == "KeyMissing" => tracing::warn!(
            "the key file cannot decrypt the newest backup, {}; if it is the wrong file, a restore will need both",
            newest.id
        ),
        Ok(committed)
            if store.keys().escrow().is_empty()
                && committed.manifest.encryption().is_some_and(|it| it.escrow.is_some()) =>
        {
            tracing::warn!(
                "the newest backup has an escrow key, but new ones will have none; pass --escrow"
            );
        }
        _ => {}
    }
}

/// Whether the newest backup has everything that the members have applied, by revision and raft index. Two clusters may
/// agree in both, see [`has_same_keys`].
pub(super) fn is_unchanged(newest: &Manifest, all: &[ReachableMember]) -> bool {
    let of = |one: &ReachableMember| (one.status.raft_applied_index, revision(one));
    let ours = (newest.raft_applied_index, newest.revision);
    let is_same =
        |one: &ReachableMember| one.status.cluster_id.0 == newest.cluster.etcd_cluster_id.0;
    let members: BTreeSet<_> = newest.members.iter().map(|member| member.id.0).collect();
    let is_member = |one: &ReachableMember| members.contains(&one.status.member_id.0);
    all.iter().all(|one| is_same(one) && is_member(one)) && all.iter().map(of).max() == Some(ours)
}

/// The hash of all keys up to this revision, if the member can compute it.
pub(super) async fn hash(source: &ReachableMember, revision: u64) -> Option<u32> {
    let revision = i64::try_from(revision).ok()?;
    let hash = source.client.hash_of_keys(revision, HASH_TIMEOUT).await;
    if let Err(error) = &hash {
        tracing::warn!(%error, "etcd did not return a hash of its keys, so the next scheduled backup is stored even \
                                if nothing has changed");
    }
    hash.ok().map(|keys| keys.hash)
}

/// Whether the keys have the same hash as in the newest backup. False if one of the hashes is missing.
pub(super) async fn has_same_keys(newest: &Manifest, all: &[ReachableMember]) -> bool {
    let Some(one) = all.iter().max_by_key(|one| one.status.raft_applied_index) else {
        return false;
    };
    let Some(ours) = newest.keys_hash else { return false };
    hash(one, newest.revision).await == Some(ours)
}

/// Why this etcd is another cluster than the one in the newest backup, or was restored to an earlier state.
pub(super) fn why_other_cluster(newest: &Manifest, all: &[ReachableMember]) -> Option<String> {
    let is_same = all.iter().all(|one| one.status.cluster_id.0 == newest.cluster.etcd_cluster_id.0);
    let applied = all.iter().map(|one| one.status.raft_applied_index).max()?;
    let revision = all.iter().map(revision).max()?;
    went_back(
        newest,
        if is_same { Progress::new(revision, applied) } else { Progress::at(revision) },
    )
}

/// Why etcd is not the one that wrote the end of the change log. A restore would apply that log to its backup.
pub(crate) async fn why_behind_log(
    store: &dyn Store,
    archive: &ArchivePath,
    member: &ReachableMember,
) -> Option<String> {
    let run = log::list(store, archive).await.ok()?.pop()?;
    let end = run.pieces.iter().map(|piece| piece.name.last).max()?;
    if run.info?.cluster.etcd_cluster_id.0 != member.status.cluster_id.0 || revision(member) >= end
    {
        return None;
    }
    // A running log has moved on since the member was asked.
    let now = member.client.moment(READ_TIMEOUT).await.ok()?.revision;
    (now < end).then(|| format!("the change log has revision {end}, but etcd has {now}"))
}

/// Whether the revision of etcd is lower than that of the newest backup: a new backup would count as an older one.
pub(super) fn why_lower_revision(newest: &Manifest, all: &[ReachableMember]) -> Option<String> {
    went_back(newest, Progress::at(all.iter().map(revision).max()?))
}

fn went_back(newest: &Manifest, now: Progress) -> Option<String> {
    let setback = now.gone_back_from(Progress::new(newest.revision, newest.raft_applied_index))?;
    Some(format!("the newest backup, {}, has {setback}", newest.id))
}

fn revision(one: &ReachableMember) -> u64 {
    u64::try_from(one.status.revision).unwrap_or_default()
}
