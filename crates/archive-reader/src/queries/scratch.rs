//! A temporary folder that keeps the first pieces that were read, so that later questions need not download them.
//!
//! The log is counted from its end, so those are the newest ones.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use archive::formats::log::Step;
use archive::restoring::pieces::path;

/// The bytes of the pieces that are kept.
const ROOM: u64 = 256 << 20;
/// A file takes at least one block.
const BLOCK: u64 = 4 << 10;

/// A folder for temporary files. The caller removes it.
#[derive(Clone, Debug)]
pub struct Scratch {
    folder: PathBuf,
    room: Arc<AtomicU64>,
}

impl Scratch {
    /// Uses an empty folder.
    pub fn new(folder: PathBuf) -> Self {
        Self { folder, room: Arc::new(ROOM.into()) }
    }

    /// The folder.
    pub fn path(&self) -> &Path {
        &self.folder
    }

    /// Links the kept pieces among `steps` into `folder`, and returns the others. Blocks.
    pub(super) fn lend(&self, mut steps: Vec<Step>, folder: &Path) -> Vec<Step> {
        steps.retain(|step| fs::hard_link(path(&self.folder, step), path(folder, step)).is_err());
        steps
    }

    /// Keeps verified pieces of `folder` while there is room. A failure only costs another download. Blocks.
    pub(super) fn keep(&self, steps: &[Step], folder: &Path) {
        for step in steps.iter().rev() {
            let downloaded = path(folder, step);
            let Ok(size) = downloaded.metadata().map(|it| it.len().max(BLOCK)) else { continue };
            if self.room.try_update(Relaxed, Relaxed, |room| room.checked_sub(size)).is_ok() {
                drop(fs::hard_link(downloaded, path(&self.folder, step)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use archive::formats::log::{PieceName, RunId};
    use jiff::Timestamp;

    use super::*;

    #[test]
    fn the_newest_pieces_that_fit_outlast_their_folder() {
        let [kept, first, second] = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let scratch = Scratch { folder: kept.path().into(), room: Arc::new((2 * BLOCK).into()) };
        let time = Timestamp::UNIX_EPOCH;
        let steps = [1, 2, 3].map(|last| Step {
            run: RunId::new(time, 1),
            piece: PieceName { first: last, last, time },
        });
        for step in &steps {
            fs::write(path(first.path(), step), "plum").unwrap();
        }
        scratch.keep(&steps, first.path());
        drop(first);
        assert_eq!(scratch.lend(steps.into(), second.path()), steps[..1]);
        assert_eq!(fs::read(path(second.path(), &steps[2])).unwrap(), b"plum");
    }
}
