//! The errors of calls to a member.
//!
//! etcd sends a gRPC code and a text, and one code has many meanings: "not in sync", "Peer URLs already exists" and
//! "bad leader transferee" are all `FailedPrecondition`. So [`translate`] compares the texts. They are a public
//! interface of etcd: its own clients compare them, too (api/v3rpc/rpctypes/error.go, the same from 3.5 to 3.7).

use std::error::Error as StdError;

use tonic::{Code, Status};

/// Why a call to a member has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The member or the majority did not answer in time. A change may still have happened, so read the member list
    /// before the next change. etcd 3.5 also drops a change without an answer if the change comes within milliseconds
    /// of the previous one (fixed in 3.6, issue 15528 of etcd), so read something between two changes.
    #[error("the call timed out ({0})")]
    Timeout(String),
    /// No connection: nothing listens there, or the connection broke.
    #[error("{endpoint} cannot be reached ({detail}); check that the member is running")]
    Unreachable {
        /// The URL that was dialled.
        endpoint: String,
        /// The error of the network.
        detail: String,
    },
    /// The TLS handshake has failed: a certificate is not trusted, or one side does not use TLS.
    #[error(
        "the TLS connection to {endpoint} failed ({detail}); check the CA, the client certificate and the names in \
         the member's certificate"
    )]
    Tls {
        /// The URL that was dialled.
        endpoint: String,
        /// The error of rustls.
        detail: String,
    },
    /// The member requires a client certificate.
    #[error(
        "{endpoint} requires a client certificate; pass one with its key, as with etcdctl's --cert and --key"
    )]
    CertificateRequired {
        /// The URL that was dialled.
        endpoint: String,
    },
    /// The endpoint's URL cannot be used.
    #[error(
        "the endpoint {endpoint} cannot be used ({detail}); use http://HOST:PORT, or https://HOST:PORT together with \
         a CA"
    )]
    BadEndpoint {
        /// The URL as given.
        endpoint: String,
        /// What is wrong with the URL.
        detail: String,
    },
    /// The cluster has no leader, or has lost it during the call.
    #[error("the cluster has no leader now; wait for an election")]
    NoLeader,
    /// The member is not the leader and so cannot transfer the leadership.
    #[error("this member is not the leader; send the request to the leader")]
    NotLeader,
    /// `strict-reconfig-check`: all voters must have been connected for five seconds.
    #[error("etcd only changes the membership after all voters have been connected for 5 s; wait")]
    UnhealthyCluster,
    /// The learner has not caught up with the leader's log.
    #[error("the learner is not in sync with the leader yet; wait")]
    NotInSync,
    /// The cluster already has the highest number of learners.
    #[error("the cluster has the maximum number of learners; promote or remove one first")]
    TooManyLearners,
    /// Too few voters have started for the change to keep quorum.
    #[error("too few members have started; start or remove those that have not")]
    NotEnoughStartedMembers,
    /// A member with that peer URL is in the cluster already.
    #[error("a member with this peer URL is already in the cluster")]
    PeerUrlExists,
    /// No member has that ID.
    #[error("no member of the cluster has this ID; it may have been removed")]
    MemberNotFound,
    /// The member to promote is already a voter.
    #[error("the member is not a learner; it has already been promoted")]
    NotLearner,
    /// A learner answers only status calls and serializable reads.
    #[error("a learner does not serve this call; send it to a voter")]
    LearnerRefuses,
    /// The member is starting and cannot do this yet.
    #[error("the member cannot do this yet; wait until it has started")]
    NotCapable,
    /// The member is overloaded.
    #[error("the member has too many pending requests; wait")]
    Busy,
    /// The new leader is not a voter, or is not connected.
    #[error("the chosen member cannot take leadership; choose a healthy voter")]
    BadLeaderTransferee,
    /// Authentication is on, and the login has failed, the token is invalid, or the user lacks the permission.
    #[error("etcd's authentication refuses the call ({0}); use a user that has permission")]
    AuthRequired(String),
    /// The member sent fewer or more bytes of its snapshot than it had announced.
    #[error(
        "{endpoint} sent {received} bytes of its snapshot instead of {expected}; take it again"
    )]
    SnapshotIncomplete {
        /// The URL that was dialled.
        endpoint: String,
        /// The number of bytes received.
        received: u64,
        /// The number of bytes that the member announced.
        expected: u64,
    },
    /// The member cannot read its own database completely.
    #[error(
        "{endpoint} cannot read the last {missing} bytes of its own database; check that member's disk"
    )]
    SnapshotUnreadable {
        /// The URL that was dialled.
        endpoint: String,
        /// Bytes that were still to come.
        missing: u64,
    },
    /// The database has reached its quota.
    #[error("the database is full; compact, defragment every member, then disarm the alarm")]
    NoSpace,
    /// The revision is already compacted.
    #[error("the revision has been compacted")]
    Compacted,
    /// The data of the member is corrupt.
    #[error("etcd has found damaged data; do not copy from this member")]
    Corrupt,
    /// Any other error, with the message of etcd.
    #[error("etcd answered {code}: {message}")]
    Other {
        /// The gRPC code's name.
        code: String,
        /// The message of etcd.
        message: String,
    },
}

