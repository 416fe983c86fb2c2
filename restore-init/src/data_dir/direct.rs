//! Makes the downloaded database a data directory, without copying it.

use std::{
    fs::{self, File},
    io::{self, Write},
};

use snapshot::build::{self, NewCluster};

use super::workspace::Workspace;
use crate::problem::RestoreError;

/// `revision` is the one at which etcd continues, if that is not the database's last.
pub(super) fn create(
    workspace: &Workspace,
    cluster: &NewCluster,
    revision: Option<u64>,
) -> Result<(), RestoreError> {
    let doing = format!("writing {}", workspace.data().display());
    write(workspace, cluster, revision).map_err(RestoreError::disk(doing))
}

fn write(workspace: &Workspace, cluster: &NewCluster, revision: Option<u64>) -> io::Result<()> {
    let [snap, wal] = ["snap", "wal"].map(|name| workspace.data().join("member").join(name));
    fs::create_dir_all(&snap)?;
    fs::create_dir(&wal)?;
    fs::rename(workspace.snapshot(), workspace.database())?;
    let database = File::options().read(true).write(true).open(workspace.database())?;
    cluster.adopt(&database, revision).map_err(|error| match error {
        build::Error::Write(error) => error,
        // The pages were checked before they were written.
        other => io::Error::new(io::ErrorKind::InvalidData, other),
    })?;
    fault::point("restoring");
    let (name, records) = cluster.wal();
    let mut file = File::create_new(wal.join(name))?;
    archive_reader::allocate(&file, NewCluster::WAL_SIZE)?;
    file.write_all(&records)?;
    let (name, bytes) = cluster.snap();
    fs::write(snap.join(name), bytes)
}
