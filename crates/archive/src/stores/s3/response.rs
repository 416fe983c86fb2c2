//! Translates an error response of the store.

use aws_sdk_s3::config::http::HttpResponse;

use super::{
    call::Call,
    endpoint::{Endpoint, region_in},
};
use crate::error::Error;

/// A longer text is a web page, not an error message.
const MAX_MESSAGE: usize = 200;

/// The code and the message are empty in answers to HEAD.
#[derive(Default)]
pub(super) struct Response<'a> {
    pub(super) status: u16,
    pub(super) code: &'a str,
    pub(super) message: &'a str,
    pub(super) region: Option<&'a str>,
    /// The target of a redirect.
    pub(super) location: Option<&'a str>,
    /// Whether the body is HTML, as from a web console.
    pub(super) is_page: bool,
}

impl<'a> Response<'a> {
    pub(super) fn of(answer: &'a HttpResponse, code: &'a str, message: &'a str) -> Self {
        let header = |name| answer.headers().get(name);
        let is_page = is_page(header("content-type"));
        // A proxy may send plain text instead of S3's XML.
        let body = answer.body().bytes().and_then(|bytes| std::str::from_utf8(bytes).ok());
        let sentence = body.filter(|text| text.len() <= MAX_MESSAGE && !text.starts_with('<'));
        let message = match (code.is_empty() && message.is_empty(), sentence) {
            (true, Some(sentence)) => sentence.trim(),
            _ => message,
        };
        let (region, location) = (region_in(answer), header("location"));
        Self { status: answer.status().as_u16(), code, message, region, location, is_page }
    }

    /// Whether the cause may be a feature that the store lacks: the response names no other cause, and the store is not
    /// busy.
    pub(super) fn may_lack_feature(&self) -> bool {
        match self.code {
            "BadDigest"
            | "XAmzContentSHA256Mismatch"
            | "XAmzContentChecksumMismatch"
            | "InvalidAccessKeyId"
            | "InvalidObjectState"
            | "ExpiredToken"
            | "RequestTimeout"
            | "RequestTimeTooSkewed" => false,
            code if is_about_kms_key(code) => false,
            _ => match self.status {
                404 | 408 | 409 | 412 | 413 | 416 | 429 => false,
                400..=501 => true,
                _ => false,
            },
        }
    }

    /// The message if another server answers than the intended store.
    fn wrong_address(&self, store: &str, endpoint: &Endpoint, call: Call) -> Option<String> {
        let Endpoint { url: address, region: ours, names_the_bucket, .. } = endpoint;
        let Self { status, code, .. } = *self;
        let redirects = (300..400).contains(&status);
        let is_about_region = redirects
            || matches!(
                code,
                "AuthorizationHeaderMalformed" | "IllegalLocationConstraintException"
            )
            || (status == 400 && code.is_empty());
        match self.region.filter(|region| is_about_region && region != ours) {
            Some(region) => Some(format!(
                "{store} is in the region {region}, not in {ours}; add region={region} to the store's URL, or set \
                 AWS_REGION"
            )),
            None if redirects => Some(match self.location {
                Some(location) => format!(
                    "{address} redirects to {location}; if the store is there, use that address as the endpoint"
                ),
                None => format!(
                    "{address} says that {store} is elsewhere, but not where ({}); check the endpoint and the region",
                    self.words()
                ),
            }),
            None if self.is_page && status < 300 => Some(web_page_message(address)),
            None if code == "NoSuchBucket" && !names_the_bucket => None,
            None if status == 404 && *names_the_bucket && !call.may_miss => Some(format!(
                "the endpoint {address} contains the name of {store}, which is added automatically; remove it from \
                 the endpoint"
            )),
            None if status == 404 && !call.may_miss && (call.is_list || code.is_empty()) => {
                Some(format!(
                    "{address} does not know {store} ({}); check that this is the address of the S3 API, not of a \
                     console or a proxy",
                    self.words()
                ))
            }
            None => None,
        }
    }

