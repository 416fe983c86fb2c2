//! Finds out which keys the stored data needs, and whether somebody without a key has written backups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::names::reason::Reason;
use api::resources::status::KeyStatus;
use api::sidecar_protocol::ApiError;
use archive::formats::{layout::BackupId, log::RunId};
use archive::listing::catalogue::Listed;
use archive::{Error, Result};
use archive_reader::{Catalog, Reader};
use encryption::{KeyId, Keys};

use crate::cluster_archive::{ClusterArchive, both::empty_if_gone, is_withheld};

pub(super) struct KeySurvey {
    keys: Keys,
    /// For the first store and the copy. They have no keys, and so also read the manifests whose key is missing.
    readers: [Option<Reader>; 2],
}

/// What needs one key.
#[derive(Default)]
struct Needs {
    backups: BTreeSet<BackupId>,
    runs: BTreeSet<RunId>,
}

impl KeySurvey {
    pub(super) fn new(keys: Keys) -> Self {
        Self { keys, readers: [None, None] }
    }

    /// `None` without keys, or if a store cannot be listed: a key must not look unused then. `copy` is set if
    /// there is a copy, and has its archive once that is open.
    #[expect(clippy::option_option, reason = "a store that is not open differs from none")]
    pub(super) async fn run(
        &mut self,
        first: &Arc<ClusterArchive>,
        copy: Option<Option<&Arc<ClusterArchive>>>,
    ) -> Option<(Vec<KeyStatus>, Option<ApiError>)> {
        if self.keys.is_empty() || copy.is_some_and(|opened| opened.is_none()) {
            return None;
        }
        let (mut needs, mut problem) = (BTreeMap::new(), None);
        for (archive, reader) in
            [Some(first), copy.flatten()].into_iter().flatten().zip(&mut self.readers)
        {
            let new = || Reader::of_archive(archive.keyed().inner().clone(), archive.path());
            let found = survey(archive, reader.get_or_insert_with(new), &mut needs).await;
            problem = problem.or(empty_if_gone(found).ok()?);
        }
        let missing: Vec<_> = needs.keys().copied().filter(|id| !self.keys.contains(*id)).collect();
        let problem = missing
            .first()
            .map(|id| ApiError {
                reason: Reason::KeyMissing.name().to_owned(),
                message: Error::key_missing("stored data", *id).to_string(),
            })
            .or(problem);
        let present = self.keys.ids().zip((1..).map(Some));
        let row = |(id, position): (KeyId, Option<i32>)| {
            let (needs, count) =
                (needs.remove(&id).unwrap_or_default(), |n| i64::try_from(n).unwrap_or(i64::MAX));
            KeyStatus {
                id: id.to_string(),
                position,
                backups: count(needs.backups.len()),
                log_runs: count(needs.runs.len()),
            }
        };
        // A store that is flooded with invented key IDs must not make the status grow.
        Some((
            present.chain(missing.into_iter().take(8).map(|id| (id, None))).map(row).collect(),
            problem,
        ))
    }
}

async fn survey(
    archive: &ClusterArchive,
    unchecked: &Reader,
    needs: &mut BTreeMap<KeyId, Needs>,
) -> Result<Option<ApiError>> {
    let (all, checked) = (unchecked.catalog().await?, archive.catalog_of(None).await?);
    for one in &all.backups {
        if let Some(encryption) = &one.encryption {
            needs.entry(encryption.key).or_default().backups.insert(one.id);
        } else if is_withheld(one) && one.listed.as_ref().is_some_and(Listed::is_encrypted) {
            // It may need any of the keys, so none must look unused.
            for key in archive.store().keys().ids() {
                needs.entry(key).or_default().backups.insert(one.id);
            }
        }
    }
    for run in archive.log(None).await? {
        if let Some(key) = archive.keyed().key_of_run(archive.path(), run.id) {
            needs.entry(key).or_default().runs.insert(run.id);
        }
    }
    Ok(forgery(&all, &checked).map(|problem| ApiError {
        reason: Reason::NotAuthentic.name().to_owned(),
        message: format!(
            "{problem}; find out who can write to {}; unless that backup is your own, move it out of the store",
            archive.store().name()
        ),
    }))
}

/// A backup with a wrong MAC, or an unencrypted one that is newer than all encrypted ones.
fn forgery(unchecked: &Catalog, checked: &Catalog) -> Option<String> {
    let forged = checked.backups.iter().find(|one| one.has_wrong_mac());
    forged.and_then(|one| one.stored.damaged.clone()).or_else(|| {
        let newest = checked.backups.iter().find(|one| one.is_good())?.id;
        let mut plain =
            unchecked.backups.iter().filter(|one| one.has_manifest() && one.encryption.is_none());
        let id = plain.find(|one| one.id > newest)?.id;
        Some(format!("backup {id} is not encrypted, and is newer than all encrypted ones"))
    })
}
