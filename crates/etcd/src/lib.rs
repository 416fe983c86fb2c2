//! A client of etcd **per member**, never balanced over several.
//!
//! The operator reads the status of each member and changes the membership through one that it has chosen, so every
//! call must reach exactly that member. A call ends within its limit in [`Timeouts`], or within a limit that the caller
//! passes. Only [`Watch::next`] waits without a limit. The member list for decisions is linearizable
//! ([`MemberClient::member_list`]). Each kind of error of etcd is a variant of [`Error`]. No call is retried here: the
//! caller decides about a retry after reading the present state.
//!
//! ```text
//! MemberClient ── etcd-client ──┐
//!      └── own gRPC calls ──────┴── one HTTP/2 connection ── one member
//!          (such as Snapshot)       (plain, or TLS)
//! ```

mod accounts;
mod authentication;
mod client;
mod connection;
mod endpoint;
mod error;
mod fingerprints;
mod freeze;
mod hash;
mod health;
mod http;
mod id;
mod kv;
mod maintenance;
mod member_list;
mod pages;
mod refusal;
mod snapshot;
mod status;
mod tls;
mod traffic;
mod user;
mod v2;
mod watch;

pub use accounts::Grant;
pub use authentication::{Login, ROOT, Token};
pub use client::MemberClient;
pub use connection::Window;
pub use endpoint::{Endpoint, Timeouts};
pub use error::Error;
pub use fingerprints::{Fingerprint, Fingerprints};
pub use hash::KeyHash;
pub use id::{ClusterId, MemberId};
pub use kv::{KeyValue, count_locally, read_locally};
pub use member_list::{Member, MemberList};
pub use pages::{Pages, current_revision};
pub use refusal::refusal;
pub use snapshot::{SNAPSHOT_DIGEST_BYTES, SnapshotStream};
pub use status::{Alarm, AlarmKind, FREEZE, MemberStatus};
pub use tls::{Tls, TlsError};
pub use traffic::{Traffic, auth_revision, leader_traffic};
pub use user::User;
pub use v2::{find_v2_keys, has_v2_keys};
pub use watch::{AuthState, KeyChange, MAX_BEHIND, Moment, Revision, Watch, WatchEnd};
