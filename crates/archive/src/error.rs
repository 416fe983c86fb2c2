//! The errors of calls to a store and of reading stored objects.
//!
//! Each kind of store translates its errors in one function (`stores/objects/error.rs`, `stores/s3/error.rs`). The
//! texts here tell users what to do.

/// The result of a call to a store.
pub type Result<T, E = Error> = std::result::Result<T, E>;

pub(crate) const NOT_AUTHENTIC: &str =
    "it is not authentic: it was changed, moved, or written without the key";
pub(crate) const HARD_LINK_ADVICE: &str =
    "they keep writers from replacing each other's backups, so use a local disk, NFS or a bucket";
pub(crate) const CLOCK_ADVICE: &str = "the clocks of this machine and the store differ too much, so synchronize them, for example with NTP";

/// Why a call to a store has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// No such object.
    #[error("{0} is not in the store")]
    NotFound(String),
    /// An object exists that must not be replaced.
    #[error(
        "{0} is already in the store and is never replaced; is a second process writing to it?"
    )]
    AlreadyExists(String),
    /// The bucket, container or folder does not exist.
    #[error("{0} does not exist; {advice}", advice = bucket_advice(.0))]
    NoBucket(String),
    /// The credentials are missing, wrong or expired.
    #[error(
        "{store} does not accept the credentials ({answer}); {}",
        clock_advice_or(.answer, "they are wrong, expired or revoked")
    )]
    Credentials {
        /// The bucket, such as `s3://backups`.
        store: String,
        /// The message of the store.
        answer: String,
    },
    /// No credentials are configured, or they cannot be read. No call was made.
    #[error(
        "there are no usable credentials for the store ({0}); {advice}",
        advice = clock_advice_or(.0, "check the access key, the secret key and the region")
    )]
    NoCredentials(String),
    /// The credentials are valid but lack a permission.
    #[error("the store refuses {what} ({detail}); {}", .cause.advice())]
    Denied {
        /// The call and its object.
        what: String,
        /// The message of the store.
        detail: String,
        /// Why it refuses.
        cause: Denial,
    },
    /// Object lock still protects the object.
    #[error(
        "{0} is locked by the store and cannot be deleted yet; the deletion will be retried later"
    )]
    Locked(String),
    /// The store is throttling, and all retries within [`Timeouts`](crate::stores::Timeouts) have failed.
    #[error("the store is throttling requests ({0}); try again later, or reduce its load")]
    Throttled(String),
    /// Another server answers: another region, a web console, a proxy. The text says what to write instead.
    #[error("{0}")]
    WrongAddress(String),
    /// The certificate of the store is not trusted. The text says how to set the CA certificate.
    #[error("{0}")]
    Untrusted(String),
    /// The store cannot be reached, reports an internal error, or the connection broke.
    #[error(
        "the store is failing or cannot be reached ({0}); check that it is running and that its address is correct"
    )]
    Unavailable(String),
    /// A request through a proxy has failed.
    #[error("the store is failing or cannot be reached ({detail}); {}", proxy_advice(*.needs_login))]
    Proxy {
        /// The failure, with the name of the proxy.
        detail: String,
        /// Whether the proxy asks for a user and a password.
        needs_login: bool,
    },
    /// A sidecar or restore server does not answer, which says nothing about the store behind it.
    #[error(
        "the backups are read through {url}, which cannot be reached ({why}); check that the pod or process at that \
         address is running"
    )]
    ServerUnreachable {
        /// The address of the server.
        url: String,
        /// The error of the connection.
        why: String,
    },
    /// No answer or no progress within a timeout.
    #[error("timed out {0}; check the connection to the store")]
    Timeout(String),
    /// The store has no space left.
    #[error("the store is full ({0}); free up space, or keep fewer backups")]
    Full(String),
    /// The stored bytes differ from what was written, or have the wrong form.
    #[error("{what} is damaged: {problem}")]
    Damaged {
        /// The object or backup.
        what: String,
        /// What is wrong with it.
        problem: Damage,
    },
    /// The object needs a key that is not there, see [`Self::key_missing`].
    #[error("{0}")]
    KeyMissing(String),
    /// Keys are in use, but the object is not encrypted.
    #[error("{0}")]
    NotEncrypted(String),
    /// The store lists the object but does not return it, because it is in an archive tier or its KMS key is disabled.
    /// This says nothing about other objects, and a retry does not help.
    #[error("{0}")]
    Inaccessible(String),
    /// The backup is in the folder of another cluster than the one of which it was taken.
    #[error("{0}")]
    OtherName(String),
    /// Written by a later version of this program.
    #[error("{what} has format {format}, which this version does not support; use a newer version")]
    UnknownFormat {
        /// The object or backup.
        what: String,
        /// The format number in the object.
        format: u64,
    },
    /// An argument cannot be used. The text says what to write instead.
    #[error("{0}")]
    BadInput(String),
    /// The store does not support the call.
    #[error("the store does not support {0}")]
    Unsupported(String),
    /// A local file that receives a download cannot be used.
    #[error("{path}: {detail}")]
    Disk {
        /// The file.
        path: String,
        /// The kind of the error.
        kind: std::io::ErrorKind,
        /// The message of the system.
        detail: String,
    },
    /// Any other error, with the message of the store.
    #[error("{what} failed: {detail}")]
    Other {
        /// The call and its object.
        what: String,
        /// The message of the store.
        detail: String,
    },
}

