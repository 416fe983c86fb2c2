//! What a run on Kubernetes does. As on the command line, an operation that has nothing to work on is skipped.

use serde::{Deserialize, Serialize};

pub type Config = crate::plan::Config<Feature>;
pub type Plan = crate::plan::Plan<Feature, Operation>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Feature {
    /// The cluster starts from `deploy/examples/production.yaml`, and not from one member with backups on a volume.
    /// Without `Bucket`, it is the example of release 23fa460c: a backup volume with a copy, and no `storage.keep`.
    Production,
    ThreeMembers,
    Volumes,
    /// The first store is a bucket.
    Bucket,
    ChangeLog,
    Copy,
    Encryption,
    Tls,
    Passwords,
    Drills,
    /// Encryption comes with `includeSecrets`.
    SavedSecrets,
    /// `Volumes` come with `storage.keep`.
    KeptVolumes,
    DeletionProtection,
    /// `Commit` removes `version`.
    NoVersion,
    /// `Commit` sets `auth.rootSecret`, if there are passwords.
    NamedPassword,
    /// `Commit` sets `encryption.keySecret`, if there is a key.
    NamedKey,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "do")]
pub enum Operation {
    Write {
        count: u8,
    },
    BackUp,
    /// Exports a `Backup`, deletes it, and applies the export.
    Reimport {
        back: u8,
    },
    Drill,
    /// From one member to three, or back.
    Scale,
    /// Gives every member a new pod.
    Restart,
    Upgrade,
    Change {
        policy: Policy,
    },
    /// Waits for a healthy status, and makes the copy the first store in one edit.
    PromoteCopy,
    AddVolumes,
    ChangeClass,
    /// Turns TLS on, or asks to reopen a secure cluster.
    AllowPlainClients,
    /// Sets the annotation that reopens a secure cluster.
    ApprovePlainClients,
    RefusePlainClients,
    TurnTlsOff,
    /// Reverts the last accepted edit of `storage` or `TLS`.
    RevertEdit,
    RotateKey,
    Pause,
    Hibernate,
    /// Ends a pause and a hibernation.
    Resume,
    /// Restores in place.
    Restore {
        to: Moment,
    },
    /// Deletes the Cluster, and creates it under the same name.
    Recreate {
        from: Start,
    },
    Lose {
        members: Share,
        with_volumes: bool,
    },
    /// Breaks one of three members, and waits until the cluster is whole again.
    Break {
        how: Breakage,
    },
    /// Deletes the client Service while a quota refuses a new one.
    LoseService,
    /// Fills etcd with old revisions, and approves their compaction.
    Fill,
    /// Waits for a healthy status, deletes the namespace, and applies what `export` prints.
    LoseNamespace {
        /// The other store is used if this one is not a bucket.
        from: Store,
        twist: Twist,
    },
    /// Gives the manifest the form that it has in Git.
    Commit,
    /// Adds `ifNoBackup`, rebuilds the running cluster elsewhere under the same name, writes to both, and deletes the new one.
    Rehearse,
    /// The same without adding `ifNoBackup` to the running cluster.
    RehearseAsIs,
    /// Runs the printed rebuild command with `--rehearse-in`, and deletes that namespace.
    RehearseInNamespace,
    /// Declines the rehearsal's data, as the status advises.
    Decline,
    /// Waits for a healthy status, deletes the namespace, and applies the same manifest with `ifNoBackup`.
    RebuildFromGit {
        obstacle: Obstacle,
        /// Confirms that the source is stopped, instead of waiting for three minutes.
        confirms: bool,
    },
    KillSidecar,
    KillOperator,
    Empty {
        store: Store,
    },
    /// Deletes the bucket or the volume.
    Remove {
        store: Store,
    },
    /// Deletes the newest database, or the newest piece of the log, from the backup volume.
    DeleteObject {
        of_log: bool,
    },
    /// Declares a user. If there is one, rotates or removes it.
    ChangeUsers {
        removes: bool,
    },
    /// Changes root's password in etcd, and then in its Secret.
    ChangePassword,
    /// Reverts the only member's volume, loses that member, and chooses a history with the annotation `recover-from`.
    RevertVolume {
        chooses_present: bool,
    },
    /// The S3 server stops answering.
    Hang,
    BreakCredentials {
        store: Store,
        delete: bool,
    },
    /// Replaces all backup keys with a new one.
    OverwriteKey,
    DeleteSecret {
        secret: Secret,
    },
    /// Sets a quota to what is in use, or to zero.
    Quota {
        on: Resource,
        zero: bool,
    },
    /// Ends all faults, and resumes the cluster.
    Repair,
    /// The central rule: waits for a healthy status, and destroys all members.
    Check {
        /// Also empties the first store, if there is a copy.
        with_store: bool,
    },
    /// The next `Hold` or `Kill` starts to count when a change of storage or TLS has made its first new pod ready.
    Midway,
    /// The next operation is held after this many fault points, while the one after it starts.
    Hold {
        after: u8,
    },
    /// The next operation's program is killed after this many fault points.
    Kill {
        after: u8,
    },
}

