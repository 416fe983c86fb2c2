//! Reads where the stored log ends, so that a new process can continue there.

use archive::formats::layout::ArchivePath;
use archive::formats::log::{self, Position, Run, RunId, RunInfo};
use archive::stores::Store;
use jiff::Timestamp;

use super::begin::Written;
use crate::lineage::log_end::last_changes::LastChanges;
use crate::lineage::present::Present;

/// The end of the stored log.
pub(crate) struct Tail {
    pub(crate) run: RunId,
    pub(crate) written: Written,
    /// The positions from [`Written::before`] to the end.
    pub(crate) positions: Vec<Position>,
}

impl Tail {
    fn new(last: LastChanges, runs: &[Run]) -> Self {
        let LastChanges { run, cluster, before, end, positions } = last;
        let info = runs.iter().find(|one| one.id == run).and_then(|one| one.info.as_ref());
        let raft_index = info.map_or(0, |info| info.raft_index);
        Self { run, written: Written { before, end, cluster, raft_index }, positions }
    }
}

/// The newest stored run.
#[derive(Debug)]
pub(crate) struct Newest {
    pub(crate) run: RunId,
    info: Option<RunInfo>,
    has_changes: bool,
    /// The run that a new one continues if this one has no changes.
    pub(crate) run_to_continue: RunId,
    /// The time of the last piece of any run.
    pub(crate) until: Option<Timestamp>,
}

impl Newest {
    /// Where this run began, if it has no changes and etcd is still at that revision.
    pub(crate) fn idle_at(&self, present: &Present) -> Option<Position> {
        let info =
            self.info.as_ref().filter(|_| !self.has_changes && !self.is_ahead_of(present))?;
        let is_there = info.cluster.etcd_cluster_id.0 == present.cluster
            && info.after == Some(present.revision);
        is_there.then(|| match &info.continues {
            Some(place) => Position { revision: place.revision, chain: place.chain },
            None => Position::begin(self.run, present.revision),
        })
    }

    /// Whether etcd is behind the start of this run. A log without changes has no other sign of a restore.
    pub(crate) fn is_ahead_of(&self, present: &Present) -> bool {
        self.info.as_ref().is_some_and(|info| {
            info.cluster.etcd_cluster_id.0 == present.cluster
                && (info.after > Some(present.revision) || info.raft_index > present.raft_index)
        })
    }
}

/// Returns the newest run and the end. There is no end if there is no log, or if its last piece is damaged or needs
/// another key.
pub(crate) async fn read(
    store: &dyn Store,
    archive: &ArchivePath,
) -> log::Result<(Option<Newest>, Option<Tail>)> {
    let mut newest = None;
    let reading = async {
        let runs = archive::listing::log::list(store, archive).await?;
        newest = runs.last().map(|run| Newest {
            run: run.id,
            info: run.info.clone(),
            run_to_continue: archive::deleting::log::run_to_continue(&runs, run.id),
            has_changes: run.pieces.iter().any(|piece| !piece.name.is_empty()),
            until: runs.iter().flat_map(|run| &run.pieces).map(|piece| piece.name.time).max(),
        });
        let last = LastChanges::read(store, archive, &runs).await?;
        log::Result::Ok(last.map(|last| Tail::new(last, &runs)))
    };
    let tail = match reading.await {
        Err(log::Error::Damaged { piece, problem }) => {
            tracing::warn!("the change log restarts, because {piece} is damaged: {problem}");
            None
        }
        Err(log::Error::Store(error)) if error.is_unread() => {
            tracing::warn!("the change log restarts, because its end cannot be read: {error}");
            None
        }
        tail => tail?,
    };
    Ok((newest, tail))
}
