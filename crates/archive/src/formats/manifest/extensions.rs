//! The fields that were added to the manifest after its struct was released.
//!
//! [`Manifest`] is the wire format. It cannot grow, so it carries these fields as JSON in [`Manifest::unknown`].
//! Code that receives a manifest converts them with [`Extensions::of`], and passes on the result. The JSON stays in the
//! manifest, so writing it again loses nothing that this version cannot read.

use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::{
    ENCRYPTED_FORMAT, Encryption, Follows, ImportedFile, Manifest, ancestry::Ancestry,
    fingerprints::Fingerprints,
};
use crate::formats::{attachments::Attached, lineage::Lineage};

const ANCESTRY: &str = "ancestry";
const ATTACHMENTS: &str = "attachments";
const AUTH_REVISION: &str = "authRevision";
pub(super) const ENCRYPTION: &str = "encryption";
const FILE: &str = "file";
const FINGERPRINTS: &str = "fingerprints";
const FOLLOWS: &str = "follows";
const LINEAGE: &str = "lineage";

/// The fields of a manifest that [`Manifest`] has only as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Extensions {
    /// Absent unless the sidecar of a Cluster wrote the backup, and in those of earlier releases.
    pub ancestry: Field<Ancestry>,
    /// Absent if no file was to be attached to the backup.
    pub attachments: Field<Attached>,
    /// The revision of the users and roles. Absent without authentication, for an import, or from an earlier release.
    pub auth_revision: Field<u64>,
    /// Absent if the backup is not encrypted.
    pub encryption: Field<Encryption>,
    /// Absent if the backup was taken from a running etcd.
    pub file: Field<ImportedFile>,
    /// Absent for a Cluster, an import, an etcd that refused the reads, and from an earlier release.
    pub fingerprints: Field<Fingerprints>,
    /// Absent if an earlier release wrote the backup, or if its writer could not list the store.
    pub follows: Field<Follows>,
    /// Absent for an import, or if an earlier release wrote the backup.
    pub lineage: Field<Lineage>,
}

/// The state of an optional field.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Field<T> {
    /// The manifest does not have it.
    #[default]
    Absent,
    /// Its value.
    Valid(T),
    /// It cannot be read, for this reason. Decisions treat it as absent, so that the backup can still be restored.
    Invalid(String),
}

impl<T> Field<T> {
    /// The value, unless the field is absent or invalid.
    pub fn valid(&self) -> Option<&T> {
        match self {
            Self::Valid(value) => Some(value),
            Self::Absent | Self::Invalid(_) => None,
        }
    }

    /// Like [`Self::valid`], but takes the value.
    pub fn into_valid(self) -> Option<T> {
        match self {
            Self::Valid(value) => Some(value),
            Self::Absent | Self::Invalid(_) => None,
        }
    }

    fn problem(&self) -> Option<&str> {
        match self {
            Self::Invalid(problem) => Some(problem),
            Self::Absent | Self::Valid(_) => None,
        }
    }
}

impl Extensions {
    /// Parses the fields of a manifest.
    pub fn of(manifest: &Manifest) -> Self {
        let encryption = match parse(manifest, ENCRYPTION) {
            Field::Valid(_) if manifest.format != ENCRYPTED_FORMAT => {
                Field::Invalid(format!("format {} is not encrypted", manifest.format))
            }
            field => field,
        };
        Self {
            ancestry: parse(manifest, ANCESTRY),
            attachments: parse(manifest, ATTACHMENTS),
            auth_revision: parse(manifest, AUTH_REVISION),
            encryption,
            file: parse(manifest, FILE),
            fingerprints: parse(manifest, FINGERPRINTS),
            follows: parse(manifest, FOLLOWS),
            lineage: parse(manifest, LINEAGE),
        }
    }

    /// Writes the valid fields into a manifest, and leaves its other fields as they are.
    pub fn add_to(&self, manifest: &mut Manifest) {
        let Self {
            ancestry,
            attachments,
            auth_revision,
            encryption,
            file,
            fingerprints,
            follows,
            lineage,
        } = self;
        let values = [
            (ANCESTRY, ancestry.valid().map(|value| json!(value))),
            (ATTACHMENTS, attachments.valid().map(|value| json!(value))),
            (AUTH_REVISION, auth_revision.valid().map(|value| json!(value))),
            (ENCRYPTION, encryption.valid().map(|value| json!(value))),
            (FILE, file.valid().map(file_json)),
            (FINGERPRINTS, fingerprints.valid().map(|value| json!(value))),
            (FOLLOWS, follows.valid().map(|value| json!(value))),
            (LINEAGE, lineage.valid().map(|value| json!(value))),
        ];
        for (name, value) in values {
            if let Some(value) = value {
                manifest.unknown.insert(name.to_owned(), value);
            }
        }
    }

    /// Whether the backup is encrypted.
    pub fn is_encrypted(&self) -> bool {
        self.encryption.valid().is_some()
    }

    /// Whether the data is from a snapshot file, and not from a running etcd.
    pub fn is_from_file(&self) -> bool {
        self.file.valid().is_some()
    }

    /// A warning for each invalid field. `what` is the backup's name.
    pub fn warnings(&self, what: &str) -> Vec<String> {
        let Self {
            ancestry,
            attachments,
            auth_revision,
            encryption,
            file,
            fingerprints,
            follows,
            lineage,
        } = self;
        let problems = [
            (ANCESTRY, ancestry.problem()),
            (ATTACHMENTS, attachments.problem()),
            (AUTH_REVISION, auth_revision.problem()),
            (ENCRYPTION, encryption.problem()),
            (FILE, file.problem()),
            (FINGERPRINTS, fingerprints.problem()),
            (FOLLOWS, follows.problem()),
            (LINEAGE, lineage.problem()),
        ];
        let mut warnings = Vec::new();
        for (name, problem) in problems {
            let Some(problem) = problem else { continue };
            warnings.push(format!(
                "ignoring the invalid field {name} in the manifest of {what}: {problem}; if a newer version wrote the \
                 backup, use that version"
            ));
        }
        warnings
    }
}

fn parse<T: DeserializeOwned>(manifest: &Manifest, name: &str) -> Field<T> {
    let Some(stored) = manifest.unknown.get(name) else { return Field::Absent };
    match T::deserialize(stored) {
        Ok(value) => Field::Valid(value),
        Err(error) => Field::Invalid(error.to_string()),
    }
}

/// Leaves out default values, so that a file's manifest keeps the digest that earlier releases gave it.
fn file_json(file: &ImportedFile) -> Value {
    let mut value = Map::new();
    value.insert("name".to_owned(), file.name.clone().into());
    value.insert("hasChecksum".to_owned(), file.has_checksum.into());
    if file.has_corrupt_alarm {
        value.insert("hasCorruptAlarm".to_owned(), true.into());
    }
    if let Some(entry) = &file.entry {
        value.insert("entry".to_owned(), entry.clone().into());
    }
    if !file.warnings.is_empty() {
        value.insert("warnings".to_owned(), file.warnings.clone().into());
    }
    value.into()
}
