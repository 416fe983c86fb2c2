//! The backup keys of each UID: from a key file, or from the store with an escrow key.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::anyhow;
use archive::{
    Error,
    inventory::Listing,
    layout::{ArchivePath, BackupId, ESCROWED_KEYS},
    store::{Span, Store},
};
use archive_reader::Reader;
use encryption::{KeyError, KeyId, Keys};

use super::args::ExportArgs;
use crate::error::Usage;
use crate::flags::config;

/// Far more than the largest key file.
const MAX_SIZE: u64 = 256 << 10;
/// The backups of one UID whose key files are tried. A wrong escrow key would fail with all of them.
const ATTEMPTS: usize = 5;

pub(super) enum KeyRing {
    /// The same for all UIDs. Empty for unencrypted backups.
    Given(Keys),
    /// The error is the sentence for the user.
    Recovered(BTreeMap<ArchivePath, Result<Recovered, String>>),
}

pub(super) struct Recovered {
    keys: Keys,
    /// Why the key file is not from the newest backup.
    problem: Option<String>,
}

/// The keys that the flags name.
pub(super) enum Flags {
    KeyFile(Keys),
    Escrow(Keys),
}

impl Flags {
    pub(super) fn read(args: &ExportArgs) -> anyhow::Result<Self> {
        if let Some(file) = &args.escrow_key {
            if args.key_id.is_empty() && !args.trust_store {
                let problem = "--escrow-key needs --key-id, because anybody who can write to the store could forge a key \
                               file; if you have not noted the ID, pass --trust-store --output FILE and review that file";
                return Err(Usage(problem.to_owned()).into());
            }
            return Ok(Self::Escrow(Keys::read(file).map_err(|error| Usage(error.to_string()))?));
        }
        let keys = config::keys(&args.key, &[])?;
        if keys.is_empty() && !args.trust_store {
            let problem = "pass --escrow-key and --key-id, or --key-file; for unencrypted backups, pass --trust-store \
                           --output FILE and review that file";
            return Err(Usage(problem.to_owned()).into());
        }
        match unnoted(&keys, &args.key_id) {
            Some(problem) => Err(anyhow!("the key file {problem}")),
            None => Ok(Self::KeyFile(keys)),
        }
    }
}

impl KeyRing {
    /// Opens the newest key file of each UID. `noted` are the IDs of which it must have one.
    pub(super) async fn new(
        flags: &Flags,
        noted: &[KeyId],
        store: &dyn Store,
        listing: &Listing,
    ) -> archive::Result<Self> {
        let escrow = match flags {
            Flags::KeyFile(keys) => return Ok(Self::Given(keys.clone())),
            Flags::Escrow(escrow) => escrow,
        };
        let mut all = BTreeMap::new();
        for archive in listing.archives.keys() {
            let own = listing.backups.iter().filter(|one| one.archive == *archive);
            let ids = own.filter(|one| one.is_encrypted()).map(|one| one.id).take(ATTEMPTS);
            let recovered = newest(escrow, store, archive, ids.collect()).await?;
            let checked = recovered.and_then(|it| match unnoted(&it.keys, noted) {
                None => Ok(it),
                Some(problem) => Err(format!(
                    "the stored key file of UID {} {problem}, so it may be forged; pass the ID that you have noted \
                     since the last key rotation, or choose another cluster of this name with --uid",
                    archive.uid()
                )),
            });
            all.insert(archive.clone(), checked);
        }
        Ok(Self::Recovered(all))
    }

