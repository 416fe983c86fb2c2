//! One part of an upload.

use aws_sdk_s3::types::CompletedPart;
use bytes::Bytes;
use tokio::task::{JoinError, spawn_blocking};

use super::{
    body::Sent,
    bucket::S3,
    call::{Call, Failed},
    client::without_timeouts,
    put::{checksum, md5},
};
use crate::{
    base::key::Key,
    error::{Error, Result},
    stores::{limits::retry_throttled, scattered::length},
};

pub(super) struct Part {
    pub(super) store: S3,
    pub(super) key: Key,
    /// The upload ID.
    pub(super) upload: String,
    pub(super) number: i32,
    pub(super) bytes: Vec<Bytes>,
    pub(super) sent: Sent,
    /// The same for all parts of an upload. Without a checksum a part has its MD5.
    pub(super) has_checksum: bool,
}

/// Contains the part, so that it can be sent again without a checksum.
pub(super) struct FailedPart {
    pub(super) part: Part,
    pub(super) error: Error,
    /// See [`Failed::may_lack_feature`].
    pub(super) may_lack_feature: bool,
}

/// An answer of the store after which the same request is not sent again.
enum Answer {
    Stored(Box<CompletedPart>),
    /// The store has refused the part, and may accept it without a checksum.
    MayLackFeature(Error),
}

impl Part {
    /// Retries while the store is throttling.
    pub(super) async fn send(self) -> Result<CompletedPart, Box<FailedPart>> {
        let send = || async {
            match self.send_once().await {
                Ok(stored) => Ok(Answer::Stored(Box::new(stored))),
                Err(Failed { error, may_lack_feature: true }) => Ok(Answer::MayLackFeature(error)),
                Err(Failed { error, may_lack_feature: false }) => Err(error),
            }
        };
        let answer = retry_throttled(self.store.timeouts.throttled(), send).await;
        match answer {
            Ok(Answer::Stored(stored)) => Ok(*stored),
            Ok(Answer::MayLackFeature(error)) => {
                Err(Box::new(FailedPart { part: self, error, may_lack_feature: true }))
            }
            Err(error) => Err(Box::new(FailedPart { part: self, error, may_lack_feature: false })),
        }
    }

    async fn send_once(&self) -> Result<CompletedPart, Failed> {
        let Self { store, key, upload, number, bytes, sent, has_checksum } = self;
        let what = || format!("uploading {key}");
        // On its own thread: hashing takes some milliseconds, and other tasks should not wait for it.
        let to_hash = bytes.clone();
        let hash = if *has_checksum { checksum } else { md5 };
        let hashing = spawn_blocking(move || hash(&to_hash)).await;
        let internal = |error: JoinError| Error::Other { what: what(), detail: error.to_string() };
        let sum = hashing.map_err(internal)?;
        let (sha256, md5) = if *has_checksum { (Some(sum), None) } else { (None, Some(sum)) };
        let part = store.client()?.upload_part().bucket(&*store.bucket).key(store.path(key));
        let part = part
            .upload_id(upload)
            .part_number(*number)
            .content_length(i64::try_from(length(bytes)).unwrap_or(i64::MAX))
            .set_checksum_sha256(sha256.clone())
            .set_content_md5(md5)
            .body(sent.body(bytes));
        let config = without_timeouts(store.timeouts, false);
        let sending = part.customize().config_override(config).send();
        let done = sent.with_idle_timeout(store.timeouts.idle, what, sending).await?;
        let done = done.map_err(|error| store.translate(Call::UPLOAD, key, &error))?;
        let stored = CompletedPart::builder().part_number(*number).set_checksum_sha256(sha256);
        Ok(stored.set_e_tag(done.e_tag).build())
    }
}
