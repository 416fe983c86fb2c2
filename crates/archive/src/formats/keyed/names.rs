//! The names of an encrypted run's objects.

use encryption::KeyId;

use crate::{
    base::key::Key,
    error::Result,
    formats::{
        layout::ArchivePath,
        log::{self, INFO, PieceName},
    },
};

const AGE: &str = ".age";

/// An object of a run, by its stored name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Object {
    /// `run.json`.
    Info,
    /// `run-KEYID.json`.
    SignedInfo(KeyId),
    /// `FIRST-LAST-TIME.gz`.
    Piece(PieceName),
    /// `FIRST-LAST-TIME.gz.age`.
    EncryptedPiece(PieceName),
}

impl Object {
    /// The run's folder and the object. `None` for any key outside a change log.
    pub(crate) fn parse(key: &Key) -> Option<(Key, Self)> {
        let folder = log::folder(&ArchivePath::of(key)?).ok()?;
        let mut names = key.below(&folder)?.skip(1);
        let (Some(name), None) = (names.next(), names.next()) else { return None };
        let id = name.strip_prefix("run-").and_then(|rest| rest.strip_suffix(".json"));
        let object = match (id, name.strip_suffix(AGE)) {
            _ if name == INFO => Self::Info,
            (Some(id), _) => Self::SignedInfo(id.parse().ok()?),
            (None, Some(piece)) => Self::EncryptedPiece(piece.parse().ok()?),
            (None, None) => Self::Piece(name.parse().ok()?),
        };
        Some((key.folder()?, object))
    }

    /// The same object in an unencrypted run.
    pub(super) fn plain(self) -> Self {
        match self {
            Self::Info | Self::SignedInfo(_) => Self::Info,
            Self::Piece(name) | Self::EncryptedPiece(name) => Self::Piece(name),
        }
    }

    pub(super) fn key(self, run: &Key) -> Result<Key> {
        run.join(&match self {
            Self::Info => INFO.to_owned(),
            Self::SignedInfo(id) => format!("run-{id}.json"),
            Self::Piece(name) => name.to_string(),
            Self::EncryptedPiece(name) => format!("{name}{AGE}"),
        })
    }
}
