//! Decides how the log continues, at the start and after a watch has ended. The decision is a pure function.

use api::decisions::progress::Progress;
use archive::formats::log::Position;
use etcd::{MAX_BEHIND, WatchEnd};

use crate::lineage::present::Present;

/// The end of the written log, and the etcd cluster that the log came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Written {
    /// A position before the end. The watch starts after this position, so that the resent changes can be compared.
    pub(crate) before: Position,
    pub(crate) end: Position,
    /// The ID that etcd has for the cluster.
    pub(crate) cluster: u64,
    /// The last entry of etcd's log that was seen.
    pub(crate) raft_index: u64,
}

impl Written {
    /// Without changes, a new watch resends nothing that could reveal another history.
    pub(crate) fn has_changes_to_compare(&self) -> bool {
        self.before != self.end
    }
}

/// The initial state of a new run that starts after the complete revision at `end`.
pub(crate) fn begin_at(end: Position, cluster: u64, raft_index: u64) -> Written {
    Written { before: end, end, cluster, raft_index }
}

/// Why a run cannot continue the written log. The run starts at the current revision, and a backup closes the gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RestartReason {
    #[error("there is no change log yet")]
    First,
    #[error("etcd's cluster ID has changed")]
    OtherCluster,
    #[error("etcd's history has gone backwards, as after a restore")]
    WentBack,
    #[error("etcd's changes differ from those in the log, as after a restore")]
    OtherChanges,
    #[error("etcd is too many revisions ahead of the log")]
    TooFar,
    #[error("etcd has compacted revisions that the log does not have")]
    Compacted,
    #[error("a revision has more than 32 MiB of changes")]
    TooLarge,
    #[error("etcd has skipped revisions")]
    Missing,
}

impl RestartReason {
    /// A fixed word for metrics.
    pub(crate) fn reason(self) -> &'static str {
        match self {
            Self::First => "First",
            Self::OtherCluster => "OtherCluster",
            Self::WentBack => "WentBack",
            Self::OtherChanges => "OtherChanges",
            Self::TooFar => "TooFar",
            Self::Compacted => "Compacted",
            Self::TooLarge => "TooLarge",
            Self::Missing => "Missing",
        }
    }

    /// Whether etcd may be writing faster than a watch can follow. Such restarts are rate-limited.
    pub(crate) fn is_overload(self) -> bool {
        matches!(self, Self::TooFar | Self::TooLarge)
    }

    /// Whether etcd has kept its cluster ID, but its revisions may mean other changes than those in the log.
    pub(crate) fn is_other_history(self) -> bool {
        matches!(self, Self::WentBack | Self::OtherChanges)
    }

    /// Whether etcd cannot resend the log's last changes, so that it may have another history without showing it.
    pub(crate) fn prevents_comparison(self) -> bool {
        matches!(self, Self::TooFar | Self::Compacted | Self::TooLarge | Self::Missing)
    }

    /// The reason to restart after a watch has ended. `None` if a new watch can continue at the same position.
    pub(crate) fn after(end: &WatchEnd) -> Option<Self> {
        match end {
            WatchEnd::Compacted { .. } => Some(Self::Compacted),
            WatchEnd::Behind { .. } => Some(Self::TooFar),
            WatchEnd::TooLarge => Some(Self::TooLarge),
            WatchEnd::Missing { .. } => Some(Self::Missing),
            WatchEnd::Failed(_) => None,
        }
    }
}

/// Checks whether a watch can continue the written log. The caller must still compare the resent changes.
pub(crate) fn begin(
    written: Option<&Written>,
    present: &Present,
) -> Result<Written, RestartReason> {
    let written = written.ok_or(RestartReason::First)?;
    let logged = Progress::new(written.end.revision, written.raft_index);
    if present.cluster != written.cluster {
        Err(RestartReason::OtherCluster)
    } else if present.progress().gone_back_from(logged).is_some() {
        Err(RestartReason::WentBack)
    } else if present.revision - written.before.revision > MAX_BEHIND {
        Err(RestartReason::TooFar)
    } else {
        Ok(*written)
    }
}

#[cfg(test)]
mod tests {
    use archive::base::digest::Digest;

    use super::*;

    #[test]
    fn a_run_goes_on_only_from_the_same_history_that_is_near() {
        let position = |revision| Position { revision, chain: Digest::of(b"") };
        let written =
            Written { before: position(90), end: position(100), cluster: 7, raft_index: 500 };
        let present = |revision, cluster, raft_index| Present { revision, cluster, raft_index };
        for (present, expected) in [
            (present(100, 7, 500), None),
            (present(101, 7, 501), None),
            (present(10_090, 7, 20_000), None),
            (present(10_091, 7, 20_000), Some(RestartReason::TooFar)),
            (present(99, 7, 600), Some(RestartReason::WentBack)),
            (present(100, 7, 499), Some(RestartReason::WentBack)),
            (present(101, 8, 501), Some(RestartReason::OtherCluster)),
            (present(1, 8, 1), Some(RestartReason::OtherCluster)),
        ] {
            let begun = begin(Some(&written), &present);
            assert_eq!(begun.err(), expected, "{present:?}");
            assert_eq!(begin(None, &present), Err(RestartReason::First));
        }
    }

    #[test]
    fn only_a_watch_that_has_failed_is_opened_again_at_the_same_place() {
        let failed = WatchEnd::Failed(etcd::Error::NoLeader);
        assert_eq!(RestartReason::after(&failed), None);
        for (end, restart) in [
            (WatchEnd::Compacted { oldest: 5 }, RestartReason::Compacted),
            (WatchEnd::Behind { behind: 20_000 }, RestartReason::TooFar),
            (WatchEnd::TooLarge, RestartReason::TooLarge),
            (WatchEnd::Missing { expected: 5, came: 7 }, RestartReason::Missing),
        ] {
            assert_eq!(RestartReason::after(&end), Some(restart));
        }
    }
}
