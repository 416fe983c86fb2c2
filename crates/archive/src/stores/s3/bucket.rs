//! An open bucket, and what all calls to it share.

use std::sync::Arc;

use aws_sdk_s3::{
    Client,
    error::{ProvideErrorMetadata, SdkError},
    operation::head_object::HeadObjectOutput,
    primitives::DateTime,
    types::{ObjectLockMode, ServerSideEncryption},
};
use jiff::Timestamp;

use super::{
    call::{Call, Failed},
    client::connect,
    endpoint::Endpoint,
    error,
    features::Features,
    response,
    settings::{Encryption, Lock, Settings},
};
use crate::{
    base::key::Key,
    error::{Error, Result},
    stores::{
        environment::Environment,
        interface::{Store, Timeouts},
        limits::{retry_throttled, with_timeout},
    },
};

/// A bucket.
#[derive(Clone, Debug)]
pub struct S3 {
    /// An error if no client could be made.
    client: Result<Client>,
    pub(super) endpoint: Arc<Endpoint>,
    pub(super) bucket: Arc<str>,
    prefix: Option<Key>,
    encryption: Option<Encryption>,
    pub(super) lock: Option<Lock>,
    pub(super) features: Arc<Features>,
    pub(super) timeouts: Timeouts,
}

impl S3 {
    /// If the credentials or the endpoint in `env` are wrong, every later call fails.
    pub(crate) async fn open(settings: &Settings, env: &Environment, timeouts: Timeouts) -> Self {
        let what = || format!("opening the bucket {}", settings.bucket);
        let opened =
            with_timeout(timeouts.call, what, Box::pin(connect(settings, env, timeouts))).await;
        let (client, endpoint) = match opened {
            Ok((client, endpoint)) => (Ok(client), endpoint),
            Err(error) => (Err(error), Endpoint::default()),
        };
        Self {
            client,
            endpoint: Arc::new(endpoint),
            bucket: settings.bucket.as_str().into(),
            prefix: settings.prefix.clone(),
            encryption: settings.encryption.clone(),
            lock: settings.lock,
            features: Arc::new(Features::new(settings.checksums, settings.conditional_writes)),
            timeouts,
        }
    }

    pub(super) fn path(&self, key: &Key) -> String {
        match &self.prefix {
            Some(prefix) => format!("{prefix}/{key}"),
            None => key.to_string(),
        }
    }

    /// What the paths of all objects in a folder begin with.
    pub(super) fn folder_path(&self, folder: &Key) -> String {
        let path = self.path(folder);
        if *folder == Key::top() { path } else { format!("{path}/") }
    }

    pub(super) fn key_of(&self, path: &str) -> Option<Key> {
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

    pub(super) fn client(&self) -> Result<&Client> {
        self.client.as_ref().map_err(Error::clone)
    }

    pub(super) fn translate<E>(&self, call: Call, key: &Key, error: &SdkError<E>) -> Failed
    where
        E: ProvideErrorMetadata + std::error::Error + Send + Sync + 'static,
    {
        error::translate(&self.name(), &self.endpoint, call, key.as_str(), error)
    }

    /// Makes a small call, and repeats it while the store is throttling.
    pub(super) async fn call<T, E, F>(
        &self,
        call: Call,
        key: &Key,
        send: impl Fn() -> F,
    ) -> Result<T>
    where
        F: Future<Output = Result<T, SdkError<E>>>,
        E: ProvideErrorMetadata + std::error::Error + Send + Sync + 'static,
    {
        let attempt =
            || async { send().await.map_err(|error| self.translate(call, key, &error).error) };
        retry_throttled(self.timeouts.throttled(), attempt).await
    }

    pub(super) fn encryption(&self) -> (Option<ServerSideEncryption>, Option<String>) {
        match &self.encryption {
            None => (None, None),
            Some(Encryption::Aes256) => (Some(ServerSideEncryption::Aes256), None),
            Some(Encryption::Kms(key)) => (Some(ServerSideEncryption::AwsKms), key.clone()),
        }
    }

    /// The mode and the end of an object lock. The default mode is governance.
    pub(super) fn retention(
        &self,
        until: Option<Timestamp>,
    ) -> (Option<ObjectLockMode>, Option<DateTime>) {
        let Some(until) = until else { return (None, None) };
        let mode = match self.lock {
            Some(Lock::Compliance) => ObjectLockMode::Compliance,
            Some(Lock::Governance) | None => ObjectLockMode::Governance,
        };
        (Some(mode), Some(DateTime::from_secs(until.as_second())))
    }

    /// If the bucket does not support object lock, the store only answers "Invalid Request".
    pub(super) fn explain_lock_error(&self, error: Error, lock_until: Option<Timestamp>) -> Error {
        match error {
            Error::Other { detail, .. }
                if lock_until.is_some() && detail.contains("InvalidRequest") =>
            {
                Error::BadInput(format!(
                    "{} does not have object lock enabled ({detail}); recreate it with object lock, or remove the \
                     lock setting",
                    self.name()
                ))
            }
            other => other,
        }
    }

    pub(super) async fn head_object(&self, key: &Key) -> Result<HeadObjectOutput> {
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

    pub(super) fn is_no_store(&self) -> Error {
        Error::WrongAddress(response::web_page_message(&self.endpoint.url))
    }
}

pub(super) fn timestamp(time: Option<&DateTime>) -> Option<Timestamp> {
    Timestamp::from_second(time?.secs()).ok()
}
