//! Translates errors of the crate `object_store`.
//!
//! Its variant `Generic` contains all errors without a variant of their own. Errors of the operating system are
//! recognized by their type; for answers of servers only the text is public.

use std::error::Error as StdError;
use std::io;

use object_store::Error as Foreign;
use rustix::io::Errno;

use crate::{
    error::{CLOCK_ADVICE, Denial, Error, HARD_LINK_ADVICE, chain, is_about_clock, owner_advice},
    stores::{ca_bundle, proxy::ProxyError},
};

const NO_HARD_LINKS: &str = "the file system does not support hard links";

/// Like [`translate`], for reading the object `key`, which the store may list but not return. Azure's status for an
/// archived blob is 409, which `object_store` reports as "already exists".
pub(super) fn translate_read(store: &str, key: &str, error: Foreign) -> Error {
    let detail = without_xml(&chain(&error));
    let says = |hits: &[&str]| hits.iter().any(|hit| detail.contains(hit));
    let answer = cause(&detail);
    if says(&["BlobArchived", "BlobBeingRehydrated"]) {
        Error::archived(key, answer)
    } else if says(&["KeyVaultEncryptionKeyNotFound", "Cloud KMS key is disabled"]) {
        Error::kms_key_unusable(key, answer)
    } else {
        translate(store, &format!("reading {key}"), error)
    }
}

/// `store` is the store's name, `what` the call and its object.
#[expect(clippy::needless_pass_by_value, reason = "as map_err gives it")]
pub(in crate::stores) fn translate(store: &str, what: &str, error: Foreign) -> Error {
    let detail = without_xml(&chain(&error));
    tracing::debug!(target: "archive::objects", "{what}: {detail}");
    if let Some(error) = ca_bundle::refused(store, &detail) {
        return error;
    }
    if let Some(error) = ProxyError::among_causes(&error) {
        return error.to_error(format!("{store}: {}", cause(&detail)));
    }
    match &error {
        _ if io_error(&error).is_some_and(|io| io.kind() != io::ErrorKind::NotFound) => {
            from_io(store, what, &error)
        }
        Foreign::NotFound { .. } if is_about_bucket(&detail) => Error::NoBucket(store.to_owned()),
        Foreign::NotFound { path, .. } => Error::NotFound(path.clone()),
        // Azure may answer with a failed precondition. The only condition in our requests is "if absent".
        Foreign::AlreadyExists { path, .. } | Foreign::Precondition { path, .. } => {
            Error::AlreadyExists(path.clone())
        }
        _ if is_about_key(&detail) => refused(store, &detail),
        Foreign::PermissionDenied { .. } => {
            Error::denied(what, format!("{store}: {}", cause(&detail)))
        }
        Foreign::Unauthenticated { .. } => refused(store, &detail),
        Foreign::NotSupported { .. } | Foreign::NotImplemented { .. } => Error::Unsupported(detail),
        _ => from_text(store, what, &detail),
    }
}

/// The answer of the server or the system. It leaves out the words of `object_store`, which may name the wrong cause,
/// and the URL, the duration and the ID of the request, which differ with each attempt.
fn cause(detail: &str) -> &str {
    let request =
        detail.split_once("Error performing ").and_then(|(_, rest)| rest.split_once(" - "));
    let answer = detail.split_once("status code: ").or(request).map_or(detail, |(_, it)| it);
    let answer = answer.trim_start_matches("Generic LocalFileSystem error: ");
    answer.split_once(" RequestId:").map_or(answer, |(it, _)| it)
}

fn refused(store: &str, detail: &str) -> Error {
    Error::Credentials { store: store.to_owned(), answer: cause(detail).to_owned() }
}

