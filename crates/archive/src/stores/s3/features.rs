//! The features that only some stores have: SHA-256 checksums and conditional writes.
//!
//! A store without them may refuse the whole call with 400, 501 or "signature does not match", and perhaps only for the
//! parts of a large object (`upload.rs`). So a call that fails in such a way is repeated without these headers. If that
//! succeeds, the store does not get them any more.

use std::sync::OnceLock;

use super::call::Failed;
use crate::error::{Error, Result};

/// Whether the store has a feature. Unknown until a call reveals it or the configuration sets it.
#[derive(Debug, Default)]
pub(super) struct Feature(OnceLock<bool>);

impl Feature {
    fn new(configured: Option<bool>) -> Self {
        Self(configured.map_or_default(OnceLock::from))
    }

    /// `None` while it is unknown.
    pub(super) fn is_supported(&self) -> Option<bool> {
        self.0.get().copied()
    }

    /// Sets the value if it is unknown, and returns the stored value.
    pub(super) fn record(&self, is_supported: bool) -> bool {
        *self.0.get_or_init(|| is_supported)
    }

    /// Records that the feature is missing. True for the first call only.
    pub(super) fn is_newly_missing(&self) -> bool {
        self.0.set(false).is_ok()
    }
}

#[derive(Debug, Default)]
pub(super) struct Features {
    /// `x-amz-checksum-sha256`. Without it a body has its MD5, which every store supports.
    pub(super) checksums: Feature,
    /// `If-None-Match` for `PutObject`. A store that ignores the header does not have this feature.
    pub(super) conditions: Feature,
    /// `If-None-Match` for `CompleteMultipartUpload`.
    pub(super) conditions_of_uploads: Feature,
    /// The permission `s3:DeleteObjectVersion`.
    pub(super) deletion_of_versions: Feature,
}

impl Features {
    pub(super) fn new(checksums: Option<bool>, conditions: Option<bool>) -> Self {
        Self {
            checksums: Feature::new(checksums),
            conditions: Feature::new(conditions),
            conditions_of_uploads: Feature::new(conditions),
            deletion_of_versions: Feature::default(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OptionalHeaders {
    pub(super) checksum: bool,
    pub(super) condition: bool,
    /// Whether the call only tries out whether fewer headers help. Then it is not retried.
    pub(super) is_trial: bool,
}

/// Makes a call with all headers that the store may support, and repeats it with fewer headers if it fails.
pub(super) async fn with_fallbacks<T, F: Future<Output = Result<T, Failed>>>(
    checksums: Option<&Feature>,
    conditions: Option<&Feature>,
    call: impl Fn(OptionalHeaders) -> F,
) -> Result<T> {
    let has = |one: Option<&Feature>| one.is_some_and(|one| one.is_supported() != Some(false));
    let all =
        OptionalHeaders { checksum: has(checksums), condition: has(conditions), is_trial: false };
    let refused = match call(all).await {
        Err(failed) if failed.may_lack_feature => failed.error,
        done => return done.map_err(|failed| failed.error),
    };
    // Checked only now, because a concurrent call may have detected the feature meanwhile.
    let is_sure = |one: Option<&Feature>| one.is_some_and(|one| one.is_supported() == Some(true));
    let may_lack_checksum = all.checksum && !is_sure(checksums);
    let may_lack_condition = all.condition && !is_sure(conditions);
    for (no_checksum, no_condition) in [(true, false), (false, true), (true, true)] {
        if (no_checksum && !may_lack_checksum) || (no_condition && !may_lack_condition) {
            continue;
        }
        let checksum = all.checksum && !no_checksum;
        let condition = all.condition && !no_condition;
        let done = match call(OptionalHeaders { checksum, condition, is_trial: true }).await {
            Err(failed) if failed.may_lack_feature => continue,
            done => done.map_err(|failed| failed.error),
        };
        if matches!(done, Ok(_) | Err(Error::AlreadyExists(_))) {
            checksums.filter(|_| no_checksum).map(|one| one.record(false));
            conditions.filter(|_| no_condition).map(|one| one.record(false));
        }
        return done;
    }
    Err(refused)
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    /// A store that refuses some headers. Gives the result and the headers of each call.
    async fn store(
        features: &Features,
        refuses: impl Fn(OptionalHeaders) -> bool,
    ) -> (Result<()>, Vec<(bool, bool)>) {
        let asked = RefCell::new(Vec::new());
        let call = |headers: OptionalHeaders| {
            asked.borrow_mut().push((headers.checksum, headers.condition));
            let error = Error::Unsupported("NotImplemented".into());
            std::future::ready(if refuses(headers) {
                Err(Failed { error, may_lack_feature: true })
            } else {
                Ok(())
            })
        };
        let done =
            with_fallbacks(Some(&features.checksums), Some(&features.conditions), call).await;
        (done, asked.into_inner())
    }

    #[tokio::test]
    async fn what_a_store_refuses_is_found_once_and_remembered() {
        type Refuses = fn(OptionalHeaders) -> bool;
        let cases: [(Refuses, usize, (bool, bool)); 4] = [
            (|_| false, 1, (true, true)),
            (|it| it.checksum, 2, (false, true)),
            (|it| it.condition, 3, (true, false)),
            (|it| it.checksum || it.condition, 4, (false, false)),
        ];
        for (refuses, calls, last) in cases {
            let features = Features::default();
            let (done, asked) = store(&features, refuses).await;
            assert_eq!((done, asked.len(), asked.last()), (Ok(()), calls, Some(&last)));
            assert_eq!(store(&features, refuses).await, (Ok(()), vec![last]), "it is known now");
        }
    }

    #[tokio::test]
    async fn a_refusal_that_stays_is_reported_and_nothing_is_learnt() {
        let features = Features::default();
        let (done, asked) = store(&features, |_| true).await;
        assert_eq!((done.unwrap_err().reason(), asked.len()), ("Unsupported", 4));
        assert_eq!(store(&features, |_| false).await.1, [(true, true)]);
    }

    #[tokio::test]
    async fn a_configured_feature_is_not_tried_out() {
        let features = Features::new(Some(true), Some(false));
        let (done, asked) = store(&features, |it| it.checksum).await;
        assert!(done.is_err());
        assert_eq!(asked, [(true, false)]);
    }
}
