//! Verifies a backup: reads and decompresses every byte, and compares digests and structure with the manifest.

use std::fs::File;
use std::io::{self, Write};

use archive::Error;
use archive::base::digest::Digest;
use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::manifest::Manifest;
use archive::restoring::download::Download;
use bytes::Bytes;
use snapshot::{Checked, Checker, Database};
use tokio::{sync::mpsc, task::spawn_blocking};

use crate::listing::reader::Reader;
use crate::restoring::manifest_match;
use crate::sources::OnProgress;

/// Chunks that wait for the check; each has 256 KiB.
const MAX_WAITING: usize = 4;

/// The result of a verification.
#[derive(Debug)]
pub enum Finding {
    /// Every byte is as the manifest says.
    Good {
        /// The hash that `etcdutl snapshot status` prints, if it was requested.
        hash: Option<u32>,
    },
    /// The backup must not be restored; the text says why.
    Damaged(String),
    /// The backup was deleted since it was listed, for instance by retention.
    Removed,
    /// The backup could not be read completely.
    Unknown(Error),
}

impl From<Error> for Finding {
    /// Missing or damaged data means a damaged backup. Other store errors leave the result unknown.
    fn from(error: Error) -> Self {
        match error {
            Error::Damaged { .. } | Error::NotFound(_) => Self::Damaged(error.to_string()),
            other => Self::Unknown(other),
        }
    }
}

impl Reader {
    /// Verifies one backup. Also returns the digest of its manifest, if that can be read. With `spool` the hash of
    /// `etcdutl snapshot status` is computed too: it needs random access, so the database is written into that file.
    pub async fn verify(
        &self,
        archive: &ArchivePath,
        id: BackupId,
        spool: Option<File>,
        on_progress: OnProgress<'_>,
    ) -> (Finding, Option<Digest>) {
        let committed = match self.source.manifest(archive, id).await {
            Ok(committed) => committed,
            Err(Error::NotFound(_)) => return (Finding::Removed, None),
            Err(error) => return (error.into(), None),
        };
        let finding = match self.read_back(archive, &committed.manifest, spool, on_progress).await {
            Ok(hash) => Finding::Good { hash },
            // The whole backup may be gone, and not only its data.
            Err(error @ Error::NotFound(_)) => match self.source.manifest(archive, id).await {
                Err(Error::NotFound(_)) => Finding::Removed,
                _ => error.into(),
            },
            Err(error) => error.into(),
        };
        (finding, Some(committed.digest))
    }

    pub(crate) async fn read_back(
        &self,
        archive: &ArchivePath,
        manifest: &Manifest,
        spool: Option<File>,
        on_progress: OnProgress<'_>,
    ) -> archive::Result<Option<u32>> {
        // `Checker` computes the raw digest anyway, so the download does not.
        let mut download = Download::unproven(self.data.data(archive, manifest)?, manifest)?;
        let (send, chunks) = mpsc::channel(MAX_WAITING);
        let checking = spawn_blocking(move || check_all(chunks, spool));
        while let Some(bytes) = download.next().await? {
            on_progress(download.received(), download.stored_size());
            if send.send(bytes).await.is_err() {
                break;
            }
        }
        drop(send);
        let other = |detail| Error::Other { what: format!("backup {}", manifest.id), detail };
        let checked = checking.await.map_err(|error| other(error.to_string()))?;
        let (checked, hash) = checked.map_err(|error| match error {
            CheckError::Damaged(error) => manifest_match::damaged(manifest, error),
            CheckError::Spool(error) => other(format!(
                "cannot write it to a temporary file ({error}); set TMPDIR to a folder with enough space, or omit \
                 --hash"
            )),
        })?;
        manifest_match::in_full(manifest, &checked)?;
        Ok(hash)
    }
}

enum CheckError {
    Damaged(snapshot::Error),
    Spool(io::Error),
}

impl From<snapshot::Error> for CheckError {
    fn from(error: snapshot::Error) -> Self {
        Self::Damaged(error)
    }
}

fn check_all(
    mut chunks: mpsc::Receiver<Bytes>,
    mut spool: Option<File>,
) -> Result<(Checked, Option<u32>), CheckError> {
    let mut checker = Checker::new();
    while let Some(bytes) = chunks.blocking_recv() {
        checker.push(&bytes)?;
        if let Some(file) = &mut spool {
            file.write_all(&bytes).map_err(CheckError::Spool)?;
        }
    }
    let found = checker.finish()?;
    let hash = spool.map(|file| hash(file, found.size)).transpose()?;
    Ok((found, hash))
}

/// The hash that `etcdutl snapshot status` prints.
pub fn hash(file: File, size: u64) -> Result<u32, snapshot::Error> {
    Ok(Database::open(file, size)?.status()?.hash)
}
