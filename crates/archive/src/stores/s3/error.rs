//! Translates errors of the SDK and of the store.

use std::error::Error as StdError;

use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};

use super::{
    call::{Call, Failed},
    endpoint::Endpoint,
    response::Response,
};
use crate::{
    error::{Error, chain},
    stores::{ca_bundle, proxy::ProxyError},
};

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
            // The SDK reports a success that it cannot parse as an error of the service, without a message.
            let is_unparsable = answer.raw().status().is_success() && answer.err().code().is_none();
            let reason = is_unparsable.then(|| chain(answer.err()));
            let (code, message) =
                (answer.err().code(), answer.err().message().or(reason.as_deref()));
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
            Error::Unavailable(format!("{what}: the connection to {} timed out", endpoint.bucket))
                .into()
        }
        _ => {
            let detail = chain(error);
            // Some servers and proxies close the connection on a request that they do not support.
            let may_lack_feature = call.is_write() && detail.contains("connection closed before");
            Failed {
                error: no_answer(endpoint, &detail, ProxyError::among_causes(error)),
                may_lack_feature,
            }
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
fn no_answer(endpoint: &Endpoint, detail: &str, proxy: Option<&ProxyError>) -> Error {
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
            "{address} does not support TLS; use {plain} as the endpoint, or another port"
        ));
    }
    let detail = format!("{}: {detail}", endpoint.bucket);
    match proxy {
        Some(proxy) => proxy.to_error(detail),
        None => Error::Unavailable(detail),
    }
}

#[cfg(test)]
mod tests;