/// What happens to a member. Each leaves it a pod that does not serve.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Breakage {
    /// Its volume can no longer be mounted.
    LostDisk,
    /// The only node that can use its volume takes no pod.
    FullNode,
    /// Its database is overwritten, so etcd crash-loops.
    DamagedData,
    /// Its pod gets an image that cannot start.
    BadImage,
    /// Its pod is deleted, but a finalizer holds it.
    Finalizer,
    /// Its etcd gets SIGSTOP.
    Frozen,
    /// Its etcd runs, but hears nothing from its peers.
    CutOff,
    /// It moves to node n3, which loses power until the member is replaced.
    DeadNode,
    /// A stray file makes its etcd crash-loop, while no node takes a new pod.
    StrayFile,
}

impl Breakage {
    pub fn needs_volume(self) -> bool {
        matches!(self, Self::LostDisk | Self::FullNode)
    }

    fn keeps_etcd_running(self) -> bool {
        matches!(self, Self::Frozen | Self::CutOff)
    }

    /// Whether the member must still be there when the cause is gone.
    pub fn keeps_member(self) -> bool {
        self.keeps_etcd_running() || self == Self::StrayFile
    }

    /// Whether the cause is an edit of the pod, which a user can revert.
    pub fn edits_pod(self) -> bool {
        matches!(self, Self::BadImage | Self::Finalizer)
    }
}

/// A change of `spec.backup`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Policy {
    ToggleLog,
    ToggleDrills,
    ToggleCopy,
    /// Names a bucket for the copy that nobody has created yet.
    CopyToNewBucket,
    Encrypt,
    KeepOne,
}

/// Counts back from the newest.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Moment {
    Revision(u8),
    /// One that the tester has ordered, or that undoes a restore.
    Backup(u8),
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Start {
    /// The manifest is applied unchanged, with whatever `spec.restore` it has. A question is answered with the last data.
    Same,
    Latest,
    Past(Moment),
}

/// What the user wants from a question.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Wish {
    Data,
    Empty,
}

/// What keeps a rebuild from Git waiting at first.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Obstacle {
    Nothing,
    WrongCredentials,
    /// The backup key and the cluster's other Secrets come after the Cluster.
    LateSecrets,
    /// The cluster is secure, but the manifest in Git still turns TLS off.
    UncommittedTls,
}

/// What else happens around the loss of the namespace.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Twist {
    Nothing,
    /// The cluster hibernates when it is lost.
    Hibernated,
    /// Git applies the old manifest before anybody runs `export`.
    GitFirst,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Share {
    One,
    Majority,
    All,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Store {
    First,
    Copy,
}

/// Secrets that the operator has created.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Secret {
    BackupKey,
    ServerCertificate,
    OperatorCertificate,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Resource {
    Pods,
    Claims,
    Services,
}

impl Operation {
    pub fn name(self) -> String {
        if let Self::Break { how } = self {
            return format!("{how:?}");
        }
        format!("{self:?}").chars().take_while(char::is_ascii_alphabetic).collect()
    }

    /// Whether it asks for other storage or another TLS mode.
    pub fn changes_modes(self) -> bool {
        matches!(
            self,
            Self::AddVolumes
                | Self::ChangeClass
                | Self::AllowPlainClients
                | Self::ApprovePlainClients
                | Self::RefusePlainClients
                | Self::TurnTlsOff
                | Self::RevertEdit
        )
    }

    /// Whether healthy backups must stay healthy through it.
    pub fn is_routine(self) -> bool {
        matches!(
            self,
            Self::Write { .. }
                | Self::BackUp
                | Self::Drill
                | Self::Scale
                | Self::Restart
                | Self::Upgrade
                | Self::Hibernate
                | Self::Resume
                | Self::Restore { .. }
                | Self::RehearseInNamespace
                | Self::Repair
        ) || self.changes_modes()
    }

    /// Whether the operator has work to do afterwards, which the tester waits for.
    pub fn starts_work(self) -> bool {
        matches!(
            self,
            Self::BackUp
                | Self::Reimport { .. }
                | Self::Drill
                | Self::Scale
                | Self::Restart
                | Self::Upgrade
                | Self::Change { .. }
                | Self::PromoteCopy
                | Self::Commit
                | Self::Pause
                | Self::Hibernate
                | Self::Resume
                | Self::Restore { .. }
                | Self::Recreate { .. }
                | Self::Lose { .. }
                | Self::Repair
        ) || self.changes_modes()
    }
}