    /// Adds the noted keys that a rotation has removed, from the last backup that each has written. `unkeyed` reads
    /// manifests without authenticating them, which only decides where to look.
    pub(super) async fn add_removed(
        &mut self,
        flags: &Flags,
        noted: &[KeyId],
        store: &dyn Store,
        unkeyed: &Reader,
    ) -> anyhow::Result<()> {
        let (Self::Recovered(all), Flags::Escrow(escrow)) = (self, flags) else { return Ok(()) };
        for id in noted {
            if all.values().flatten().any(|it| it.keys.contains(*id)) {
                continue;
            }
            let mut backups = unkeyed.catalog().await?.backups;
            backups.retain(|one| one.encryption.as_ref().is_some_and(|it| it.key == *id));
            for (archive, recovered) in &mut *all {
                let own = backups.iter().map(Arc::as_ref).filter(|one| one.archive == *archive);
                let ids = own.map(|one| one.id).take(ATTEMPTS).collect();
                let old = newest(escrow, store, archive, ids).await?.ok();
                let Some(old) = old.filter(|it| it.keys.contains(*id)) else { continue };
                match recovered {
                    Ok(new) => new.keys = joined([&old.keys, &new.keys])?,
                    Err(_) => *recovered = Ok(old),
                }
            }
        }
        Ok(())
    }

    pub(super) fn of(&self, archive: &ArchivePath) -> anyhow::Result<Keys> {
        match self {
            Self::Given(keys) => Ok(keys.clone()),
            Self::Recovered(all) => match all.get(archive) {
                Some(Ok(recovered)) => Ok(recovered.keys.clone()),
                Some(Err(problem)) => Err(anyhow!("{problem}")),
                None => Err(anyhow!("the store has no backup with the UID {}", archive.uid())),
            },
        }
    }

    /// Why the keys of an archive are not from its newest backup.
    pub(super) fn problem(&self, archive: &ArchivePath) -> Option<String> {
        let Self::Recovered(all) = self else { return None };
        all.get(archive)?.as_ref().ok()?.problem.clone()
    }

    /// The keys of all UIDs.
    pub(super) fn all(&self) -> Result<Keys, KeyError> {
        match self {
            Self::Given(keys) => Ok(keys.clone()),
            Self::Recovered(all) => joined(all.values().flatten().map(|it| &it.keys)),
        }
    }
}

/// The key file of the first of these backups that the escrow key opens.
async fn newest(
    escrow: &Keys,
    store: &dyn Store,
    archive: &ArchivePath,
    backups: Vec<BackupId>,
) -> archive::Result<Result<Recovered, String>> {
    let mut problem = None;
    for id in backups {
        let key = archive.object(id, ESCROWED_KEYS)?;
        let read = async { store.get(&key, Span::ALL).await?.bytes(MAX_SIZE).await };
        let why = match read.await.map(|bytes| escrow.recover(&bytes)) {
            Ok(Ok(keys)) => return Ok(Ok(Recovered { keys, problem })),
            Ok(Err(error)) => error.to_string(),
            Err(Error::NotFound(_)) => "it is not in the store, as without escrow".to_owned(),
            Err(error) if error.is_inaccessible() => error.to_string(),
            Err(error @ Error::Damaged { .. }) => error.to_string(),
            Err(error) => return Err(error),
        };
        problem.get_or_insert(format!(
            "the escrow key does not open the key file of backup {id} (UID {}): {why}",
            archive.uid()
        ));
    }
    Ok(Err(match problem {
        Some(problem) => format!("{problem}; pass another --escrow-key, or --key-file"),
        None => format!(
            "UID {} has no encrypted backup; if you trust the store, leave out the key and pass --trust-store \
             --output FILE",
            archive.uid()
        ),
    }))
}

/// Says which keys there are, unless one of them is noted or none is.
fn unnoted(keys: &Keys, noted: &[KeyId]) -> Option<String> {
    if noted.is_empty() || noted.iter().any(|id| keys.contains(*id)) {
        return None;
    }
    let held: Vec<_> = keys.ids().map(String::from).collect();
    let noted: Vec<_> = noted.iter().map(KeyId::to_string).collect();
    Some(format!("holds the key {}, not {}", held.join(" and "), noted.join(" or ")))
}

/// The last key of the last file stays the one that writes.
fn joined<'a>(files: impl IntoIterator<Item = &'a Keys>) -> Result<Keys, KeyError> {
    let text: String = files.into_iter().map(Keys::to_key_file).collect();
    if text.is_empty() { Ok(Keys::default()) } else { Keys::parse("the key file", text.as_bytes()) }
}
