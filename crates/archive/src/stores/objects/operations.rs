//! Implements [`Store`] for [`Objects`].

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, TryFutureExt, TryStreamExt, future, stream, stream::BoxStream};
use jiff::Timestamp;
use object_store::{GetOptions, GetRange, ObjectMeta, ObjectStoreExt, PutMode, PutPayload};

use super::{
    client::Objects,
    error,
    upload::{self, ObjectUpload, is_unfinished},
};
use crate::{
    base::key::Key,
    error::{Error, Result},
    stores::{
        interface::{Entry, Put, Span, Store, Unfinished, Upload, compare, no_locks, one_by_one},
        limits::{retry, with_timeout},
        paging::Repeats,
        reading::Reading,
    },
};

impl Objects {
    /// All objects below a folder, including unfinished uploads.
    fn list_all(&self, folder: &Key) -> BoxStream<'static, Result<Entry>> {
        let (this, what) = (self.clone(), format!("listing {folder}"));
        let found = self.inner.list(Some(&self.path(folder)));
        // Only a store that is reached by HTTP has pages.
        let mut repeats = self.date.is_some().then(|| Repeats::new(what.clone()));
        let (store, listing) = (self.clone(), what.clone());
        let found = found.map(move |found| -> Result<ObjectMeta> {
            let meta = found.map_err(|error| store.translate(&listing, error))?;
            if let Some(repeats) = &mut repeats {
                repeats.check(meta.location.as_ref())?;
            }
            Ok(meta)
        });
        // With a timeout, because a network file system may never answer.
        let first = Some((found.boxed(), self.timeouts.idle, what));
        let found = stream::unfold(first, async |left| {
            let (mut found, idle, what) = left?;
            let next = async { found.next().await.transpose() };
            match with_timeout(idle, || what.clone(), next).await.transpose()? {
                Ok(meta) => Some((Ok(meta), Some((found, idle, what)))),
                Err(error) => Some((Err(error), None)),
            }
        });
        let entry = move |found: Result<ObjectMeta>| match found {
            Ok(meta) => this.entry(&meta).map(Ok),
            Err(error) => Some(Err(error)),
        };
        found.filter_map(move |found| future::ready(entry(found))).boxed()
    }

    fn entry(&self, meta: &ObjectMeta) -> Option<Entry> {
        let path = meta.location.as_ref();
        let key = match &self.prefix {
            Some(prefix) => path.strip_prefix(prefix.as_str())?.strip_prefix('/')?,
            None => path,
        };
        let modified = Timestamp::from_millisecond(meta.last_modified.timestamp_millis()).ok()?;
        Some(Entry { key: key.parse().ok()?, size: meta.size, modified })
    }

    /// Deletes objects in one request. `object_store` does not retry that, because it is a POST.
    async fn delete_batch(&self, keys: &[Key]) -> Vec<Result<()>> {
        let attempt = || async {
            let paths: Vec<_> = keys.iter().map(|key| Ok(self.path(key))).collect();
            let answers = self.inner.delete_stream(stream::iter(paths).boxed());
            let answers = async { Ok(answers.collect::<Vec<_>>().await) };
            let what = || format!("deleting {} objects", keys.len());
            let answers = with_timeout(self.timeouts.call, what, answers).await?;
            // If the whole request fails, its error is the only answer.
            let is_complete = answers.len() == keys.len();
            let mut outcomes = Vec::new();
            for (key, answer) in keys.iter().zip(answers) {
                match self.deleted(key, answer.map(drop)) {
                    Err(error) if error.is_retryable() || !is_complete => return Err(error),
                    outcome => outcomes.push(outcome),
                }
            }
            if !is_complete {
                return Err(Error::Unavailable(format!("{}: the response is incomplete", what())));
            }
            Ok(outcomes)
        };
        retry(attempt).await.unwrap_or_else(|error| vec![Err(error); keys.len()])
    }

    fn deleted(&self, key: &Key, answer: object_store::Result<()>) -> Result<()> {
        match answer {
            Ok(()) => Ok(()),
            Err(error) if error::is_about_lock(&error) => Err(Error::Locked(key.to_string())),
            Err(error) => match self.translate(&format!("deleting {key}"), error) {
                Error::NotFound(_) => Ok(()),
                error => Err(error),
            },
        }
    }

    async fn get_by_pieces(&self, key: &Key, span: Span, piece: u64) -> Result<Reading> {
        let size = self.head(key).await?.size;
        let (start, end) = span.within(key, size)?;
        let (this, path, name) = (self.clone(), self.path(key), key.clone());
        let pieces = stream::try_unfold(start, move |from| {
            let (this, path, name) = (this.clone(), path.clone(), name.clone());
            async move {
                if from >= end {
                    return Ok(None);
                }
                let until = end.min(from.saturating_add(piece));
                let got = this.inner.get_range(&path, from..until).await;
                let bytes = got.map_err(|error| this.translate_read(&name, error))?;
                Ok(Some((bytes, until)))
            }
        });
        Ok(Reading::new(key, size, end.saturating_sub(start), self.timeouts.idle, pieces))
    }
}

