//! Writes the database of a moment into a file: the backup, rebuilt if another revision is wanted.

use std::{
    fs::Permissions,
    os::unix::fs::{OpenOptionsExt, PermissionsExt},
    path::Path,
};

use anyhow::{Context, anyhow, bail};
use archive::{
    catalogue,
    download::Download,
    manifest::EtcdId,
    timeline::{self, OtherUsers, Pieces, StoredLog},
};
use snapshot::build::{self, Options, Rebuilt};
use tempfile::TempDir;
use tokio::{
    fs::{self, File},
    io::AsyncWriteExt,
    task::spawn_blocking,
};

use super::{moment::Found, once::interrupted, opened::OpenStore};
use crate::cli::progress;
use crate::clock::now;
use crate::verification::Counts;

/// An error in the change log itself, not in the store or the disk.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct BadLog(pub String);

/// The database in the file.
pub(super) struct Written {
    pub size: u64,
    /// The number of leases that keys use but whose TTL is unknown.
    pub unknown_leases: u64,
    /// The cluster that was backed up.
    pub etcd_cluster: EtcdId,
    pub other_users: Option<OtherUsers>,
}

/// Writes, checks and syncs a new file.
pub(super) async fn write(
    opened: &OpenStore,
    found: &Found,
    path: &Path,
    options: Options,
    is_quiet: bool,
) -> anyhow::Result<Written> {
    let Found { listed, .. } = found;
    if let Err(error) = catalogue::want(&*opened.store, &listed.archive, listed.id, now()).await {
        tracing::warn!(%error, "the backup could not be marked as being read, so do not prune now");
    }
    write_rows(opened, found, path, options, is_quiet).await
}

/// Like [`write()`], but does not protect the backup from pruning.
pub(super) async fn write_rows(
    opened: &OpenStore,
    found: &Found,
    path: &Path,
    options: Options,
    is_quiet: bool,
) -> anyhow::Result<Written> {
    let Found { listed, .. } = found;
    let manifest = catalogue::read(&*opened.store, &listed.archive, listed.id).await?.manifest;
    let work = async {
        let download = Download::open(opened.store.clone(), &listed.archive, &manifest)?;
        let etcd_cluster = manifest.cluster.etcd_cluster_id;
        if found.revision == manifest.revision {
            fetch(download, path, is_quiet).await?;
            return Ok(Written {
                size: manifest.raw.size,
                unknown_leases: 0,
                etcd_cluster,
                other_users: None,
            });
        }
        let beside = path.parent().filter(|folder| !folder.as_os_str().is_empty());
        let folder =
            private_folder(beside.unwrap_or(Path::new("."))).with_context(|| unwritten(path))?;
        // Download the pieces before the backup, because the sidecar may merge them in the meantime.
        let log = StoredLog { store: opened.store.clone(), archive: listed.archive.clone() };
        let pieces =
            Pieces::download(&log, found.pieces.clone(), folder.path(), etcd_cluster).await?;
        let pieces = pieces.through(found.joint);
        fetch(download, path, is_quiet).await?;
        let (from, to) = (path.to_owned(), folder.path().join("database"));
        let (new, revisions) = (to.clone(), [manifest.revision, found.revision]);
        let building = spawn_blocking(move || rebuild(&from, &to, &pieces, revisions, options));
        let (Rebuilt { checked, unknown_leases, .. }, other_users) = building.await??;
        fs::rename(new, path).await.with_context(|| unwritten(path))?;
        Ok(Written { size: checked.size, unknown_leases, etcd_cluster, other_users })
    };
    tokio::select! {
        written = work => written,
        () = interrupted() => bail!("interrupted; nothing of it is left"),
    }
}

async fn fetch(mut download: Download, path: &Path, is_quiet: bool) -> anyhow::Result<()> {
    let failed = || unwritten(path);
    // Only the owner may read the file: a database can hold all Kubernetes Secrets.
    let mut new = File::options();
    new.write(true).create_new(true).mode(0o600);
    let mut file = new.open(path).await.with_context(failed)?;
    let counts = Counts::default();
    let work = async {
        while let Some(bytes) = download.next().await? {
            counts.set(download.received(), download.stored_size());
            file.write_all(&bytes).await.with_context(failed)?;
        }
        file.sync_all().await.with_context(failed)
    };
    progress::show("fetch", is_quiet, || counts.get(), work).await
}

fn unwritten(path: &Path) -> String {
    format!("{} cannot be written; check the folder and its free space", path.display())
}

/// A folder in `TMPDIR` for a database.
pub(super) fn temporary_folder() -> anyhow::Result<TempDir> {
    private_folder(&std::env::temp_dir())
        .context("no temporary folder can be made; set TMPDIR to a folder with write access")
}

/// A new folder that only this user can read, whatever the umask.
fn private_folder(within: &Path) -> std::io::Result<TempDir> {
    tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir_in(within)
}

/// Writes the fetched database as it was at another revision.
fn rebuild(
    from: &Path,
    to: &Path,
    pieces: &Pieces,
    [backup, revision]: [u64; 2],
    options: Options,
) -> anyhow::Result<(Rebuilt, Option<OtherUsers>)> {
    let failed = || unwritten(to);
    let file = std::fs::File::open(from).with_context(failed)?;
    let size = file.metadata().with_context(failed)?.len();
    let mut new = std::fs::File::options();
    let new = new.read(true).write(true).create_new(true).mode(0o600).open(to);
    let new = new.with_context(failed)?;
    let written = new.try_clone().with_context(failed)?;
    let rebuilt = timeline::rebuild(file, size, pieces, revision, options, new);
    let cannot = || format!("revision {revision} cannot be restored");
    let rebuilt = rebuilt
        .map_err(|error| match error {
            build::Error::Write(_) | build::Error::Snapshot(_) => error.into(),
            _ => anyhow!(BadLog(format!(
                "{error}; the nearest is {}",
                pieces.nearest(backup, revision)
            ))),
        })
        .with_context(cannot)?;
    written.sync_all().with_context(failed)?;
    Ok(rebuilt)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_this_user_can_enter_a_temporary_folder() {
        let folder = temporary_folder().unwrap();
        assert_eq!(folder.path().metadata().unwrap().permissions().mode() & 0o777, 0o700);
    }
}
