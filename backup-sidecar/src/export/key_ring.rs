//! Obtains the keys that decrypt the backups of each cluster UID.
//!
//! The user passes either the key file, or an escrow key, which *recovers* the key file that a backup carries. Anybody
//! who can write to the store could forge such a file, so it must contain a *noted* key: a key whose ID the user has
//! written down earlier, and passes with `--key-id`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::anyhow;
use archive::Error;
use archive::formats::layout::{ArchivePath, BackupId, ESCROWED_KEYS};
use archive::listing::inventory::Listing;
use archive::stores::{Span, Store};
use archive_reader::Reader;
use encryption::{KeyError, KeyId, Keys};

use super::args::ExportArgs;
use crate::error::Usage;
use crate::flags::config;

/// Far more than the largest key file.
const MAX_SIZE: u64 = 256 << 10;
/// How many backups of one UID are tried. Without a limit, a wrong escrow key would be tried on every backup.
const ATTEMPTS: usize = 5;

/// The backup keys of each UID.
pub(super) enum KeyRing {
    /// The user's key file, which applies to all UIDs. Empty for unencrypted backups.
    Given(Keys),
    /// For each archive, the key file that the escrow key has opened, or the message that says why there is none.
    Recovered(BTreeMap<ArchivePath, Result<Recovered, String>>),
}

/// A key file that was decrypted with the escrow key.
pub(super) struct Recovered {
    keys: Keys,
    /// Why the first key file that [`recover_first`] tried could not be opened. `None` if this is that file.
    problem: Option<String>,
}

/// The keys that the user has passed.
pub(super) enum KeySource {
    KeyFile(Keys),
    Escrow(Keys),
}

impl KeySource {
    /// Reads the file that the flags name. Without `--trust-store`, refuses flags that could not detect a forged store.
    pub(super) fn read(args: &ExportArgs) -> anyhow::Result<Self> {
        if let Some(file) = &args.escrow_key {
            if args.key_id.is_empty() && !args.trust_store {
                let problem = "--escrow-key needs --key-id, because anybody who can write to the store could forge a key \
                               file; if you have not noted the ID, pass --trust-store --output FILE and review that file";
                return Err(Usage(problem.to_owned()).into());
            }
            return Ok(Self::Escrow(Keys::read(file).map_err(|error| Usage(error.to_string()))?));
        }
        // Reads `--key-file`, and is empty without it. `&[]` adds no escrow recipients, which only new backups need.
        let keys = config::keys(&args.key, &[])?;
        if keys.is_empty() && !args.trust_store {
            let problem = "pass --escrow-key and --key-id, or --key-file; for unencrypted backups, pass --trust-store \
                           --output FILE and review that file";
            return Err(Usage(problem.to_owned()).into());
        }
        match mismatch(&keys, &args.key_id) {
            Some(noted) => {
                let held: Vec<_> = keys.ids().map(String::from).collect();
                Err(anyhow!("the key file holds the key {}, not {noted}", held.join(" and ")))
            }
            None => Ok(Self::KeyFile(keys)),
        }
    }
}

impl KeyRing {
    /// With an escrow key, recovers the newest key file of each UID, and checks that it has one of the `noted` keys.
    pub(super) async fn new(
        source: &KeySource,
        noted: &[KeyId],
        store: &dyn Store,
        listing: &Listing,
    ) -> archive::Result<Self> {
        let escrow = match source {
            KeySource::KeyFile(keys) => return Ok(Self::Given(keys.clone())),
            KeySource::Escrow(escrow) => escrow,
        };
        let mut by_archive = BTreeMap::new();
        for archive in listing.archives.keys() {
            let of_archive = listing.backups.iter().filter(|backup| backup.archive == *archive);
            let ids = of_archive
                .filter(|backup| backup.is_encrypted())
                .map(|backup| backup.id)
                .take(ATTEMPTS);
            let recovered = recover_first(escrow, store, archive, ids.collect()).await?;
            let checked = recovered.and_then(|file| match mismatch(&file.keys, noted) {
                None => Ok(file),
                // Passing the stored key's ID would defeat the check, so the message does not name it.
                Some(wanted) => Err(format!(
                    "the stored key file of UID {} lacks the key {wanted}, so it may be forged; pass the ID that you have noted \
                     since the last key rotation, or choose another cluster of this name with --uid",
                    archive.uid()
                )),
            });
            by_archive.insert(archive.clone(), checked);
        }
        Ok(Self::Recovered(by_archive))
    }

