//! Lists a store beyond its archives, to find backups under another prefix.

use futures::stream::BoxStream;

use super::interface::{Entry, Store};
use crate::{base::key::Key, error::Result};

/// All objects below the prefix of a store in a bucket. A store in a folder lists nothing.
pub fn list_whole_bucket(store: &dyn Store) -> BoxStream<'static, Result<Entry>> {
    store.list_stored(&Key::top())
}
