//! The answer to `GET /v1/log`.

use archive::formats::log::{Listed, PieceName, Run, RunId, RunInfo};
use serde::{Deserialize, Serialize};

/// The runs of a change log, oldest first, as a sidecar sends them.
#[derive(Debug, Serialize, Deserialize)]
pub struct LogListing {
    runs: Vec<StoredRun>,
}

#[derive(Debug, Serialize, Deserialize)]
struct StoredRun {
    run: RunId,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    info: Option<RunInfo>,
    pieces: Vec<StoredPiece>,
}

#[derive(Debug, Serialize, Deserialize)]
struct StoredPiece {
    name: String,
    size: u64,
}

impl From<Vec<Run>> for LogListing {
    fn from(runs: Vec<Run>) -> Self {
        let piece = |it: Listed| StoredPiece { name: it.name.to_string(), size: it.size };
        let run = |Run { id, info, pieces }| StoredRun {
            run: id,
            info,
            pieces: pieces.into_iter().map(piece).collect(),
        };
        Self { runs: runs.into_iter().map(run).collect() }
    }
}

impl LogListing {
    pub(crate) fn into_runs(self) -> archive::Result<Vec<Run>> {
        let piece = |StoredPiece { name, size }| {
            let name: PieceName = name.parse()?;
            Ok(Listed { name, size, modified: name.time })
        };
        let run = |StoredRun { run, info, pieces }| {
            let pieces = pieces.into_iter().map(piece).collect::<archive::Result<_>>()?;
            Ok(Run { id: run, info, pieces })
        };
        self.runs.into_iter().map(run).collect()
    }
}
