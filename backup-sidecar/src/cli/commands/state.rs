//! Reads the keys as they were at a moment.

use std::collections::BTreeMap;
use std::fs::File;

use anyhow::Context;
use archive::{manifest::EtcdId, timeline::Moment};
use snapshot::{Database, Record, build::Options};
use tempfile::TempDir;
use tokio::task::spawn_blocking;

use super::{
    database::{self, Written},
    moment::{self, Found},
    opened::OpenStore,
};
use crate::cli::args::{ScopeArgs, StoreArgs};

const NAME: &str = "kv.db";

/// The database at a moment, in a temporary folder that is removed on drop.
pub(super) struct State {
    pub found: Found,
    pub etcd_cluster: EtcdId,
    folder: TempDir,
    size: u64,
}

/// The last row of each key, without its value. A deleted key has its tombstone, unless etcd has compacted the
/// tombstone.
pub(super) type Keys = BTreeMap<Vec<u8>, Record>;

impl State {
    pub(super) async fn fetch(
        store: &StoreArgs,
        scope: &ScopeArgs,
        at: Moment,
    ) -> anyhow::Result<Self> {
        let opened = OpenStore::new(store).await?;
        let found = moment::find(&opened, scope, None, at).await?;
        let folder = database::temporary_folder()?;
        // Keep all revisions, because they show when keys were deleted.
        let options = Options { keep_revisions: true };
        let path = folder.path().join(NAME);
        let written = database::write(&opened, &found, &path, options, store.json).await?;
        let Written { size, etcd_cluster, .. } = written;
        Ok(Self { found, etcd_cluster, folder, size })
    }

    /// The keys that begin with `prefix`.
    pub(super) async fn keys(&self, prefix: &str) -> anyhow::Result<Keys> {
        let prefix = prefix.as_bytes().to_vec();
        self.fold(Keys::new(), move |keys, record| {
            if record.key.starts_with(&prefix) {
                keys.insert(record.key.clone(), Record { value: Vec::new(), ..record });
            }
        })
        .await
    }

    /// One key; `None` if it did not exist.
    pub(super) async fn key(&self, key: &str) -> anyhow::Result<Option<Record>> {
        let key = key.as_bytes().to_vec();
        let last = self.fold(None, move |last, record| {
            if record.key == key {
                *last = Some(record);
            }
        });
        Ok(last.await?.filter(|record| !record.is_deletion))
    }

    /// Calls `note` for every row, in revision order.
    pub(super) async fn fold<T: Send + 'static>(
        &self,
        mut found: T,
        mut note: impl FnMut(&mut T, Record) + Send + 'static,
    ) -> anyhow::Result<T> {
        let (path, size) = (self.folder.path().join(NAME), self.size);
        let reading = spawn_blocking(move || {
            let database = Database::open(File::open(path)?, size)?;
            database.records(|record| note(&mut found, record))?;
            anyhow::Ok(found)
        });
        reading.await.context("the database cannot be read")?
    }
}

/// Formats a key as text. Escapes a key that is not printable UTF-8.
pub(super) fn text(key: &[u8]) -> String {
    match std::str::from_utf8(key) {
        Ok(text) if !text.contains(char::is_control) => text.to_owned(),
        _ => key.escape_ascii().to_string(),
    }
}
