//! What a round kills.

use std::fmt::{self, Display};

use ::tests::previous_release::COMMIT;
use fault::Program;

/// What is killed once during the round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Kill {
    /// Nothing.
    None,
    /// A program, at this fault point.
    At(Program, String),
    /// The node of the first member, while restore-init writes the data directory. The node is then started
    /// again.
    Node,
    /// The operator at this fault point, and a member of the etcd that it takes over.
    OldMember(String),
    /// The operator at this fault point, and a member of the Cluster.
    NewMember(String),
    /// The operator of the previous release, while a program waits at this fault point. Today's operator replaces it.
    FromPreviousRelease(String),
}

impl Kill {
    pub(super) fn needs_previous_release(&self) -> bool {
        matches!(self, Self::FromPreviousRelease(_))
    }
}

impl Display for Kill {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("nobody"),
            Self::At(program, point) => write!(f, "{}:{point}", program.name()),
            Self::Node => f.write_str("node"),
            Self::OldMember(point) => write!(f, "old-member:{point}"),
            Self::NewMember(point) => write!(f, "new-member:{point}"),
            Self::FromPreviousRelease(point) => write!(f, "from-{COMMIT}:{point}"),
        }
    }
}
