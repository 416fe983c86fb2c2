//! Reads and writes single fields of [`Extensions`]. An invalid field reads as `None`.

use crate::formats::{
    attachments::Attached,
    lineage::Lineage,
    manifest::{
        Encryption, Follows, ImportedFile, Manifest,
        extensions::{Extensions, Field},
    },
};

impl Manifest {
    /// `None` if the backup is not encrypted.
    pub fn encryption(&self) -> Option<Encryption> {
        Extensions::of(self).encryption.into_valid()
    }

    /// `None` if no file was to be attached to the backup.
    pub fn attachments(&self) -> Option<Attached> {
        Extensions::of(self).attachments.into_valid()
    }

    /// `None` if the backup was taken from a running etcd.
    pub fn file(&self) -> Option<ImportedFile> {
        Extensions::of(self).file.into_valid()
    }

    /// Records that the backup is made from a file.
    #[must_use]
    pub fn with_file(mut self, file: &ImportedFile) -> Self {
        Extensions { file: Field::Valid(file.clone()), ..Extensions::default() }.add_to(&mut self);
        self
    }

    /// `None` if an earlier release wrote the backup, or if its writer could not list the store.
    pub fn follows(&self) -> Option<Follows> {
        Extensions::of(self).follows.into_valid()
    }

    /// Records what was stored under the cluster's name when the backup began.
    pub fn set_follows(&mut self, follows: &Follows) {
        Extensions { follows: Field::Valid(follows.clone()), ..Extensions::default() }.add_to(self);
    }

    /// `None` for an import, or if an earlier release wrote the backup.
    pub fn lineage(&self) -> Option<Lineage> {
        Extensions::of(self).lineage.into_valid()
    }

    /// Records which history the backup belongs to.
    pub fn set_lineage(&mut self, lineage: &Lineage) {
        Extensions { lineage: Field::Valid(lineage.clone()), ..Extensions::default() }.add_to(self);
    }

    /// The revision of the users and roles. `None` without authentication, for an import, or from an earlier release.
    pub fn auth_revision(&self) -> Option<u64> {
        Extensions::of(self).auth_revision.into_valid()
    }

    /// Records the revision of the users and roles.
    pub fn set_auth_revision(&mut self, revision: u64) {
        Extensions { auth_revision: Field::Valid(revision), ..Extensions::default() }.add_to(self);
    }
}
