//! Decides which backups of one cluster name `prune` deletes, and deletes change logs that nobody writes any more. The
//! sidecar judges only the backups of its own UID, in `cluster_archive`. Every route that prunes spares the backups of
//! [`unread_but_needed`].

use std::collections::{BTreeMap, BTreeSet};

use archive::{
    catalogue::Listed,
    layout::{ArchivePath, BackupId},
    log::{self, Base},
    prune,
    retention::{self, Candidate, Policy, Verdict},
    store::{Keyed, Store},
};
use archive_reader::{Backup, Catalog, Range};
use bytes::Bytes;
use encryption::Keys;
use jiff::Timestamp;

/// What is judged.
pub(crate) struct Stored<'a> {
    /// Newest first.
    pub listed: &'a [Listed],
    /// In the same order.
    pub candidates: Vec<Candidate>,
    pub ranges: &'a [Range],
}

/// The verdict on each backup, and whether several running clusters share the name. A dry run writes nothing.
pub(crate) async fn judge<'a>(
    store: &dyn Store,
    Stored { listed, candidates, ranges }: Stored<'a>,
    policy: &Policy,
    now: Timestamp,
    dry_run: bool,
) -> archive::Result<(Vec<(&'a ArchivePath, Verdict)>, bool)> {
    // Reading the store's clock writes an object, so a dry run uses the local clock.
    let pinned = if dry_run {
        retention::pinned(listed, now)
    } else {
        prune::pinned(store, listed, now).await?
    };
    let concurrent = concurrent(store, listed, dry_run).await?;
    // The backups of a cluster before and after a restore are one group. Each concurrent archive has its own, so that
    // it does not push out the backups of another cluster.
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (archive, candidate) in listed.iter().map(|one| &one.archive).zip(candidates) {
        groups
            .entry(concurrent.contains(archive).then_some(archive))
            .or_default()
            .push((archive, candidate));
    }
    let judged =
        groups.into_values().flat_map(|it| retention::judge_together(it, policy, &pinned, now));
    let mut verdicts: Vec<_> = judged.collect();
    // Only the writer of a log deletes pieces, because it knows their retention.
    let begins: BTreeSet<(&ArchivePath, BackupId)> = ranges
        .iter()
        .flat_map(|range| range.backups.iter().map(|id| (&range.archive, *id)))
        .collect();
    retention::keep_for_log(&mut verdicts, &begins);
    Ok((verdicts, !concurrent.is_empty()))
}

/// Finds the archives whose backups alternate with another archive's, which means that several clusters share this
/// name. Records the finding in the store, because the backups left after a prune may no longer show it.
async fn concurrent<'a>(
    store: &dyn Store,
    found: &'a [Listed],
    dry_run: bool,
) -> archive::Result<BTreeSet<&'a ArchivePath>> {
    let mut turns: Vec<_> = found.iter().map(|listed| &listed.archive).collect();
    turns.dedup();
    let mut concurrent = BTreeSet::new();
    for (index, archive) in turns.iter().enumerate() {
        let last = turns.iter().rposition(|other| other == archive).unwrap_or(index);
        concurrent.extend(turns.get(index..last).unwrap_or_default().iter().copied());
    }
    let all: BTreeSet<_> = turns.iter().copied().filter(|_| turns.len() > 1).collect();
    for archive in all {
        let record = archive.concurrent()?;
        match store.head(&record).await {
            Ok(_) => _ = concurrent.insert(archive),
            Err(archive::Error::NotFound(_)) if concurrent.contains(archive) && !dry_run => {
                store.put_if_absent(&record, Bytes::from_static(b"{}\n"), None).await?;
            }
            Err(archive::Error::NotFound(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(concurrent)
}

/// The backups as starting points of a change log.
pub(crate) fn bases(catalog: &Catalog, now: Timestamp) -> Vec<Base> {
    catalog.backups.iter().map(|backup| base(backup, now)).collect()
}

/// A backup whose key is missing counts, so that the log is whole again when the key is back.
pub(crate) fn base(backup: &Backup, now: Timestamp) -> Base {
    let needs_key = is_unread(backup) && backup.listed.as_ref().is_some_and(Listed::is_encrypted);
    Base { is_sound: backup.is_good() || needs_key, ..backup.base(Some(now)) }
}

/// The backups of an archive that need other keys or a later release, and that must stay: those that no good backup
/// supersedes, and those that a change log continues. Only their manifests could tell which of them are spare.
pub(crate) async fn unread_but_needed(
    store: &Keyed,
    archive: &ArchivePath,
    catalog: &Catalog,
) -> archive::Result<BTreeSet<BackupId>> {
    let own = || catalog.backups.iter().filter(|one| one.archive == *archive);
    let mut needed: BTreeSet<_> = own().filter(|one| is_unread(one)).map(|one| one.id).collect();
    if needed.is_empty() {
        return Ok(needed);
    }
    let newest_good = own().filter(|one| one.is_good()).map(|one| one.id).max();
    // A store with keys hides an unencrypted log.
    let without_keys = Keyed::new(store.inner().clone(), Keys::default());
    let runs = log::list(&without_keys, archive).await?;
    let is_continued = |revision: u64| {
        let mut pieces = runs.iter().flat_map(|run| &run.pieces);
        pieces.any(|it| (it.name.first.saturating_sub(1)..=it.name.last).contains(&revision))
    };
    needed.retain(|id| Some(*id) > newest_good || is_continued(id.revision()));
    Ok(needed)
}

/// Whether the backup needs other keys or a later release, and its listing shows no damage.
fn is_unread(backup: &Backup) -> bool {
    backup.stored.is_unread && backup.listed.as_ref().is_some_and(|it| it.flaw(None).is_none())
}

/// Deletes a change log that was removed from the policy, a day after its last write, if a backup has its last
/// revision.
pub(crate) async fn delete_discontinued_log(
    store: &dyn Store,
    archive: &ArchivePath,
    catalog: &Catalog,
    now: Timestamp,
) -> archive::Result<()> {
    let runs = log::list(store, archive).await?;
    if runs.is_empty() {
        return Ok(());
    }
    let now = log::now(store, archive, now).await?;
    log::discontinued(&runs, &bases(catalog, now), now).delete(store, archive).await
}

/// The same for the log from before encryption was enabled, which a store with keys does not show.
pub(crate) async fn delete_unencrypted_log(
    store: &Keyed,
    archive: &ArchivePath,
    catalog: &Catalog,
    now: Timestamp,
) -> archive::Result<()> {
    if store.keys().is_empty() {
        return Ok(());
    }
    delete_discontinued_log(&**store.inner(), archive, catalog, now).await
}
