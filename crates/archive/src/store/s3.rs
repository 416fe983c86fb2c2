//! A bucket of S3, or of a store with the same API.
//!
//! Small objects are uploaded by a single `PutObject`, larger ones as multipart uploads with parts of 8 MiB. Each
//! part has its SHA-256, which the store checks and which object lock requires, or its MD5 if the store supports
//! nothing else (`features.rs`).
//!
//! To write an object only if it is absent, the store is first asked whether it exists, and then gets the object
//! with `If-None-Match: *`. Some stores refuse this header and others ignore it; the first object is put twice to
//! find out. Without the header two writers can both succeed between the two calls, and the bytes of the later one
//! stay. So the object is read back after [`SETTLE_TIME`], and an [`Attempt`](crate::attempt) checks before its
//! commit that the folder is still its own. Two writers whose calls take longer can still damage each other's
//! backups, but never one that was committed before.
//!
//! Permissions: `s3:ListBucket` and `s3:ListBucketMultipartUploads` on the bucket; `s3:GetObject`, `s3:PutObject`,
//! `s3:DeleteObject`, `s3:AbortMultipartUpload` on the prefix; with object lock also `s3:PutObjectRetention`,
//! `s3:GetObjectRetention`, `s3:DeleteObjectVersion` and `s3:GetObjectVersion`. With `s3:GetBucketVersioning` on
//! the bucket thousands of old backups are deleted faster. A lifecycle rule `AbortIncompleteMultipartUpload` is
//! useful too: incomplete uploads cost money until they are removed.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use aws_sdk_s3::{
    Client,
    error::{ProvideErrorMetadata, SdkError},
    operation::head_object::HeadObjectOutput,
    primitives::DateTime,
    types::{ObjectLockMode, ServerSideEncryption},
};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream, stream::BoxStream};
use jiff::Timestamp;

use super::{
    Entry, Put, Reading, Span, Store, Timeouts, Unfinished, Upload, compare,
    limits::retry_throttled,
};
use crate::{
    error::{Error, Result},
    key::Key,
};

mod body;
mod client;
mod credentials_provider;
mod deletion;
mod endpoint;
mod error;
mod features;
mod part;
mod put;
mod response;
mod upload;

pub use client::Settings;
pub(crate) use endpoint::check_url;

use endpoint::Endpoint;
use error::{Call, Failed};
use features::Features;

/// The time allowed for the put of another writer that checked for the object before this writer's put.
const SETTLE_TIME: Duration = Duration::from_secs(2);

/// The server-side encryption of the objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Encryption {
    /// SSE-S3, with keys that the store manages.
    Aes256,
    /// SSE-KMS, with this key or the default key of the bucket.
    Kms(Option<String>),
}

/// The object lock mode, which decides who may delete a locked object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lock {
    /// Users with the permission `s3:BypassGovernanceRetention`.
    Governance,
    /// No user.
    Compliance,
}

/// A bucket.
#[derive(Clone, Debug)]
pub struct S3 {
    /// An error if no client could be made.
    client: Result<Client>,
    endpoint: Arc<Endpoint>,
    bucket: Arc<str>,
    prefix: Option<Key>,
    encryption: Option<Encryption>,
    lock: Option<Lock>,
    features: Arc<Features>,
    timeouts: Timeouts,
}

impl S3 {
    fn path(&self, key: &Key) -> String {
        match &self.prefix {
            Some(prefix) => format!("{prefix}/{key}"),
            None => key.to_string(),
        }
    }

    fn key_of(&self, path: &str) -> Option<Key> {
        let key = match &self.prefix {
            Some(prefix) => path.strip_prefix(prefix.as_str())?.strip_prefix('/')?,
            None => path,
        };
        key.parse().ok()
    }

    /// Fails if no client could be made.
    pub(crate) fn check_open(self) -> Result<Self> {
        self.client().map(drop)?;
        Ok(self)
    }

    fn client(&self) -> Result<&Client> {
        self.client.as_ref().map_err(Error::clone)
    }

    fn translate<E>(&self, call: Call, key: &Key, error: &SdkError<E>) -> Failed
    where
        E: ProvideErrorMetadata + std::error::Error + Send + Sync + 'static,
    {
        error::translate(&self.name(), &self.endpoint, call, key.as_str(), error)
    }

    /// Makes a small call, and repeats it while the store is throttling.
    async fn call<T, E, F>(&self, call: Call, key: &Key, send: impl Fn() -> F) -> Result<T>
    where
        F: Future<Output = Result<T, SdkError<E>>>,
        E: ProvideErrorMetadata + std::error::Error + Send + Sync + 'static,
    {
        let attempt =
            || async { send().await.map_err(|error| self.translate(call, key, &error).error) };
        retry_throttled(self.timeouts.throttled(), attempt).await
    }

    fn encryption(&self) -> (Option<ServerSideEncryption>, Option<String>) {
        match &self.encryption {
            None => (None, None),
            Some(Encryption::Aes256) => (Some(ServerSideEncryption::Aes256), None),
            Some(Encryption::Kms(key)) => (Some(ServerSideEncryption::AwsKms), key.clone()),
        }
    }