    pub(super) fn to_error(
        &self,
        store: &str,
        endpoint: &Endpoint,
        call: Call,
        key: &str,
    ) -> Error {
        if let Some(sentence) = self.wrong_address(store, endpoint, call) {
            return Error::WrongAddress(sentence);
        }
        let what = call.on(key);
        let answer = format!("{}, from {}", self.words().trim_end_matches('.'), endpoint.bucket);
        let refused =
            || Error::Credentials { store: endpoint.bucket.clone(), answer: self.words() };
        match self.code {
            "NoSuchKey" | "NoSuchUpload" | "NoSuchVersion" => Error::NotFound(key.to_owned()),
            "NoSuchBucket" => Error::NoBucket(format!("at {}, {store}", endpoint.url)),
            "InvalidAccessKeyId"
            | "SignatureDoesNotMatch"
            | "ExpiredToken"
            | "ExpiredTokenException"
            | "InvalidToken"
            | "TokenRefreshRequired"
            | "AuthorizationHeaderMalformed"
            | "InvalidSecurity"
            | "RequestTimeTooSkewed" => refused(),
            "InvalidObjectState" if call.is_read() => Error::archived(key, &self.words()),
            code if call.is_read() && is_about_kms_key(code) => {
                Error::kms_key_unusable(key, &self.words())
            }
            "ObjectLocked" => Error::Locked(key.to_owned()),
            // AWS sends 403 `AccessDenied`, and MinIO 400 `InvalidRequest`.
            _ if call.is_deletion && is_about_lock(self.message) => Error::Locked(key.to_owned()),
            "SlowDown"
            | "Throttling"
            | "ThrottlingException"
            | "RequestLimitExceeded"
            | "TooManyRequests"
            | "ServerBusy" => Error::Throttled(answer),
            "RequestTimeout" => Error::Timeout(what),
            "QuotaExceeded"
            | "QuotaExceededException"
            | "InsufficientStorage"
            | "XMinioStorageFull" => Error::Full(answer),
            "PreconditionFailed" => Error::AlreadyExists(key.to_owned()),
            // Another conditional put of this key is running, perhaps the first try of this call. "On a 409
            // failure you should retry the upload" (AWS, `PutObject`).
            "ConditionalRequestConflict" => Error::Unavailable(self.words()),
            "NotImplemented" => Error::Unsupported(self.words()),
            // Google's S3 endpoint lists versions in a format of its own.
            "" if self.status == 200
                && call.lists_versions()
                && self.message.contains("ListBucketResult") =>
            {
                Error::Unsupported("listing versions in the format of S3".to_owned())
            }
            _ if self.status == 401 => refused(),
            _ => self.by_status(what, answer, call, key),
        }
    }

    fn by_status(&self, what: String, detail: String, call: Call, key: &str) -> Error {
        match self.status {
            // Amazon's message already names the permission.
            403 if self.message.contains("s3:") || self.message.contains("kms:") => {
                Error::denied(what, detail)
            }
            403 => Error::denied(what, format!("{detail}; this requires {}", call.rights)),
            404 => Error::NotFound(key.to_owned()),
            412 => Error::AlreadyExists(key.to_owned()),
            416 => Error::BadInput(format!("{what}: the range is outside the object")),
            408 => Error::Timeout(what),
            413 => {
                let hint = "allow requests of 8 MiB in the proxy in front of the store";
                Error::Other { what, detail: format!("{detail}; {hint}") }
            }
            500..=599 if says_full(self.message) => Error::Full(detail),
            // Also without a message: "a temporary overload or scheduled maintenance" (RFC 9110).
            429 | 503 => Error::Throttled(detail),
            501 => Error::Unsupported(detail),
            507 => Error::Full(detail),
            // 409: see `ConditionalRequestConflict`.
            409 | 500..=599 => Error::Unavailable(detail),
            _ => Error::Other { what, detail },
        }
    }

    fn words(&self) -> String {
        let Self { status, code, message, .. } = self;
        match (code.is_empty(), message.is_empty()) {
            (true, true) => format!("status {status}"),
            (true, false) => format!("status {status}: {message}"),
            (false, true) => (*code).to_owned(),
            (false, false) => format!("{code}: {message}"),
        }
    }
}

pub(super) fn is_page(content_type: Option<&str>) -> bool {
    content_type.is_some_and(|kind| kind.starts_with("text/html"))
}

/// The message for an address that answers with HTML.
pub(super) fn web_page_message(address: &str) -> String {
    format!(
        "{address} responds with a web page, so it may be the store's console; use the address of its S3 API as the \
         endpoint"
    )
}

/// AWS: `Access Denied because object protected by object lock.`; `MinIO`: `Object is WORM protected`. Each phrase has a
/// space, so that it matches no bucket, key or permission that a message names.
fn is_about_lock(message: &str) -> bool {
    let message = message.to_lowercase();
    ["object lock", "worm protected", " retention", "legal hold"]
        .iter()
        .any(|hit| message.contains(hit))
}

/// The key is disabled, scheduled for deletion, or deleted. S3 passes on the name of KMS's exception.
fn is_about_kms_key(code: &str) -> bool {
    matches!(
        code,
        "KMS.DisabledException" | "KMS.KMSInvalidStateException" | "KMS.NotFoundException"
    )
}

fn says_full(message: &str) -> bool {
    let message = message.to_lowercase();
    ["no space left", "disk full", "no free volumes", "no writable volumes"]
        .iter()
        .any(|hit| message.contains(hit))
}

#[cfg(test)]
mod tests;
