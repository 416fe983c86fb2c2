//! What a restore asks for, and why.

use jiff::Timestamp;

/// What a restore asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wanted<'a> {
    /// The newest data.
    Latest,
    /// The backup with this ID.
    Backup(&'a str),
    /// A revision.
    Revision(i64),
    /// A time.
    Time(Timestamp),
}

/// What the data is selected for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// `spec.restore` of a Cluster, or the copy of a running etcd.
    NewCluster,
    /// An `EtcdRestore`.
    InPlace,
}

impl Purpose {
    /// The value of the query parameter `for`.
    pub fn name(self) -> &'static str {
        match self {
            Self::NewCluster => "new-cluster",
            Self::InPlace => "in-place",
        }
    }

    /// The one difference between the purposes. An `EtcdRestore` refuses an inexact moment when it checks the data.
    /// `spec.restore` accepts one, so its selection is more careful:
    ///
    /// - `latest` and an ID mean one backup of the list, and no older one takes its place if it is damaged.
    /// - Where no change log leads to a moment, it means the last backup that had finished by then.
    /// - A time between the backups of two clusters needs a UID.
    pub fn accepts_inexact(self) -> bool {
        self == Self::NewCluster
    }

    /// The reverse of [`Self::name`].
    pub fn named(name: &str) -> Option<Self> {
        [Self::NewCluster, Self::InPlace].into_iter().find(|purpose| purpose.name() == name)
    }
}
