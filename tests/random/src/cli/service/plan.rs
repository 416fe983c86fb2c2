//! What a run of the service does. It begins with a few keys and a first backup.

use serde::{Deserialize, Serialize};

use crate::plan::{Part, Which};

pub type Config = crate::plan::Config<Feature>;
pub type Plan = crate::plan::Plan<Feature, Operation>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Feature {
    ChangeLog,
    Copy,
    Encryption,
    /// Secrets are encrypted at rest, and their configuration and a token are attached. This implies `Encryption`.
    Attachments,
    Passwords,
    /// The service has only the first member as its endpoint.
    ThreeMembers,
    /// etcd 3.5 runs with `--enable-v2`.
    V2,
    /// The service waits about a second for each request to a store. This is no fault.
    SlowStore,
}

/// `back` counts from the newest state or file, and wraps around.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "do")]
pub enum Operation {
    Write {
        count: u8,
    },
    Idle {
        seconds: u8,
    },
    Compact,
    RestartLeader,
    /// Restarts the service with the present settings.
    Restart {
        signal: Signal,
    },
    /// Runs `once` with the present settings.
    BackUp,
    /// Follows the printed restore for an earlier state, while the service runs.
    Restore {
        back: u8,
        same_id: bool,
    },
    FetchRevision {
        back: u8,
    },
    FetchTime {
        back: u8,
    },
    /// Puts all keys back to a time.
    PutBack {
        back: u8,
    },
    /// Restarts the service, which merges its pieces while `copy`, `verify`, `fetch` and `run` are reading them.
    Race,
    /// The attached token gets new content.
    RenewFile,
    /// The API server encrypts its Secrets with a new key, which the attached configuration may lack.
    RotateAtRest {
        is_attached: bool,
    },
    ChangeKeyFile {
        change: KeyChange,
    },
    /// Changes root's password in etcd and in the settings.
    ChangePassword,
    Damage {
        store: Which,
        part: Part,
        back: u8,
        harm: Harm,
    },
    /// Leaves an empty folder, as a missing mount does.
    Empty {
        store: Which,
    },
    /// Restarts the service with another address for a store.
    Readdress {
        to: Address,
    },
    /// The first member, or each one, starts empty as a new cluster and takes a write.
    LoseDisks {
        all: bool,
    },
    /// While the service is stopped, etcd loses all disks, and the application repeats its first writes.
    ReplayFirstWrites,
    /// The copy's folder is missing for a while, during which the service is restarted.
    LoseCopy {
        signal: Signal,
    },
    /// The first store is read-only for a while, during which the service is restarted.
    RefuseWrites {
        signal: Signal,
    },
    /// A user is added and an attached file changes, while the first store is read-only for at least this long.
    ChangeDuringOutage {
        seconds: u16,
        restart: Restart,
    },
    /// All members freeze repeatedly, each time for this long.
    PauseEtcd {
        milliseconds: u16,
    },
    /// The disks are copied, take writes, and are reverted to the copies.
    RevertDisks,
    /// The same together with the first store, while the service is stopped. The copy keeps the abandoned writes.
    RevertMachine,
    /// Restores a second etcd, and runs `follow` for it under the same name.
    Rehearse,
    /// Restores a second etcd, and runs `once` for it under the same name. Then backs up production. Only in written plans.
    BackUpTestRestore,
    WriteV2,
    /// The user replaces etcd by an empty one on purpose, and passes the `--accept-uid` from the status.
    StartAfresh {
        /// Only one `once` gets the flag. Otherwise the service does, for the rest of the run.
        by_once: bool,
    },
    /// Secrets are encrypted at rest from now on, and the service gets `--keys-kept-elsewhere`.
    KeepKeysElsewhere,
    /// The central rule, which ends the run. With `is_busy`, clients write while the tester watches the status.
    Disaster {
        is_busy: bool,
        ending: Ending,
        left: Remains,
        tool: Tool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Signal {
    Kill,
    Term,
    Hup,
}

/// When the service restarts, relative to an outage of the store.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Restart {
    Never,
    During(Signal),
    /// It stops during the outage, so the new process sees neither a change nor a failure.
    After(Signal),
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum KeyChange {
    Append,
    Overwrite,
    Delete,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Harm {
    Delete,
    Truncate,
    /// Only a download shows a flipped bit, so the user runs `verify`.
    FlipAndVerify,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Address {
    NewFolder(Which),
    CopyLinksToFirst,
    CopyInsideFirst,
    /// The policy still has `copy`.
    CopyUnset,
}

/// How the service ends.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Ending {
    Signal(Signal),
    /// It is killed, and so is a backup that has no manifest yet.
    InBackup,
}

/// What a disaster leaves, besides the key file.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Remains {
    Store(Which),
    /// A member's `member/snap/db`.
    Database,
}

/// The two restores that the chart prints.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Tool {
    /// `fetch`, and then etcdutl.
    Fetch,
    Run,
}

impl Operation {
    pub fn name(self) -> String {
        format!("{self:?}").chars().take_while(char::is_ascii_alphabetic).collect()
    }
}
