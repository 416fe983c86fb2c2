//! Why a change log cannot be read.

/// The result of reading a change log.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a change log cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Changes are missing between two pieces, or at the end.
    #[error("the change log has no revisions {first} to {last}; choose one before or after them")]
    Gap {
        /// The first revision that is missing.
        first: u64,
        /// The last revision that is missing.
        last: u64,
    },
    /// The bytes are not those that were written.
    #[error("{piece} of the change log is damaged: {problem}; choose a revision before it")]
    Damaged {
        /// The run and the piece.
        piece: String,
        /// The description of the damage.
        problem: String,
    },
    /// Two pieces hold different changes.
    #[error(
        "{piece} of the change log belongs to a different timeline than the piece before it, which ends at revision \
         {revision}; choose that revision, or one within a single run"
    )]
    OtherHistory {
        /// The run and the piece.
        piece: String,
        /// The last revision before the piece.
        revision: u64,
    },
    /// Written by a later version of this program.
    #[error(
        "{piece} of the change log has format {format}, which this version does not support; use a newer version"
    )]
    UnknownFormat {
        /// The run and the piece.
        piece: String,
        /// The format number in the piece.
        format: u64,
    },
    /// The store or a local file failed.
    #[error(transparent)]
    Store(#[from] crate::error::Error),
}

impl Error {
    /// A fixed word for events, conditions and metric labels.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Gap { .. } => "LogGap",
            Self::Damaged { .. } => "LogDamaged",
            Self::OtherHistory { .. } => "LogOtherHistory",
            Self::UnknownFormat { .. } => "UnknownFormat",
            Self::Store(error) => error.reason(),
        }
    }
}
