//! How a member starts: as the first one, from a backup, or in an existing cluster.

use crate::resources::placement::NodeLimits;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberStart {
    /// As the first member of a new cluster.
    Seed,
    /// As the first member, with data from a backup.
    Restored(RestoreOrigin),
    /// As a member of an existing cluster.
    Joiner {
        /// All members, including this one.
        initial: Vec<u32>,
        /// Peer URLs, with IP addresses, of members that know whether this one was added.
        ask: Vec<String>,
        /// Members that an adopted etcd cluster had before.
        old: Vec<etcd::Member>,
        /// The member that this one replaces. This one may run on the same node.
        leaving: Option<u32>,
        /// The nodes on which this member must not or should not run.
        off: NodeLimits,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreOrigin {
    pub backup: String,
    /// SHA-256 of its manifest.
    pub manifest_digest: String,
    /// URL of the sidecar that serves it.
    pub from: String,
    /// UID of the cluster that was backed up, if the sidecar belongs to another one.
    pub uid: Option<String>,
    /// Secret with the client certificate for the sidecar.
    pub tls_secret: String,
    /// Secret with the key file, if the backup is encrypted.
    pub key_secret: Option<String>,
    /// How much the revision is raised beyond the last one that is restored. `None` keeps the revision.
    pub raised_by: Option<i64>,
    /// The last revision that is restored. `None`: as far as the backup and the change log after it reach.
    pub up_to: Option<i64>,
    /// Whether the data is restored also if it had passwords and the backup has none.
    pub without_passwords: bool,
    pub skips_leased: bool,
}