impl Error {
    /// Whether the error is temporary, so that the same call may succeed later.
    pub fn is_wait(&self) -> bool {
        matches!(
            self,
            Self::NoLeader
                | Self::UnhealthyCluster
                | Self::NotInSync
                | Self::TooManyLearners
                | Self::NotEnoughStartedMembers
                | Self::NotCapable
                | Self::Busy
        )
    }

    /// A fixed word for events, conditions and metric labels.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Timeout(_) => "Timeout",
            Self::Unreachable { .. } => "Unreachable",
            Self::Tls { .. } => "TlsFailed",
            Self::CertificateRequired { .. } => "CertificateRequired",
            Self::BadEndpoint { .. } => "BadEndpoint",
            Self::NoLeader => "NoLeader",
            Self::NotLeader => "NotLeader",
            Self::UnhealthyCluster => "UnhealthyCluster",
            Self::NotInSync => "NotInSync",
            Self::TooManyLearners => "TooManyLearners",
            Self::NotEnoughStartedMembers => "NotEnoughStartedMembers",
            Self::PeerUrlExists => "PeerUrlExists",
            Self::MemberNotFound => "MemberNotFound",
            Self::NotLearner => "NotLearner",
            Self::LearnerRefuses => "LearnerRefuses",
            Self::NotCapable => "NotCapable",
            Self::Busy => "Busy",
            Self::BadLeaderTransferee => "BadLeaderTransferee",
            Self::AuthRequired(_) => "AuthRequired",
            Self::SnapshotIncomplete { .. } => "SnapshotIncomplete",
            Self::SnapshotUnreadable { .. } => "SnapshotUnreadable",
            Self::NoSpace => "NoSpace",
            Self::Compacted => "Compacted",
            Self::Corrupt => "Corrupt",
            Self::Other { .. } => "Other",
        }
    }
}

/// The error of a change. After a timeout the text says that the change may have happened.
pub(crate) fn note_unknown_outcome(error: Error) -> Error {
    match error {
        Error::Timeout(what) => {
            Error::Timeout(format!("{what}; whether it took effect is unknown"))
        }
        other => other,
    }
}

/// Translates an error of `etcd-client`.
pub(crate) fn from_client(endpoint: &str, error: etcd_client::Error) -> Error {
    match error {
        etcd_client::Error::GRpcStatus(status) => translate(endpoint, &status),
        etcd_client::Error::TransportError(error) => unreachable(endpoint, &error),
        other => Error::Other { code: "Client".into(), message: other.to_string() },
    }
}

