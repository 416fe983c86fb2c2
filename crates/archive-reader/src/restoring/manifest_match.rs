//! Compares a snapshot with its manifest.

use archive::formats::manifest::Manifest;
use archive::restoring::download;
use archive::{Error, Result};
use snapshot::Checked;

pub(crate) fn damaged(manifest: &Manifest, problem: impl ToString) -> Error {
    Error::damaged(format!("backup {}", manifest.id), problem)
}

/// Compares what a restore depends on: the digest, the revision and the storage version.
pub(crate) fn for_restore(manifest: &Manifest, checked: &Checked) -> Result<()> {
    download::prove(manifest, checked.sha256.into())?;
    same(manifest, "revision", checked.contents.revision, manifest.revision)?;
    let [found, said] = [&checked.contents.storage_version, &manifest.source.storage_version];
    let [found, said] = [found, said].map(|version| version.as_deref().unwrap_or("unset"));
    same(manifest, "storage version", found, said)
}

/// Compares everything that the manifest says about the content.
pub(crate) fn in_full(manifest: &Manifest, checked: &Checked) -> Result<()> {
    let contents = &checked.contents;
    same(manifest, "size", checked.size, manifest.raw.size)?;
    for_restore(manifest, checked)?;
    same(manifest, "compact revision", contents.compact_revision, manifest.compact_revision)?;
    same(manifest, "raft index", contents.raft_applied_index, manifest.raft_applied_index)?;
    if contents.buckets != manifest.counts.buckets {
        return Err(damaged(manifest, "its content does not match its manifest"));
    }
    Ok(())
}

fn same<T: Copy + PartialEq + std::fmt::Display>(
    manifest: &Manifest,
    name: &str,
    found: T,
    said: T,
) -> Result<()> {
    if found == said {
        return Ok(());
    }
    Err(damaged(manifest, format!("its {name} is {found}, but its manifest says {said}")))
}
