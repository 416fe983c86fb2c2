//! Reads the cluster's Secrets from the folder in which the kubelet has mounted them.
//!
//! The kubelet writes each version of a volume into a new folder, points a link at it, and deletes the old one. The
//! `folder` arguments are that link. Files that are read through it could be from two versions, such as a new
//! certificate with the old key.

use std::io;
use std::path::{Path, PathBuf};

use api::sidecar_protocol::attachments::{SECRETS, SavedSecret};
use archive::formats::attachments::{Files, Name};

const ATTEMPTS: usize = 5;

/// Reads all files from one version of the volume, and starts again if the version changes meanwhile. Missing files are
/// skipped, because a cluster need not have every Secret. A missing folder counts as empty, because the kubelet creates
/// it with the first Secret.
pub(super) fn read(
    folder: &Path,
    read_file: impl Fn(&Path) -> io::Result<Vec<u8>>,
) -> io::Result<Files> {
    for _ in 0..ATTEMPTS {
        let version = current_version(folder)?;
        let files = match &version {
            Some(version) => read_version(version, &read_file)?,
            None => Files::default(),
        };
        if current_version(folder)? == version {
            return Ok(files);
        }
    }
    Err(io::Error::other("they kept changing while they were read"))
}

/// Resolves the links in `folder`. `None` if it does not exist.
fn current_version(folder: &Path) -> io::Result<Option<PathBuf>> {
    match folder.canonicalize() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        version => version.map(Some),
    }
}

/// Reads each Secret entry that backups save. Its name in the backup is [`SECRETS`] followed by its path in `version`.
/// A file that cannot be read is recorded with the reason, so that the backup is still stored without it.
fn read_version(
    version: &Path,
    read_file: impl Fn(&Path) -> io::Result<Vec<u8>>,
) -> io::Result<Files> {
    let mut files = Files::default();
    for attachment in SavedSecret::ALL.into_iter().flat_map(SavedSecret::attachments) {
        let name: Name = attachment.parse().map_err(io::Error::other)?;
        let file = Path::new(&attachment).strip_prefix(SECRETS).map_err(io::Error::other)?;
        match read_file(&version.join(file)) {
            Ok(content) => files.insert(name, content.into()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => files.leave_out(&name, &error.to_string()),
        }
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Replaces the volume's content as the kubelet does.
    fn publish(volume: &Path, version: &str) {
        let ca = volume.join(version).join("client-ca");
        fs::create_dir_all(&ca).unwrap();
        for file in ["tls.crt", "tls.key"] {
            fs::write(ca.join(file), version).unwrap();
        }
        std::os::unix::fs::symlink(version, volume.join("link")).unwrap();
        fs::rename(volume.join("link"), volume.join("secrets")).unwrap();
    }

    #[test]
    fn a_certificate_and_its_key_are_from_the_same_version() {
        let volume = tempfile::tempdir().unwrap();
        let folder = volume.path().join("secrets");
        assert!(read(&folder, |path| fs::read(path)).unwrap().is_empty());

        publish(volume.path(), "old");
        let files = read(&folder, |path| {
            if path.ends_with("old/client-ca/tls.key") {
                publish(volume.path(), "new");
                fs::remove_dir_all(volume.path().join("old")).unwrap();
            }
            fs::read(path)
        });
        let files = files.unwrap();
        let read: Vec<_> = files.contents().map(|(name, it)| (name.as_str(), &it[..])).collect();
        let new = &b"new"[..];
        assert_eq!(read, [("secrets/client-ca/tls.crt", new), ("secrets/client-ca/tls.key", new)]);
    }
}