/// Translates an error of the member or of the connection.
pub(crate) fn translate(endpoint: &str, status: &Status) -> Error {
    let text = status.message();
    // The text for a snapshot without permission has another prefix in etcd 3.5.
    match text.strip_prefix("etcdserver: ").or_else(|| text.strip_prefix("auth: ")) {
        Some(text) => from_etcd(endpoint, status.code(), text),
        None => from_transport(endpoint, status),
    }
}

/// Translates the texts of etcd.
fn from_etcd(endpoint: &str, code: Code, text: &str) -> Error {
    match text {
        "no leader" | "leader changed" => Error::NoLeader,
        "not leader" => Error::NotLeader,
        "unhealthy cluster" => Error::UnhealthyCluster,
        "can only promote a learner member which is in sync with leader" => Error::NotInSync,
        "can only promote a learner member" => Error::NotLearner,
        "too many learner members in cluster" => Error::TooManyLearners,
        "re-configuration failed due to not enough started members" => {
            Error::NotEnoughStartedMembers
        }
        // The member ID is a hash of the peer URLs and the time in seconds, so this is the same URL again within
        // one second (server/etcdserver/api/membership/member.go, computeMemberID).
        "Peer URLs already exists" | "member ID already exist" => Error::PeerUrlExists,
        "member not found" => Error::MemberNotFound,
        "rpc not supported for learner" => Error::LearnerRefuses,
        "not capable" => Error::NotCapable,
        "too many requests" => Error::Busy,
        "bad leader transferee" => Error::BadLeaderTransferee,
        "mvcc: database space exceeded" => Error::NoSpace,
        "mvcc: required revision has been compacted" => Error::Compacted,
        "corrupt cluster" => Error::Corrupt,
        "server stopped" => unreachable_because(endpoint, text),
        _ if text.starts_with("request timed out") => Error::Timeout(format!("etcd: {text}")),
        _ if is_about_auth(text) => Error::AuthRequired(text.to_owned()),
        _ => Error::Other { code: format!("{code:?}"), message: text.to_owned() },
    }
}

/// Whether another user or password would help.
fn is_about_auth(text: &str) -> bool {
    matches!(
        text,
        "user name is empty"
            | "user name not found"
            | "user not found"
            | "permission denied"
            | "invalid auth token"
            | "revision of auth store is old"
    ) || text.starts_with("authentication failed")
}

/// Translates errors of the connection and of gRPC.
fn from_transport(endpoint: &str, status: &Status) -> Error {
    match status.code() {
        Code::DeadlineExceeded => Error::Timeout(status.message().to_owned()),
        Code::Unavailable => unreachable(endpoint, status),
        _ if status.source().is_some() => unreachable(endpoint, status),
        code => Error::Other { code: format!("{code:?}"), message: status.message().to_owned() },
    }
}

/// [`Error::Unreachable`] with the innermost cause, which is the error of the operating system.
pub(crate) fn unreachable(endpoint: &str, error: &(dyn StdError + 'static)) -> Error {
    let mut innermost = error;
    while let Some(source) = innermost.source() {
        innermost = source;
    }
    if innermost.is::<tokio::time::error::Elapsed>() {
        return unreachable_because(endpoint, "the connection timed out");
    }
    if let Some(refusal) = tls_refusal(innermost) {
        return Error::Tls { endpoint: endpoint.to_owned(), detail: refusal.to_string() };
    }
    match innermost.downcast_ref::<Status>() {
        Some(status) => unreachable_because(endpoint, status.message()),
        None => unreachable_because(endpoint, &innermost.to_string()),
    }
}

/// Finds the error of rustls, which is wrapped in an I/O error.
fn tls_refusal<'a>(error: &'a (dyn StdError + 'static)) -> Option<&'a rustls::Error> {
    error.downcast_ref::<std::io::Error>()?.get_ref()?.downcast_ref()
}

fn unreachable_because(endpoint: &str, detail: &str) -> Error {
    Error::Unreachable { endpoint: endpoint.to_owned(), detail: detail.to_owned() }
}

#[cfg(test)]
mod tests;
