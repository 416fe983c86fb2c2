//! Deletes objects: a thousand in one call, or version by version.
//!
//! In a bucket with versioning a plain deletion hides the object and keeps its bytes, locked or not. So there the
//! versions of each object are deleted one after the other. A bucket without versioning has no locks either, so
//! many objects are deleted at once.

use std::collections::BTreeMap;

use aws_sdk_s3::types::{Delete, ObjectIdentifier};

use super::{bucket::S3, call::Call, error};
use crate::{
    base::key::Key,
    error::{Error, Result},
    stores::interface::{Store, one_by_one},
};

/// An object has one version, or two after a put whose answer was lost.
const MOST_VERSIONS: usize = 20;
/// Objects that S3 deletes in one call.
const BATCH: usize = 1000;

impl S3 {
    pub(super) async fn delete_versions(&self, key: &Key) -> Result<()> {
        for _ in 0..MOST_VERSIONS {
            let head = match self.head_object(key).await {
                Err(Error::NotFound(_)) => return Ok(()),
                head => head?,
            };
            let version = head.version_id().filter(|version| *version != "null").map(str::to_owned);
            let has_version = version.is_some();
            // The answer contains the lock only with the permission to read it.
            let may_be_locked =
                head.object_lock_retain_until_date().is_some() || self.lock.is_some();
            match self.delete_one(key, version).await {
                Err(Error::Denied { .. }) if may_be_locked => {
                    self.check_permission(key).await?;
                    return Err(Error::Locked(key.to_string()));
                }
                // Without the permission to delete versions the object is only hidden.
                Err(Error::Denied { .. }) if has_version => {
                    self.delete_one(key, None).await?;
                    self.warn_of_kept_versions();
                    return Ok(());
                }
                Ok(()) if has_version => {}
                done => return done,
            }
        }
        let what = format!("deleting {key}");
        Err(Error::Other { what, detail: format!("it has more than {MOST_VERSIONS} versions") })
    }

    /// Some stores refuse a locked object and a missing permission with the same words. A key that does not exist has
    /// no lock, so its deletion tells them apart.
    async fn check_permission(&self, beside: &Key) -> Result<()> {
        let permission = &self.features.deletion_of_versions;
        if permission.is_supported().is_none() {
            let absent = format!("{beside}.absent").parse()?;
            match self.delete_one(&absent, Some("null".to_owned())).await {
                Err(Error::Denied { .. }) => self.warn_of_kept_versions(),
                Err(error) if error.is_retryable() => {}
                _ => _ = permission.record(true),
            }
        }
        Ok(())
    }

    fn warn_of_kept_versions(&self) {
        if self.features.deletion_of_versions.is_newly_missing() {
            tracing::warn!(
                target: "archive::stores::s3::deletion",
                "nothing is really deleted from {}: it keeps old versions, and these credentials may not delete \
                 them; allow s3:DeleteObjectVersion",
                self.name()
            );
        }
    }

    /// Deletes one version permanently. Without a version, does a plain deletion.
    async fn delete_one(&self, key: &Key, version: Option<String>) -> Result<()> {
        let call = if version.is_some() { Call::DELETE_VERSION } else { Call::DELETE };
        let delete = self.client()?.delete_object().bucket(&*self.bucket).key(self.path(key));
        let delete = delete.set_version_id(version);
        self.call(call, key, || delete.clone().send()).await.map(drop)
    }

    /// Deletes many objects, in batches if the bucket has no versioning.
    pub(super) async fn delete_in_batches(&self, keys: &[Key]) -> Vec<Result<()>> {
        if keys.len() < 2 || !self.has_no_versioning().await {
            return one_by_one(self, keys).await;
        }
        let mut outcomes = Vec::with_capacity(keys.len());
        for some in keys.chunks(BATCH) {
            outcomes.extend(self.delete_batch(some).await);
        }
        outcomes
    }

    /// Asked each time, because versioning may be enabled at any time. False without the permission to ask.
    async fn has_no_versioning(&self) -> bool {
        let Ok(client) = self.client() else { return false };
        let asked = client.get_bucket_versioning().bucket(&*self.bucket).send().await;
        self.lock.is_none() && asked.is_ok_and(|answer| answer.status().is_none())
    }

    async fn delete_batch(&self, keys: &[Key]) -> Vec<Result<()>> {
        let mut said = match self.send_batch(keys).await {
            Ok(said) => said,
            Err(error) if error.is_retryable() || matches!(error, Error::Throttled(_)) => {
                return keys.iter().map(|_| Err(error.clone())).collect();
            }
            // Some stores do not support this call, or expect another form.
            Err(_) => BTreeMap::new(),
        };
        let outcomes: Vec<_> = keys.iter().map(|key| said.remove(&self.path(key))).collect();
        let unanswered = keys.iter().zip(&outcomes).filter(|(_, outcome)| outcome.is_none());
        let unanswered: Vec<_> = unanswered.map(|(key, _)| key.clone()).collect();
        let mut rest = one_by_one(self, &unanswered).await.into_iter();
        let filled = outcomes.into_iter().map(|outcome| outcome.or_else(|| rest.next()));
        filled.flatten().collect()
    }

    /// The result for each object, by its path.
    async fn send_batch(&self, keys: &[Key]) -> Result<BTreeMap<String, Result<()>>> {
        let bad = |error| Error::BadInput(format!("deleting many objects: {error}"));
        let object = |key: &Key| ObjectIdentifier::builder().key(self.path(key)).build();
        let objects: Vec<_> = keys.iter().map(object).collect::<Result<_, _>>().map_err(bad)?;
        let batch = Delete::builder().set_objects(Some(objects)).build().map_err(bad)?;
        let Some(first) = keys.first() else { return Ok(BTreeMap::new()) };
        let delete = self.client()?.delete_objects().bucket(&*self.bucket).delete(batch);
        let answer = self.call(Call::DELETE, first, || delete.clone().send()).await?;
        let gone = answer.deleted().iter().filter_map(|one| Some((one.key()?.to_owned(), Ok(()))));
        let refused = answer.errors().iter().filter_map(|one| {
            let (path, code) = (one.key()?, one.code().unwrap_or_default());
            let words = one.message().unwrap_or_default();
            let name = self.key_of(path).map_or_else(|| path.to_owned(), |key| key.to_string());
            match error::refused(&self.name(), &self.endpoint, &name, code, words) {
                // The single deletion waits while the store is throttling.
                Error::Throttled(_) => None,
                Error::NotFound(_) => Some((path.to_owned(), Ok(()))),
                error => Some((path.to_owned(), Err(error))),
            }
        });
        Ok(gone.chain(refused).collect())
    }
}
