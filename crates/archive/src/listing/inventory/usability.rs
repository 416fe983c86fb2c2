//! Whether a stored backup or run can be used, and if not, why.

use crate::error::Error;

/// The state of a backup, or of a run of a change log. Match on it without a wildcard, because each state needs a
/// decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usability {
    /// Nothing is known against it. A reader without any key cannot check signatures, and counts encrypted items as
    /// usable so that it can list, prune and copy them.
    Usable,
    /// Known to be bad. For a backup that has a manifest, this is the only state in which an older backup may take its
    /// place.
    Damaged,
    /// It may be intact, and become readable later.
    Unreadable(Obstacle),
    /// Keys are in use, but it is not encrypted, so anybody could have written it.
    Unsigned,
    /// The object that describes it is missing: a backup's manifest, or a run's `run.json`.
    Incomplete,
}

/// What keeps an item from being read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// It needs another key.
    KeyMissing,
    /// It is in cold storage such as S3 Glacier, or the store cannot use its KMS key.
    Inaccessible,
    /// The store refuses to return it.
    Denied,
    /// A later release wrote it.
    LaterFormat,
    /// Its folder was copied or moved from another namespace or cluster name.
    OtherName,
}

impl Usability {
    /// What a failed read says about the object. `None` if the error concerns the whole store, such as a timeout.
    pub fn of(error: &Error) -> Option<Self> {
        match error {
            Error::NotFound(_) => Some(Self::Incomplete),
            Error::Damaged { .. } => Some(Self::Damaged),
            Error::NotEncrypted(_) => Some(Self::Unsigned),
            Error::KeyMissing(_) => Some(Self::Unreadable(Obstacle::KeyMissing)),
            Error::Inaccessible(_) => Some(Self::Unreadable(Obstacle::Inaccessible)),
            Error::Denied { .. } => Some(Self::Unreadable(Obstacle::Denied)),
            Error::UnknownFormat { .. } => Some(Self::Unreadable(Obstacle::LaterFormat)),
            Error::OtherName(_) => Some(Self::Unreadable(Obstacle::OtherName)),
            _ => None,
        }
    }

    /// Whether it may be intact although it cannot be used here and now.
    pub fn is_unread(self) -> bool {
        match self {
            Self::Unreadable(_) | Self::Unsigned => true,
            Self::Usable | Self::Damaged | Self::Incomplete => false,
        }
    }
}
