//! The clusters that a cluster was restored or rebuilt from.

use std::sync::Arc;

use archive::formats::layout::ArchivePath;
use archive::stores::Store;
use jiff::Timestamp;
use tokio::sync::OnceCell;

use crate::sources::store::StoreSource;

/// Where a reader looks for ancestors, and those that it has found, oldest first.
#[derive(Debug)]
pub(crate) struct Ancestors {
    pub store: Arc<dyn Store>,
    pub found: OnceCell<Vec<Ancestor>>,
}

#[derive(Debug)]
pub(crate) struct Ancestor {
    pub source: StoreSource,
    pub archive: ArchivePath,
    /// The last of its revisions that was restored.
    pub last: u64,
    /// A time before which no descendant had that data, if one is known.
    pub restored_after: Option<Timestamp>,
}
