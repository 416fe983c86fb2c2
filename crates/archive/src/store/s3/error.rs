//! Translates errors of the SDK and of the store.

use std::error::Error as StdError;

use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};

use super::{endpoint::Endpoint, response::Response};
use crate::{
    error::{Error, chain},
    store::ca_bundle,
};

/// A kind of call, for error messages.
#[derive(Clone, Copy, Debug)]
pub(super) struct Call {
    /// Such as `reading`; the name of the object follows.
    doing: &'static str,
    /// The permissions that the call needs.
    pub(super) rights: &'static str,
    /// Whether the answer 404 can mean that the object is missing.
    pub(super) may_miss: bool,
    pub(super) is_list: bool,
}

impl Call {
    pub(super) const HEAD: Self = Self::new("looking at", "s3:GetObject and s3:ListBucket");
    pub(super) const READ: Self = Self::new("reading", "s3:GetObject and s3:ListBucket");
    pub(super) const DELETE: Self = Self::new("deleting", "s3:DeleteObject");
    pub(super) const DELETE_VERSION: Self = Self::new("deleting", "s3:DeleteObjectVersion");
    pub(super) const ABORT: Self = Self::new("aborting the upload of", "s3:AbortMultipartUpload");
    pub(super) const LIST: Self = Self::list("listing", "s3:ListBucket");
    pub(super) const LIST_UPLOADS: Self =
        Self::list("listing the uploads below", "s3:ListBucketMultipartUploads");
    pub(super) const WRITE: Self = Self::write("writing", "s3:PutObject");
    pub(super) const UPLOAD: Self = Self::write("uploading", "s3:PutObject");
    pub(super) const FINISH: Self = Self::new("finishing the upload of", "s3:PutObject");

    const fn new(doing: &'static str, rights: &'static str) -> Self {
        Self { doing, rights, may_miss: true, is_list: false }
    }

    const fn write(doing: &'static str, rights: &'static str) -> Self {
        Self { doing, rights, may_miss: false, is_list: false }
    }

    const fn list(doing: &'static str, rights: &'static str) -> Self {
        Self { doing, rights, may_miss: false, is_list: true }
    }

    fn is_write(self) -> bool {
        !self.may_miss && !self.is_list
    }

    /// The same call with an object lock.
    pub(super) fn locking(self, locks: bool) -> Self {
        if locks { Self { rights: "s3:PutObject and s3:PutObjectRetention", ..self } } else { self }
    }

    pub(super) fn on(self, key: &str) -> String {
        format!("{} {key}", self.doing)
    }
}

/// A failed call, and whether the cause may be a feature that the store lacks.
#[derive(Debug)]
pub(super) struct Failed {
    pub(super) error: Error,
    pub(super) may_lack_feature: bool,
}

impl From<Error> for Failed {
    fn from(error: Error) -> Self {
        Self { error, may_lack_feature: false }
    }
}

/// `store` is the name of the store, `key` the object.
pub(super) fn translate<E>(
    store: &str,
    endpoint: &Endpoint,
    call: Call,
    key: &str,
    error: &SdkError<E>,
) -> Failed
where
    E: ProvideErrorMetadata + StdError + Send + Sync + 'static,
{
    let what = call.on(key);
    let translated = |said: &Response<'_>| Failed {
        error: said.to_error(store, endpoint, call, key),
        may_lack_feature: said.may_lack_feature(),
    };
    match error {
        SdkError::TimeoutError(_) => Error::Timeout(what).into(),
        SdkError::ServiceError(answer) => {
            let (code, message) = (answer.err().code(), answer.err().message());
            translated(&Response::of(
                answer.raw(),
                code.unwrap_or_default(),
                message.unwrap_or_default(),
            ))
        }
        SdkError::ResponseError(answer) => match translated(&Response::of(answer.raw(), "", "")) {
            Failed { error: Error::Other { .. }, .. } => Error::Unavailable(chain(error)).into(),
            failed => failed,
        },
        SdkError::DispatchFailure(failure) if failure.is_timeout() => {
            Error::Unavailable(format!("{what}: {} took no connection in time", endpoint.url))
                .into()
        }
        _ => {
            let detail = chain(error);
            // Some servers and proxies close the connection on a request that they do not support.
            let may_lack_feature = call.is_write() && detail.contains("connection closed before");
            Failed { error: no_answer(endpoint, &detail), may_lack_feature }
        }
    }
}

/// The error of one object in the answer to `DeleteObjects`.
pub(super) fn refused(
    store: &str,
    endpoint: &Endpoint,
    key: &str,
    code: &str,
    message: &str,
) -> Error {
    let status = match code {
        "AccessDenied" => 403,
        "InternalError" => 500,
        "ServiceUnavailable" => 503,
        _ => 400,
    };
    Response { status, code, message, ..Response::default() }.to_error(
        store,
        endpoint,
        Call::DELETE,
        key,
    )
}

/// The connection broke while the body was read.
pub(super) fn broken(what: &str, error: &(dyn StdError + 'static)) -> Error {
    Error::Unavailable(format!("{what}: {}", chain(error)))
}

/// No answer: the request was not sent, or the connection broke.
fn no_answer(endpoint: &Endpoint, detail: &str) -> Error {
    let address = &endpoint.url;
    let lower = detail.to_lowercase();
    if let Some(error) = ca_bundle::refused(address, detail) {
        return error;
    }
    if lower.contains("credential") || lower.contains("identity") || lower.contains("token file") {
        return Error::NoCredentials(detail.to_owned());
    }
    if detail.contains("InvalidContentType") {
        let plain = address.replacen("https://", "http://", 1);
        return Error::WrongAddress(format!(
            "{address} speaks no TLS; write {plain} as the endpoint, or another port"
        ));
    }
    Error::Unavailable(format!("{address}: {detail}"))
}

#[cfg(test)]
mod tests;
