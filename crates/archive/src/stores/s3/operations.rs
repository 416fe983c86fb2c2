//! Implements [`Store`] for a bucket.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream, stream::BoxStream};
use jiff::Timestamp;

use super::{
    bucket::{S3, timestamp},
    call::Call,
    error, response, upload,
};
use crate::{
    base::key::Key,
    error::{Error, Result},
    stores::{
        interface::{Entry, Hidden, Put, Span, Store, Unfinished, Upload, compare, http_date},
        paging::Tokens,
        reading::Reading,
    },
};

/// The time allowed for the put of another writer that checked for the object before this writer's put.
const SETTLE_TIME: Duration = Duration::from_secs(2);

impl S3 {
    /// A page of the list, and the token of the next page.
    async fn page(
        &self,
        folder: &Key,
        token: &str,
        tokens: &mut Tokens<String>,
    ) -> Result<(Vec<Entry>, Option<String>)> {
        let token_or_none = Some(token.to_owned()).filter(|token| !token.is_empty());
        let list = self.client()?.list_objects_v2().bucket(&*self.bucket);
        let list = list.prefix(self.folder_path(folder)).set_continuation_token(token_or_none);
        let page = self.call(Call::LIST, folder, || list.clone().send()).await?;
        let entry = |object: &aws_sdk_s3::types::Object| {
            let size = u64::try_from(object.size().unwrap_or_default()).ok()?;
            let modified = timestamp(object.last_modified()).unwrap_or_default();
            Some(Entry { key: self.key_of(object.key()?)?, size, modified })
        };
        let next = page.next_continuation_token().filter(|next| !next.is_empty());
        let is_truncated = page.is_truncated() == Some(true) || next.is_some();
        let next = tokens.next_page(is_truncated, next.map(str::to_owned))?;
        Ok((page.contents().iter().filter_map(entry).collect(), next))
    }