/// The operating system's error among the causes.
fn io_error<'a>(error: &'a (dyn StdError + 'static)) -> Option<&'a io::Error> {
    let mut cause = Some(error);
    while let Some(inner) = cause {
        if let Some(io) = inner.downcast_ref::<io::Error>() {
            return Some(io);
        }
        cause = inner.source();
    }
    None
}

fn from_io(store: &str, what: &str, error: &Foreign) -> Error {
    let detail = cause(&chain(error)).to_owned();
    let kind = io_error(error).map_or(io::ErrorKind::Other, io::Error::kind);
    let errno = io_error(error).and_then(Errno::from_io_error);
    if let Some(errno) = errno.filter(|errno| lacks_hard_links(*errno, &detail)) {
        let (what, detail) = (what.to_owned(), format!("{NO_HARD_LINKS}: {errno}"));
        return match kind {
            io::ErrorKind::PermissionDenied => {
                Error::Denied { what, detail, cause: Denial::NoHardLinks }
            }
            _ => Error::Other { what, detail: format!("{detail}; {HARD_LINK_ADVICE}") },
        };
    }
    let denied = |detail, cause| Error::Denied { what: what.to_owned(), detail, cause };
    match kind {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Error::Full(detail),
        io::ErrorKind::AlreadyExists => Error::AlreadyExists(what.to_owned()),
        // Another user has written the folder, on a volume that does not support `fsGroup`.
        io::ErrorKind::PermissionDenied if errno != Some(Errno::PERM) => {
            denied(format!("{detail}; {}", owner_advice()), Denial::FileAccess)
        }
        io::ErrorKind::PermissionDenied => denied(detail, Denial::FileAccess),
        io::ErrorKind::ReadOnlyFilesystem => denied(detail, Denial::ReadOnly),
        io::ErrorKind::TimedOut => Error::Timeout(what.to_owned()),
        io::ErrorKind::ConnectionRefused
        | io::ErrorKind::ConnectionReset
        | io::ErrorKind::ConnectionAborted
        | io::ErrorKind::BrokenPipe
        | io::ErrorKind::UnexpectedEof
        | io::ErrorKind::HostUnreachable
        | io::ErrorKind::NetworkUnreachable
        | io::ErrorKind::StaleNetworkFileHandle => Error::Unavailable(format!("{store}: {detail}")),
        _ => Error::Other { what: what.to_owned(), detail },
    }
}

/// `object_store` reports a failed link as a rename or a copy. A real rename is no substitute: on a share, it may replace
/// a file that another machine has just written.
fn lacks_hard_links(errno: Errno, detail: &str) -> bool {
    [Errno::PERM, Errno::OPNOTSUPP, Errno::NOSYS].contains(&errno)
        && ["Unable to rename file", "Unable to copy file"].iter().any(|hit| detail.contains(hit))
}

/// GCS: `The specified bucket does not exist.`; Azure: `ContainerNotFound`.
fn is_about_bucket(text: &str) -> bool {
    ["bucket does not exist", "NoSuchBucket", "ContainerNotFound"]
        .iter()
        .any(|hit| text.contains(hit))
}

/// Azure refuses a wrong key with 403, like a missing permission, and Google's token service with 400.
fn is_about_key(text: &str) -> bool {
    ["AuthenticationFailed", "failed to authenticate", "invalid_grant"]
        .iter()
        .any(|hit| text.contains(hit))
}

/// Whether a retention policy or a hold has refused a deletion. GCS answers 403 with a code. An answer in a batch of
/// Azure has only 409 and `… the blob is immutable due to a policy`.
pub(super) fn is_about_lock(error: &Foreign) -> bool {
    let text = chain(error);
    ["RetentionPolicyNotMet", "ObjectUnderActiveHold", "retention policy", "immutable due to"]
        .iter()
        .any(|hit| text.contains(hit))
}

/// Replaces the XML body of an answer with its code and message.
fn without_xml(text: &str) -> String {
    let element = |name: &str| {
        let (_, rest) = text.split_once(&format!("<{name}>"))?;
        Some(rest.split_once('<').map_or(rest, |(content, _)| content).trim())
    };
    let before = text.split_once("<?xml").or_else(|| text.split_once("<Error>"));
    match (before, element("Code"), element("Message")) {
        (Some((before, _)), Some(code), Some(message)) => {
            // Azure's other details quote the signature.
            let clock = element("AuthenticationErrorDetail").filter(|it| is_about_clock(it));
            let message = clock.unwrap_or(message);
            format!("{}{code}: {message}", before.trim_end_matches('\u{feff}'))
        }
        _ => text.to_owned(),
    }
}

/// Answers of servers, and errors of the connection.
fn from_text(store: &str, what: &str, text: &str) -> Error {
    let says = |hits: &[&str]| hits.iter().any(|hit| text.contains(hit));
    let detail = format!("{store}: {}", cause(text));
    if is_about_bucket(text) {
        Error::NoBucket(store.to_owned())
    } else if says(&["401 Unauthorized"]) {
        refused(store, text)
    } else if says(&["403 Forbidden", "(code: 403)"]) {
        Error::denied(what, detail)
    } else if says(&["429 Too Many Requests", "503 Service", "SlowDown", "ServerBusy"]) {
        Error::Throttled(detail)
    } else if says(&["error sending request", "500 Internal", "502 Bad", "504 Gateway"]) {
        Error::Unavailable(detail)
    } else if says(&["operation timed out", "request or response body error"]) {
        Error::Timeout(what.to_owned())
    } else if is_about_clock(&detail) {
        Error::Other { what: what.to_owned(), detail: format!("{detail}; {CLOCK_ADVICE}") }
    } else {
        Error::Other { what: what.to_owned(), detail }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As `object_store` 0.14 words what a server answered after its last retry.
    fn answered(status: &str, body: &str) -> Foreign {
        let text = format!(
            "Error performing GET http://127.0.0.1/b/x in 1.2s, after 2 retries, max_retries: 2, \
             retry_timeout: 45s  - Server returned non-2xx status code: {status}: {body}"
        );
        Foreign::Generic { store: "GCS", source: text.into() }
    }

    fn reason(error: Foreign) -> &'static str {
        translate_read("the bucket b", "x", error).reason()
    }

    #[test]
    fn errors_of_the_operating_system_keep_their_meaning() {
        for (number, expected) in [
            (28, "Full"),         // ENOSPC
            (122, "Full"),        // EDQUOT
            (1, "Denied"),        // EPERM
            (13, "Denied"),       // EACCES
            (30, "Denied"),       // EROFS
            (5, "Other"),         // EIO
            (116, "Unavailable"), // ESTALE
            (111, "Unavailable"), // ECONNREFUSED
        ] {
            let source = Box::new(io::Error::from_raw_os_error(number));
            let error = Foreign::Generic { store: "LocalFileSystem", source };
            let error = translate("the folder b", "reading x", error);
            assert_eq!(error.reason(), expected, "error number {number}");
            let (text, is_root) = (error.to_string(), rustix::process::geteuid().is_root());
            assert_eq!(text.contains("chown"), number == 13 && !is_root, "{text}");
            assert_eq!(text.contains("the disk is read-only"), number == 30, "{text}");
            assert!(!text.contains("credentials") && !text.contains("hard links"), "{text}");
        }
    }

    #[test]
    fn answers_of_servers_keep_their_meaning() {
        assert_eq!(reason(answered("502 Bad Gateway", "")), "Unavailable");
        assert_eq!(reason(answered("503 Service Unavailable", "")), "Throttled");
        assert_eq!(reason(answered("500 Internal Server Error", "")), "Unavailable");
        assert_eq!(reason(answered("429 Too Many Requests", "")), "Throttled");
        let body = "<Error><Code>NoSuchBucket</Code><Message>The specified bucket does not exist.";
        assert_eq!(reason(answered("404 Not Found", body)), "NoBucket");
        assert_eq!(reason(answered("401 Unauthorized", "")), "Credentials");
        assert_eq!(reason(answered("403 Forbidden", "")), "Denied");
        assert_eq!(reason(answered("418 I'm a teapot", "")), "Other");
    }

    #[test]
    fn a_wrong_key_of_azure_is_reported_without_xml() {
        let body = "\u{feff}<?xml version=\"1.0\"?><Error><Code>AuthenticationFailed</Code><Message>Server failed to \
                    authenticate the request.</Message></Error>";
        let error = translate("the container b", "listing x", answered("403 Forbidden", body));
        assert_eq!(error.reason(), "Credentials");
        let words =
            "403 Forbidden: AuthenticationFailed: Server failed to authenticate the request.)";
        assert!(error.to_string().contains(words), "{error}");
    }

    #[test]
    fn a_revoked_key_is_reported_without_the_request() {
        for (store, status, body) in [
            ("gs://b", "400 Bad Request", "invalid_grant"),
            ("az://a/b", "403 Forbidden", "AuthenticationFailed\nRequestId:7\nTime:now"),
        ] {
            let text = translate(store, "listing x", answered(status, body)).to_string();
            let code = body.lines().next().unwrap();
            let start = format!("{store} does not accept the credentials ({status}: {code}); ");
            assert!(text.starts_with(&start), "{text}");
        }
    }

    #[test]
    fn an_archived_blob_is_not_blamed_on_a_second_writer() {
        let body = "<Error><Code>BlobArchived</Code><Message>This operation is not permitted on an archived \
                    blob.</Message></Error>";
        let source = Box::new(answered("409 Conflict", body));
        let error = Foreign::AlreadyExists { path: "x".into(), source };
        let error = translate_read("the container b", "x", error);
        assert!(error.is_inaccessible() && error.is_unread(), "{error}");
        let words =
            "retrieving x failed: it is in an archive tier (409 Conflict: BlobArchived: This";
        assert!(error.to_string().starts_with(words), "{error}");

        let body =
            "<Error><Code>KeyVaultEncryptionKeyNotFound</Code><Message>No key.</Message></Error>";
        assert_eq!(reason(answered("403 Forbidden", body)), "Inaccessible");
    }

    #[test]
    fn a_missing_object_is_distinguished_from_a_missing_container() {
        let missing = |text: &str| Foreign::NotFound { path: "x".into(), source: text.into() };
        assert_eq!(reason(missing("<Error><Code>BlobNotFound</Code></Error>")), "NotFound");
        assert_eq!(reason(missing("<Error><Code>ContainerNotFound</Code></Error>")), "NoBucket");
    }

    #[test]
    fn a_file_system_without_hard_links_is_named_as_the_cause() {
        #[derive(Debug, thiserror::Error)]
        #[error("{0}: {1}")]
        struct Local(&'static str, #[source] io::Error);

        for call in ["Unable to rename file", "Unable to copy file from a to b"] {
            for (errno, expected) in
                [(Errno::PERM, "Denied"), (Errno::OPNOTSUPP, "Other"), (Errno::NOSYS, "Other")]
            {
                let source = Box::new(Local(call, errno.into()));
                let error = Foreign::Generic { store: "LocalFileSystem", source };
                let error = translate("the folder b", "writing x", error);
                assert_eq!(error.reason(), expected);
                let text = error.to_string();
                assert!(text.contains(NO_HARD_LINKS) && text.ends_with(HARD_LINK_ADVICE), "{text}");
            }
        }
    }

    #[test]
    fn a_wrong_clock_is_named_as_the_cause() {
        let azure = "<Error><Code>AuthenticationFailed</Code><Message>No.</Message><AuthenticationErrorDetail>Request \
                     date header too old</AuthenticationErrorDetail></Error>";
        for (status, body, expected) in [
            ("403 Forbidden", azure, "Credentials"),
            ("403 Forbidden", "<Error><Code>RequestTimeTooSkewed</Code></Error>", "Denied"),
            ("400 Bad Request", "Invalid JWT: Check your iat and exp values", "Other"),
        ] {
            let error = translate("the bucket b", "listing x", answered(status, body));
            assert_eq!(error.reason(), expected);
            assert!(error.to_string().ends_with(CLOCK_ADVICE), "{error}");
        }
    }
}