    /// Recovers the noted keys that a key rotation has removed from the newest key files. Each comes from the newest
    /// backup that was encrypted with it.
    ///
    /// `unkeyed` lists the backups without authenticating them. That is safe, because it only decides where to look.
    /// `selected` has the archives that `--uid` allows.
    pub(super) async fn add_removed(
        &mut self,
        source: &KeySource,
        noted: &[KeyId],
        store: &dyn Store,
        unkeyed: &Reader,
        selected: &BTreeSet<&ArchivePath>,
    ) -> anyhow::Result<()> {
        let (Self::Recovered(by_archive), KeySource::Escrow(escrow)) = (self, source) else {
            return Ok(());
        };
        for id in noted {
            let has_key = |recovered: &Result<Recovered, String>| {
                recovered.as_ref().is_ok_and(|file| file.keys.contains(*id))
            };
            if by_archive.values().all(has_key) {
                continue;
            }
            let is_current_in_selected =
                by_archive.iter().any(|(archive, it)| selected.contains(archive) && has_key(it));
            let mut backups = unkeyed.catalog().await?.backups;
            backups.retain(|backup| {
                backup.encryption.as_ref().is_some_and(|encryption| encryption.key == *id)
            });
            for (archive, recovered) in by_archive.iter_mut().filter(|(_, it)| !has_key(it)) {
                let of_archive =
                    backups.iter().map(Arc::as_ref).filter(|backup| backup.archive == *archive);
                let ids = of_archive.map(|backup| backup.id).take(ATTEMPTS).collect();
                // The noted key may belong to another UID, so an archive without it is no error.
                let old = recover_first(escrow, store, archive, ids).await?.ok();
                let Some(old) = old.filter(|file| file.keys.contains(*id)) else { continue };
                match recovered {
                    // The current keys come last, so that the removed key does not encrypt new backups.
                    Ok(current) => current.keys = joined([&old.keys, &current.keys])?,
                    // Another archive's key file still has this key, so the user means that cluster. Keeping the error
                    // rules this one out, because `export` chooses among the archives whose keys were recovered.
                    Err(_) if is_current_in_selected => {}
                    // No newer key file of this archive was accepted, so the old one is used alone.
                    Err(_) => *recovered = Ok(old),
                }
            }
        }
        Ok(())
    }

    /// Returns the keys of one archive, or the reason why they could not be recovered.
    pub(super) fn of(&self, archive: &ArchivePath) -> anyhow::Result<Keys> {
        match self {
            Self::Given(keys) => Ok(keys.clone()),
            Self::Recovered(by_archive) => match by_archive.get(archive) {
                Some(Ok(recovered)) => Ok(recovered.keys.clone()),
                Some(Err(problem)) => Err(anyhow!("{problem}")),
                None => Err(anyhow!("the store has no backup with the UID {}", archive.uid())),
            },
        }
    }

    /// Why the key file of the archive's newest backup could not be opened, if that of an older backup was used.
    pub(super) fn problem(&self, archive: &ArchivePath) -> Option<String> {
        let Self::Recovered(by_archive) = self else { return None };
        by_archive.get(archive)?.as_ref().ok()?.problem.clone()
    }

    /// The keys of all UIDs.
    pub(super) fn all(&self) -> Result<Keys, KeyError> {
        match self {
            Self::Given(keys) => Ok(keys.clone()),
            Self::Recovered(by_archive) => {
                joined(by_archive.values().flatten().map(|file| &file.keys))
            }
        }
    }
}

/// Tries the key files of `backups` in order, and returns the first that the escrow key opens.
///
/// The outer error means that the store fails. The inner error tells the user that no file could be opened.
async fn recover_first(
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
            // The store withholds only this object, as in cold storage.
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
            "UID {} has no encrypted backup; run `list` to see whether its data is missing. If the backups are \
             unencrypted and you trust the store, leave out the key and pass --trust-store --output FILE",
            archive.uid()
        ),
    }))
}

/// Returns the noted keys for an error message if `keys` has none of them. Without noted keys, nothing is checked.
fn mismatch(keys: &Keys, noted: &[KeyId]) -> Option<String> {
    if noted.is_empty() || noted.iter().any(|id| keys.contains(*id)) {
        return None;
    }
    let noted: Vec<_> = noted.iter().map(KeyId::to_string).collect();
    Some(noted.join(" or "))
}

/// Concatenates key files. The order matters, because the last key of a file encrypts new backups.
fn joined<'a>(files: impl IntoIterator<Item = &'a Keys>) -> Result<Keys, KeyError> {
    let text: String = files.into_iter().map(Keys::to_key_file).collect();
    // `parse` refuses a file without keys.
    if text.is_empty() { Ok(Keys::default()) } else { Keys::parse("the key file", text.as_bytes()) }
}
