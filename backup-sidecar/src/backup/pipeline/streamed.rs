//! The result of the pipeline that checks, compresses and uploads a snapshot.

use archive::base::digest::Digest;
use archive::formats::{encoding::Encoding, manifest::Manifest};
use snapshot::{Checked, KeySample};

/// A complete snapshot that was checked and uploaded.
#[derive(Debug)]
pub(crate) struct Streamed {
    /// What the check has found in the database.
    pub checked: Checked,
    /// The revision of etcd's users and roles, if it is known.
    pub auth_revision: Option<u64>,
    /// Some of etcd's keys, by which the next backup recognizes this etcd.
    pub key_sample: KeySample,
    /// The size after compression and encryption.
    pub stored_size: u64,
    pub stored_sha256: Digest,
}

impl Streamed {
    /// Describes the stored object in the manifest.
    pub(crate) fn record(&self, manifest: &mut Manifest) {
        let stored = &mut manifest.stored;
        stored.size = self.stored_size;
        stored.sha256 = self.stored_sha256;
        // The pipeline always compresses with the default encoding.
        stored.encodings = Encoding::default().names();
    }
}