#[async_trait]
impl Store for Objects {
    fn name(&self) -> String {
        self.name.clone()
    }

    async fn put_if_absent(
        &self,
        key: &Key,
        bytes: Bytes,
        lock_until: Option<Timestamp>,
    ) -> Result<Put> {
        refuse_lock(lock_until)?;
        let payload = PutPayload::from_bytes(bytes.clone());
        let path = self.path(key);
        let put = self.inner.put_opts(&path, payload, PutMode::Create.into());
        match self.call("writing", key, put).await {
            Ok(_) => Ok(Put::Created),
            Err(Error::AlreadyExists(_)) => compare(self, key, &bytes).await,
            Err(error) => Err(error),
        }
    }

    async fn begin_upload(
        &self,
        key: &Key,
        lock_until: Option<Timestamp>,
    ) -> Result<Box<dyn Upload>> {
        refuse_lock(lock_until)?;
        Ok(Box::new(ObjectUpload::begin(self, key).await?))
    }

    async fn get(&self, key: &Key, span: Span) -> Result<Reading> {
        if let Some(piece) = self.piece {
            return self.get_by_pieces(key, span, piece).await;
        }
        let range = (span != Span::ALL).then_some(match span.end {
            Some(end) => GetRange::Bounded(span.start..end),
            None => GetRange::Offset(span.start),
        });
        let path = self.path(key);
        let options = GetOptions { range, ..GetOptions::default() };
        let get =
            self.inner.get_opts(&path, options).map_err(|error| self.translate_read(key, error));
        let got = match with_timeout(self.timeouts.call, || format!("reading {key}"), get).await {
            // Gives a better message than the stores do.
            Err(error @ Error::Other { .. }) if span != Span::ALL => {
                let size = self.head(key).await?.size;
                return span.within(key, size).and(Err(error));
            }
            got => got?,
        };
        let (size, length) = (got.meta.size, got.range.end.saturating_sub(got.range.start));
        let (this, name) = (self.clone(), key.clone());
        let stream = got.into_stream().map_err(move |error| this.translate_read(&name, error));
        Ok(Reading::new(key, size, length, self.timeouts.idle, stream))
    }

    async fn head(&self, key: &Key) -> Result<Entry> {
        let meta = self.call("looking at", key, self.inner.head(&self.path(key))).await?;
        self.entry(&meta).ok_or_else(|| Error::NotFound(key.to_string()))
    }

    fn list(&self, folder: &Key) -> BoxStream<'static, Result<Entry>> {
        let all = self.list_all(folder);
        all.try_filter(|entry| future::ready(!is_unfinished(&entry.key))).boxed()
    }

    async fn delete(&self, key: &Key) -> Result<()> {
        if self.batch.is_some() {
            return self.delete_batch(std::slice::from_ref(key)).await.into_iter().collect();
        }
        let deleting = async { self.deleted(key, self.inner.delete(&self.path(key)).await) };
        with_timeout(self.timeouts.call, || format!("deleting {key}"), deleting).await
    }

    async fn delete_many(&self, keys: &[Key]) -> Vec<Result<()>> {
        let Some(batch) = self.batch else { return one_by_one(self, keys).await };
        let mut outcomes = Vec::with_capacity(keys.len());
        for some in keys.chunks(batch) {
            outcomes.extend(self.delete_batch(some).await);
        }
        outcomes
    }

    async fn unfinished(&self, folder: &Key) -> Result<Vec<Unfinished>> {
        let left =
            self.list_all(folder).try_filter(|entry| future::ready(is_unfinished(&entry.key)));
        left.map_ok(|Entry { key, modified, .. }| {
            let upload = key.to_string();
            Unfinished { key: upload::target_of(&key), upload, modified }
        })
        .try_collect()
        .await
    }

    async fn remove_unfinished(&self, upload: &Unfinished) -> Result<()> {
        self.delete(&upload.upload.parse()?).await
    }

    async fn now(&self, absent: &Key) -> Result<Option<Timestamp>> {
        let Some(date) = &self.date else { return Ok(None) };
        match self.head(absent).await {
            Ok(_) | Err(Error::NotFound(_)) => Ok(date.get()),
            Err(error) => Err(error),
        }
    }
}

fn refuse_lock(lock_until: Option<Timestamp>) -> Result<()> {
    match lock_until {
        Some(_) => Err(no_locks()),
        None => Ok(()),
    }
}