    /// The mode and the end of an object lock. The default mode is governance.
    fn retention(&self, until: Option<Timestamp>) -> (Option<ObjectLockMode>, Option<DateTime>) {
        let Some(until) = until else { return (None, None) };
        let mode = match self.lock {
            Some(Lock::Compliance) => ObjectLockMode::Compliance,
            Some(Lock::Governance) | None => ObjectLockMode::Governance,
        };
        (Some(mode), Some(DateTime::from_secs(until.as_second())))
    }

    /// If the bucket does not support object lock, the store only answers "Invalid Request".
    fn explain_lock_error(&self, error: Error, lock_until: Option<Timestamp>) -> Error {
        match error {
            Error::Other { detail, .. }
                if lock_until.is_some() && detail.contains("InvalidRequest") =>
            {
                Error::BadInput(format!(
                    "{} takes no locked objects ({detail}); create it again with object lock on, or \
                     leave the lock out",
                    self.name()
                ))
            }
            other => other,
        }
    }

    async fn head_object(&self, key: &Key) -> Result<HeadObjectOutput> {
        let head = self.client()?.head_object().bucket(&*self.bucket).key(self.path(key));
        match self.call(Call::HEAD, key, || head.clone().send()).await {
            Ok(head) if response::is_page(head.content_type()) => Err(self.is_no_store()),
            Err(bare @ (Error::Denied { .. } | Error::Other { .. })) => {
                Err(self.error_of_get(key).await.unwrap_or(bare))
            }
            other => other,
        }
    }

    /// Repeats a failed HEAD request as GET, whose answer has a body with the reason. In the answer to HEAD wrong
    /// credentials look like a missing permission or a bad request.
    async fn error_of_get(&self, key: &Key) -> Option<Error> {
        let get = self.client().ok()?.get_object().bucket(&*self.bucket).key(self.path(key));
        let get = get.range("bytes=0-0");
        self.call(Call::HEAD, key, || get.clone().send()).await.err()
    }

    fn is_no_store(&self) -> Error {
        Error::WrongAddress(response::web_page_message(&self.endpoint.url))
    }

    /// A page of the list, and the token of the next page.
    async fn page(&self, folder: &Key, token: &str) -> Result<(Vec<Entry>, Option<String>)> {
        let token_or_none = Some(token.to_owned()).filter(|token| !token.is_empty());
        let list = self.client()?.list_objects_v2().bucket(&*self.bucket);
        let list =
            list.prefix(format!("{}/", self.path(folder))).set_continuation_token(token_or_none);
        let page = self.call(Call::LIST, folder, || list.clone().send()).await?;
        let entry = |object: &aws_sdk_s3::types::Object| {
            let size = u64::try_from(object.size().unwrap_or_default()).ok()?;
            let modified = timestamp(object.last_modified()).unwrap_or_default();
            Some(Entry { key: self.key_of(object.key()?)?, size, modified })
        };
        let next = page.next_continuation_token().filter(|next| !next.is_empty());
        if next == Some(token) {
            let (what, detail) = (Call::LIST.on(folder.as_str()), "it never ends".to_owned());
            return Err(Error::Other { what, detail });
        }
        let next = next.map(str::to_owned);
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

fn timestamp(time: Option<&DateTime>) -> Option<Timestamp> {
    Timestamp::from_second(time?.secs()).ok()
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
        match self.put(key, &bytes, lock_until, None).await {
            Ok(_) if !self.has_conditional_writes(key, &bytes).await => {
                tokio::time::sleep(SETTLE_TIME).await;
            }
            Ok(_) | Err(Error::AlreadyExists(_)) => {}
            Err(error) => return Err(error),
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
        // The first page has no token, and the last one gives none.
        let pages = stream::try_unfold(Some(String::new()), move |token| {
            let (this, folder) = (this.clone(), folder.clone());
            async move {
                let Some(token) = token else { return Ok(None) };
                let (entries, next) = this.page(&folder, &token).await?;
                Ok(Some((stream::iter(entries.into_iter().map(Ok)), next)))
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
        loop {
            let list = self.client()?.list_multipart_uploads().bucket(&*self.bucket);
            let list = list.prefix(format!("{}/", self.path(folder)));
            let list = list.set_key_marker(after.0).set_upload_id_marker(after.1);
            let page = self.call(Call::LIST_UPLOADS, folder, || list.clone().send()).await?;
            found.extend(page.uploads().iter().filter_map(|upload| {
                let key = self.key_of(upload.key()?)?;
                let modified = timestamp(upload.initiated()).unwrap_or_default();
                Some(Unfinished { key, upload: upload.upload_id()?.to_owned(), modified })
            }));
            let next = page.next_key_marker().filter(|next| !next.is_empty());
            if page.is_truncated() != Some(true) || next.is_none() {
                return Ok(found);
            }
            after = (next.map(str::to_owned), page.next_upload_id_marker().map(str::to_owned));
        }
    }

    async fn remove_unfinished(&self, upload: &Unfinished) -> Result<()> {
        match self.abort(&upload.key, &upload.upload).await {
            Err(Error::NotFound(_)) => Ok(()),
            other => other,
        }
    }
}