    async fn is_there(&self, key: &Key) -> Result<bool> {
        match self.head_object(key).await {
            Ok(_) => Ok(true),
            Err(Error::NotFound(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }
}

/// The header `Range`.
fn range(span: Span) -> Option<String> {
    match (span == Span::ALL, span.end) {
        (true, _) => None,
        (false, None) => Some(format!("bytes={}-", span.start)),
        (false, Some(end)) => Some(format!("bytes={}-{}", span.start, end.saturating_sub(1))),
    }
}

/// The size of the whole object, from the answer for a part of it.
fn whole_size(content_range: Option<&str>, length: u64) -> u64 {
    let total = content_range.and_then(|range| range.rsplit_once('/')?.1.parse().ok());
    total.unwrap_or(length)
}

#[async_trait]
impl Store for S3 {
    fn name(&self) -> String {
        format!("the bucket {}", self.bucket)
    }

    async fn put_if_absent(
        &self,
        key: &Key,
        bytes: Bytes,
        lock_until: Option<Timestamp>,
    ) -> Result<Put> {
        if self.is_there(key).await? {
            return compare(self, key, &bytes).await;
        }
        let body = [bytes.clone()];
        match self.put(key, &body, lock_until, None).await {
            Ok(_) if !self.has_conditional_writes(key, &body, lock_until).await => {
                tokio::time::sleep(SETTLE_TIME).await;
            }
            Ok(_) | Err(Error::AlreadyExists(_)) => {}
            Err(error) => return Err(error),
        }
        compare(self, key, &bytes).await
    }

    async fn put_idempotent(
        &self,
        key: &Key,
        bytes: Bytes,
        lock_until: Option<Timestamp>,
    ) -> Result<Put> {
        if !self.is_there(key).await? {
            match self.put(key, std::slice::from_ref(&bytes), lock_until, None).await {
                Ok(_) | Err(Error::AlreadyExists(_)) => {}
                Err(error) => return Err(error),
            }
        }
        compare(self, key, &bytes).await
    }

    async fn begin_upload(
        &self,
        key: &Key,
        lock_until: Option<Timestamp>,
    ) -> Result<Box<dyn Upload>> {
        if self.is_there(key).await? {
            return Err(Error::AlreadyExists(key.to_string()));
        }
        Ok(Box::new(upload::S3Upload::begin(self, key, lock_until)))
    }

    async fn get(&self, key: &Key, span: Span) -> Result<Reading> {
        if span.end.is_some_and(|end| end <= span.start) {
            return span.within(key, 0).and(Err(Error::NotFound(key.to_string())));
        }
        let get = self.client()?.get_object().bucket(&*self.bucket).key(self.path(key));
        let get = get.set_range(range(span));
        let got = match self.call(Call::READ, key, || get.clone().send()).await {
            // Gives a better message than the status 416.
            Err(Error::BadInput(_)) => {
                let size = self.head(key).await?.size;
                return span.within(key, size).and(Err(Error::NotFound(key.to_string())));
            }
            got => got?,
        };
        if response::is_page(got.content_type()) {
            return Err(self.is_no_store());
        }
        let length = u64::try_from(got.content_length().unwrap_or_default()).unwrap_or_default();
        let size = whole_size(got.content_range(), length);
        let (start, end) = span.within(key, size)?;
        let key_of_body = key.clone();
        let body = stream::try_unfold(got.body, move |mut body| {
            let what = format!("reading {key_of_body}");
            async move {
                let next = body.try_next().await.map_err(|error| error::broken(&what, &error))?;
                Ok(next.map(|bytes| (bytes, body)))
            }
        });
        Ok(Reading::new(key, size, end.saturating_sub(start), self.timeouts.idle, body))
    }

    async fn head(&self, key: &Key) -> Result<Entry> {
        let head = self.head_object(key).await?;
        let size = u64::try_from(head.content_length().unwrap_or_default()).unwrap_or_default();
        let modified = timestamp(head.last_modified()).unwrap_or_default();
        Ok(Entry { key: key.clone(), size, modified })
    }

    fn list(&self, folder: &Key) -> BoxStream<'static, Result<Entry>> {
        let (this, folder) = (self.clone(), folder.clone());
        let tokens = Tokens::new(Call::LIST.on(folder.as_str()));
        // The first page has no token, and the last one gives none.
        let pages =
            stream::try_unfold((Some(String::new()), tokens), move |(token, mut tokens)| {
                let (this, folder) = (this.clone(), folder.clone());
                async move {
                    let Some(token) = token else { return Ok(None) };
                    let (entries, next) = this.page(&folder, &token, &mut tokens).await?;
                    Ok(Some((stream::iter(entries.into_iter().map(Ok)), (next, tokens))))
                }
            });
        pages.try_flatten().boxed()
    }

    async fn delete(&self, key: &Key) -> Result<()> {
        self.delete_versions(key).await
    }

    async fn delete_many(&self, keys: &[Key]) -> Vec<Result<()>> {
        self.delete_in_batches(keys).await
    }

    async fn unfinished(&self, folder: &Key) -> Result<Vec<Unfinished>> {
        let (mut found, mut after) = (Vec::new(), (None, None));
        let mut tokens = Tokens::new(Call::LIST_UPLOADS.on(folder.as_str()));
        loop {
            let list = self.client()?.list_multipart_uploads().bucket(&*self.bucket);
            let list = list.prefix(self.folder_path(folder));
            let list = list.set_key_marker(after.0).set_upload_id_marker(after.1);
            let page = self.call(Call::LIST_UPLOADS, folder, || list.clone().send()).await?;
            found.extend(page.uploads().iter().filter_map(|upload| {
                let key = self.key_of(upload.key()?)?;
                let modified = timestamp(upload.initiated()).unwrap_or_default();
                Some(Unfinished { key, upload: upload.upload_id()?.to_owned(), modified })
            }));
            let is_truncated = page.is_truncated() == Some(true);
            let key = page.next_key_marker.filter(|key| !key.is_empty());
            let next = key.map(|key| (key, page.next_upload_id_marker));
            let Some((key, upload)) = tokens.next_page(is_truncated, next)? else {
                return Ok(found);
            };
            after = (Some(key), upload);
        }
    }

    async fn remove_unfinished(&self, upload: &Unfinished) -> Result<()> {
        match self.abort(&upload.key, &upload.upload).await {
            Err(Error::NotFound(_)) => Ok(()),
            other => other,
        }
    }

    async fn now(&self, absent: &Key) -> Result<Option<Timestamp>> {
        let head = self.client()?.head_object().bucket(&*self.bucket).key(self.path(absent));
        let date = || async {
            let Err(error) = head.clone().send().await else { return Ok(None) };
            match error.raw_response() {
                Some(answer) if answer.status().as_u16() == 404 => {
                    Ok(answer.headers().get("date").and_then(http_date))
                }
                _ => Err(error),
            }
        };
        self.call(Call::HEAD, absent, date).await
    }

    async fn lock(&self, key: &Key, until: Timestamp) -> Result<()> {
        self.extend_lock(key, until).await
    }

    fn hidden(&self, folder: &Key, after: Option<&Key>) -> BoxStream<'static, Result<Hidden>> {
        self.list_hidden(folder, after)
    }

    async fn undelete(&self, hidden: &Hidden) -> Result<()> {
        self.remove_markers(hidden).await
    }
}
