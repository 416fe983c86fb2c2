//! Decides whether archives belong to clusters of the same name.

use std::collections::BTreeSet;

use archive::formats::layout::ArchivePath;

use crate::base::error::{Error, Result};

pub(crate) fn has_same_name(one: &ArchivePath, other: &ArchivePath) -> bool {
    one.namespace() == other.namespace() && one.cluster() == other.cluster()
}

/// Fails if the archives belong to clusters with different names. Several UIDs with one name are fine: a restored
/// cluster has another UID.
pub(crate) fn one_cluster<'a>(archives: impl IntoIterator<Item = &'a ArchivePath>) -> Result<()> {
    let name = |archive: &ArchivePath| format!("{}/{}", archive.namespace(), archive.cluster());
    let names: BTreeSet<_> = archives.into_iter().map(name).collect();
    if names.len() < 2 {
        return Ok(());
    }
    Err(Error::SeveralClusters(Vec::from_iter(names).join(", ")))
}