/// What is wrong with a damaged object.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    /// It has failed its authentication.
    #[error("{NOT_AUTHENTIC}")]
    NotAuthentic,
    /// Any other damage.
    #[error("{0}")]
    Other(String),
}

/// Why a store refuses a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denial {
    /// The credentials lack a permission.
    Permission,
    /// The server has refused the time of the request.
    Clock,
    /// The file system does not support hard links.
    NoHardLinks,
    /// The file system is read-only.
    ReadOnly,
    /// This user may not use a file or a folder.
    FileAccess,
    /// This user may not list the folder of a file system that has this key.
    Folder(String),
}

impl Denial {
    fn advice(&self) -> &'static str {
        match self {
            Self::Permission => "grant the permission to these credentials",
            Self::Clock => CLOCK_ADVICE,
            Self::NoHardLinks => HARD_LINK_ADVICE,
            Self::ReadOnly => {
                "the disk is read-only, so mount it for writing, or look for disk errors in the kernel's log"
            }
            Self::FileAccess | Self::Folder(_) => {
                "check the folder's owner, mode and mount options"
            }
        }
    }
}

impl Error {
    /// A fixed word for events, conditions and metric labels.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::NotFound(_) => "NotFound",
            Self::AlreadyExists(_) => "AlreadyExists",
            Self::NoBucket(_) => "NoBucket",
            Self::Credentials { .. } | Self::NoCredentials(_) => "Credentials",
            Self::Denied { .. } => "Denied",
            Self::Locked(_) => "Locked",
            Self::Throttled(_) => "Throttled",
            Self::WrongAddress(_) => "WrongAddress",
            Self::Untrusted(_) => "Untrusted",
            Self::Unavailable(_) | Self::Proxy { .. } | Self::ServerUnreachable { .. } => {
                "Unavailable"
            }
            Self::Timeout(_) => "Timeout",
            Self::Full(_) => "Full",
            Self::Damaged { .. } => "Damaged",
            Self::UnknownFormat { .. } => "UnknownFormat",
            Self::BadInput(_) => "BadInput",
            Self::Unsupported(_) => "Unsupported",
            Self::KeyMissing(_) => "KeyMissing",
            Self::NotEncrypted(_) => "NotEncrypted",
            Self::Inaccessible(_) => "Inaccessible",
            Self::OtherName(_) => "OtherName",
            Self::Disk { .. } | Self::Other { .. } => "Other",
        }
    }

    /// Whether the same call may succeed soon by itself. False for [`Error::Throttled`]: that call was already retried.
    pub fn is_retryable(&self) -> bool {
        matches!(
            self,
            Self::Unavailable(_)
                | Self::Proxy { .. }
                | Self::ServerUnreachable { .. }
                | Self::Timeout(_)
        )
    }

    /// The object needs the key `id`, which is not there.
    pub fn key_missing(what: impl std::fmt::Display, id: encryption::KeyId) -> Self {
        Self::KeyMissing(format!(
            "decrypting {what} failed: it needs the key {id}; add that key to the key file (--key-file, or key.txt in \
             the cluster's Secret), or see docs/encryption.md#if-the-key-is-lost"
        ))
    }

    /// An object cannot be encrypted.
    pub fn encrypting(what: impl std::fmt::Display, error: &std::io::Error) -> Self {
        Self::Other { what: format!("encrypting {what}"), detail: error.to_string() }
    }

    pub(crate) fn not_encrypted(what: &str) -> Self {
        Self::NotEncrypted(format!(
            "authenticating {what} failed: it is not encrypted, so anybody with access to the store could have written \
             it; if you trust it, restore it without a key (in Kubernetes, with keySecret: \"\")"
        ))
    }

    /// The backup was taken of `namespace`/`name`, but is in the folder of another cluster.
    pub(crate) fn other_name(what: &str, namespace: &str, name: &str) -> Self {
        Self::OtherName(format!(
            "identifying {what} failed: it is valid only as a backup of {namespace}/{name}; restore it from \
             v1/{namespace}/{name}, and move its folder back there unless it is a spare copy"
        ))
    }

    /// The object is in an archive tier. `answer` is the store's message.
    pub fn archived(what: impl std::fmt::Display, answer: &str) -> Self {
        Self::Inaccessible(format!(
            "retrieving {what} failed: it is in an archive tier ({answer}); restore it in the store, and exclude the \
             backups from lifecycle rules that archive objects"
        ))
    }

    /// The store has encrypted the object with a KMS key that it cannot use now.
    pub(crate) fn kms_key_unusable(what: &str, answer: &str) -> Self {
        Self::Inaccessible(format!(
            "retrieving {what} failed: the store has encrypted it with a KMS key that is disabled or deleted \
             ({answer}); enable that key"
        ))
    }

    /// A server refuses a call. `detail` has its answer.
    pub fn denied(what: impl Into<String>, detail: String) -> Self {
        let cause = if is_about_clock(&detail) { Denial::Clock } else { Denial::Permission };
        Self::Denied { what: what.into(), detail, cause }
    }

    /// This user may not list a folder of a file system.
    pub(crate) fn folder_denied(folder: String, error: &std::io::Error) -> Self {
        let what = format!("listing the folder {folder}");
        let detail = format!("{error}; {}", owner_advice());
        Self::Denied { what, detail, cause: Denial::Folder(folder) }
    }

    /// Whether this is [`Self::Inaccessible`].
    pub fn is_inaccessible(&self) -> bool {
        matches!(self, Self::Inaccessible(_))
    }

    /// Whether the object may be intact, and could be read with other keys, under another name, by a later version, or
    /// once the store [returns it](Self::Inaccessible). Such an object must not be marked as damaged, and no older one
    /// may take its place.
    pub fn is_unread(&self) -> bool {
        matches!(
            self,
            Self::UnknownFormat { .. }
                | Self::KeyMissing(_)
                | Self::NotEncrypted(_)
                | Self::Inaccessible(_)
                | Self::OtherName(_)
        )
    }

    /// Shorthand for [`Error::Damaged`].
    #[expect(clippy::needless_pass_by_value, reason = "as map_err and format! give them")]
    pub fn damaged(what: impl ToString, problem: impl ToString) -> Self {
        Self::Damaged { what: what.to_string(), problem: Damage::Other(problem.to_string()) }
    }

    /// The object was damaged, forged or moved.
    pub(crate) fn not_authentic(what: impl std::fmt::Display) -> Self {
        Self::Damaged { what: what.to_string(), problem: Damage::NotAuthentic }
    }

    /// Whether the object has failed its authentication.
    pub fn is_not_authentic(&self) -> bool {
        matches!(self, Self::Damaged { problem: Damage::NotAuthentic, .. })
    }
}

