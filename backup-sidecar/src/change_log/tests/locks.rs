//! Object lock for the objects that the writer stores.

use std::sync::Mutex;

use archive::{
    Result,
    key::Key,
    store::{Entry, Put, Reading, Span, Unfinished, Upload},
};
use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;

use super::*;
use crate::clock::now;

/// A store that records the locks in whole hours from now.
#[derive(Debug)]
struct Locking(Objects, Mutex<Vec<(Key, Option<i64>)>>);

#[async_trait]
impl Store for Locking {
    fn name(&self) -> String {
        self.0.name()
    }

    async fn put_if_absent(&self, key: &Key, bytes: Bytes, lock: Option<Timestamp>) -> Result<Put> {
        let hours = lock.map(|until| (until.duration_since(now()).as_mins() + 30) / 60);
        self.1.lock().unwrap().push((key.clone(), hours));
        self.0.put_if_absent(key, bytes, None).await
    }

    async fn begin_upload(&self, key: &Key, lock: Option<Timestamp>) -> Result<Box<dyn Upload>> {
        self.0.begin_upload(key, lock).await
    }

    async fn get(&self, key: &Key, span: Span) -> Result<Reading> {
        self.0.get(key, span).await
    }

    async fn head(&self, key: &Key) -> Result<Entry> {
        self.0.head(key).await
    }

    fn list(&self, folder: &Key) -> BoxStream<'static, Result<Entry>> {
        self.0.list(folder)
    }

    async fn delete(&self, key: &Key) -> Result<()> {
        self.0.delete(key).await
    }

    async fn unfinished(&self, folder: &Key) -> Result<Vec<Unfinished>> {
        self.0.unfinished(folder).await
    }

    async fn remove_unfinished(&self, upload: &Unfinished) -> Result<()> {
        self.0.remove_unfinished(upload).await
    }
}

#[tokio::test]
async fn large_pieces_are_locked_at_once_and_run_json_outlasts_the_pieces_of_its_run() {
    let store = Arc::new(Locking(Objects::memory(), Mutex::default()));
    let lock = Some(SignedDuration::from_hours(48));
    let mut stages = Stages::with_lock(store.clone(), Limits::default(), None, lock).await;
    for (length, hours_later) in [(10, 0), (1 << 20, 24), (10, 0), (10, 0)] {
        stages.change(length).await;
        stages.flush().await.await.unwrap();
        skip(Duration::from_hours(hours_later)).await;
    }

    let runs = list(&*store, &archive()).await.unwrap();
    let lock_of = |key: Result<Key>| {
        let key = key.unwrap();
        store.1.lock().unwrap().iter().find(|(written, _)| *written == key).unwrap().1
    };
    let locks = |run: &archive::log::Run| {
        let pieces = run.pieces.iter().map(|it| lock_of(run.id.piece(&archive(), &it.name)));
        (lock_of(run.id.info(&archive())), pieces.collect::<Vec<_>>())
    };
    let mut locks: Vec<_> = runs.iter().map(locks).collect();
    locks.sort_by_key(|(_, pieces)| pieces.len());
    assert_eq!(locks, [(Some(73), vec![None]), (Some(73), vec![None, Some(48), None])]);
    assert_eq!(path(&runs, 0, 4).unwrap().len(), 4, "the second run continues the first");
}