/// Whether a server has refused the time of a request.
pub(crate) fn is_about_clock(answer: &str) -> bool {
    [
        "RequestTimeTooSkewed",      // S3 and GCS
        "Signature expired",         // AWS STS
        "Signature not yet current", // AWS STS
        "Request date header too",   // Azure
        "Check your iat and exp",    // Google's token service
    ]
    .iter()
    .any(|hit| answer.contains(hit))
}

// One variant covers several causes, because scripts depend on its reason. So the advice follows from the detail.
fn clock_advice_or(detail: &str, usual: &'static str) -> &'static str {
    if is_about_clock(detail) { CLOCK_ADVICE } else { usual }
}

/// In `s3://s3://backups`, the second scheme passes for the name.
fn bucket_advice(bucket: &str) -> &'static str {
    let name = bucket.rsplit([' ', '/']).next().unwrap_or_default().trim_end_matches(':');
    if ["s3", "s3a", "gs", "az", "http", "https"].contains(&name) {
        "give only the name, without a scheme such as s3://"
    } else {
        "create it, or correct its name"
    }
}

fn proxy_advice(needs_login: bool) -> &'static str {
    if needs_login {
        "set a valid user and password in the proxy's URL"
    } else {
        "check that the proxy is running, and that it allows and can reach the store"
    }
}

/// What to do about a folder that this user may not use.
pub(crate) fn owner_advice() -> String {
    let user = rustix::process::geteuid();
    if user.is_root() {
        "root has no special rights there, as with NFS's root_squash or without capabilities"
            .to_owned()
    } else {
        format!("run `chown -R {user}` on the folder to give this user access")
    }
}

/// The text of an error and of all its causes on one line, without repetitions.
pub(crate) fn chain(error: &(dyn std::error::Error + 'static)) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(inner) = cause {
        let words = inner.to_string();
        if !text.contains(&words) {
            text = format!("{text}: {words}");
        }
        cause = inner.source();
    }
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_server_is_not_called_a_failing_store() {
        let error = Error::ServerUnreachable { url: "https://kv:19999".into(), why: "no".into() };
        assert!(error.is_retryable() && !error.to_string().contains("store"), "{error}");
    }

    #[test]
    fn a_scheme_in_place_of_a_name_is_not_a_bucket_to_create() {
        let text = |bucket: &str| Error::NoBucket(bucket.into()).to_string();
        for bucket in ["the bucket s3", "gs://gs", "the container https:"] {
            assert!(text(bucket).contains("give only the name"), "{bucket}");
        }
        assert!(text("the bucket backups").ends_with("create it, or correct its name"));
    }
}
