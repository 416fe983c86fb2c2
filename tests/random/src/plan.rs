//! What a run does: a configuration and a list of operations.
//!
//! Operations never name an ID or a time. They count back from the newest state, backup or file, and wrap around, so
//! any part of a list can run. An operation that has nothing to work on is skipped.

use std::{collections::BTreeSet, path::Path};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan<F: Ord = Feature, O = Operation> {
    pub config: Config<F>,
    pub operations: Vec<O>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config<F: Ord = Feature> {
    /// etcd's minor version at the start.
    pub minor: u8,
    pub features: BTreeSet<F>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Feature {
    Tls,
    Passwords,
    /// There is a key from the start.
    Encryption,
    /// There is a second store.
    Copy,
    /// `serve` writes the change log instead of `follow`.
    Serve,
    /// The stores' clock stays right when that of the programs is wrong, as with a file server.
    StoreClock,
    /// `serve --standalone` takes the place of `follow`.
    Standalone,
    /// `serve --standalone` writes no change log.
    NoLog,
    /// Writers that have a key attach two files.
    Attachments,
    /// A real kube-apiserver judges what `put-back` has written.
    ApiServer,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "do")]
pub enum Operation {
    /// Each write is one revision. The salt chooses between puts, deletes and leases.
    Write {
        count: u8,
        salt: u16,
    },
    /// Writes many new keys. Only fixed plans have this and `DeleteKeys`.
    AddKeys {
        count: u8,
    },
    /// Deletes all of those keys.
    DeleteKeys,
    /// The holder of a key with a lease dies.
    EndLease {
        of: Leased,
        /// Another client takes its place, or becomes the first holder.
        has_successor: bool,
    },
    Compact,
    /// An application writes its first keys into a new etcd. One of them is the same each time.
    Seed,
    AddUser,
    Upgrade,
    /// An empty etcd takes the place of the running one.
    Replace {
        same_id: bool,
    },
    /// The etcd that ran before takes the place of the running one.
    Resume,
    /// etcdutl restores a snapshot file with its old revisions, and clients write at once.
    RollBack {
        index: u8,
        same_id: bool,
        writes: u8,
    },
    /// etcdutl restores the output of `fetch`.
    FetchBumped {
        request: Request,
        bump: Bump,
        takes_over: bool,
        same_id: bool,
    },
    /// Changes a file that is attached to backups.
    ChangeFile {
        change: FileChange,
    },
    FetchFiles {
        request: Request,
        with_data: bool,
        /// The folder has another file under the name of an attachment.
        occupied: bool,
    },
    SaveSnapshot {
        alarm: Option<Alarm>,
    },
    Import,
    /// Looks inside a snapshot file.
    ReadFile {
        index: u8,
        form: Form,
        pipe: bool,
        by: Grouping,
    },
    /// Writes Kubernetes objects into one of two namespaces. A family is an owner with three dependents.
    CreateObjects {
        families: u8,
        salt: u16,
    },
    /// Deletes an object with all that Kubernetes would delete along with it.
    DeleteObject {
        victim: Victim,
        index: u8,
    },
    /// Puts back what the last `DeleteObject` has deleted. The request's moment is not used.
    Undo {
        how: Undo,
        request: Request,
        at_rest: AtRest,
        /// The command is killed after its first transaction, and repeated.
        kill: bool,
    },
    /// Mixes a mistake into a writer's changes, and reverts its revisions.
    Revert {
        how: Revert,
        salt: u16,
        /// The command is killed after its first transaction, and repeated.
        kill: bool,
    },
    GetSecret {
        request: Request,
        index: u8,
        at_rest: AtRest,
    },
    Usage {
        request: Request,
        by: Grouping,
    },
    BackUp {
        keys: Keys,
        reason: Reason,
        alarm: Option<Alarm>,
        kill_at: Option<String>,
    },
    Follow {
        keys: Keys,
        kill_at: Option<String>,
    },
    StopFollowing {
        kill: bool,
    },
    /// Chooses the `--uid` of later backups.
    SetUid {
        uid: Option<u8>,
    },
    /// Turns encryption on, or rotates the key.
    AddKey,
    Keep {
        backup: u8,
    },
    Prune {
        store: Which,
        keys: Keys,
        last: u8,
    },
    Copy {
        keys: Keys,
        last: Option<u8>,
        expire_log: bool,
        kill_at: Option<String>,
    },
    Verify {
        store: Which,
        keys: Keys,
        rebuild: bool,
    },
    /// Compares what `list` advertises with what can be read.
    Audit {
        store: Which,
    },
    Read {
        command: Reader,
        request: Request,
    },
    Restore {
        source: Source,
        used_directory: bool,
        then: Then,
        kill_at: Option<String>,
    },
    /// Restores two members, one after the other.
    RestoreMembers {
        request: Request,
        between: Between,
    },
    /// Holds a command while the follower merges the pieces that the command has listed.
    Race {
        racer: Racer,
        /// What a restore asks for, unless the follower prunes.
        at: Moment,
        stop: Stop,
        /// The pieces expire instead, after a new backup, and so do the earlier backups.
        prunes: bool,
    },
    /// Time passes on all clocks.
    Wait {
        seconds: i64,
    },
    /// The programs' clock is this far ahead from now on.
    SetClock {
        seconds: i64,
    },
    Damage {
        store: Which,
        part: Part,
        index: u8,
        harm: Harm,
    },
    SetStore {
        store: Which,
        condition: Condition,
    },
    Empty {
        store: Which,
    },
    /// Another tool copies some files of the first store to the second.
    CopyPartly {
        share: Share,
    },
    SwapStores,
    /// The clock is right again, and the stores accept writes.
    Heal,
}

/// The flags that select data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Request {
    #[serde(skip_serializing_if = "is_default")]
    pub store: Which,
    #[serde(skip_serializing_if = "is_default")]
    pub at: Moment,
    #[serde(skip_serializing_if = "is_default")]
    pub scope: Scope,
    #[serde(skip_serializing_if = "is_default")]
    pub keys: Keys,
    #[serde(skip_serializing_if = "is_default")]
    pub allow_inexact: bool,
    /// Only for `put-back`, and for restores that are only looked at.
    #[serde(skip_serializing_if = "is_default")]
    pub skip_leased: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub style: Style,
}

/// The safety flags of a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Style {
    /// None.
    #[default]
    Short,
    /// Those that the manual of 0.1.2 asks for, which are now defaults.
    Saved,
    /// `--strict=false`
    Lenient,
    /// `--skip-leased=false`
    WithLeased,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Moment {
    #[default]
    Latest,
    /// The revision of a state.
    Revision(u8),
    /// A time at which etcd had a state.
    Time(u8),
    /// One backup without the log.
    Backup(u8),
    /// Unlike the others, this stays the same backup while newer ones are taken.
    OldestBackup,
}

/// Limits a request to the UID of a backup, or to the backup and the log after it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Scope {
    #[default]
    Name,
    Uid(u8),
    UidVariable(u8),
    Backup(u8),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Which {
    #[default]
    First,
    Second,
}

/// The keys that a command gets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Keys {
    #[default]
    All,
    Newest,
    Oldest,
    /// A key that has never encrypted anything.
    Wrong,
    Missing,
    /// No key, and `--no-encryption` for a command that writes.
    Declined,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Reason {
    OnDemand,
    Scheduled,
    /// Such a backup needs no quorum, so `once` checks it differently.
    Final,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Bump {
    /// The default.
    Auto,
    By(i64),
    /// `--keep-revisions`
    Keep,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Racer {
    Copy,
    Verify,
    Fetch,
    Run,
}

/// What a command is about to open in the store when it is held.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Stop {
    /// The folder of a run.
    Listing,
    Manifest,
    Data,
    Piece,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum FileChange {
    /// The file of `--attach` gets new content.
    Renew,
    /// It is deleted.
    Lose,
    /// The file of `--attach-if-present` is created or deleted.
    ToggleOptional,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Leased {
    /// All holders use one key, as in Patroni.
    Leader,
    /// Each holder's key ends with its lease, as in `etcdctl lock`.
    Lock,
    /// An Event of Kubernetes, which grants nothing.
    Event,
}

/// An alarm that is raised while a snapshot is taken.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Alarm {
    NoSpace,
    Corrupt,
    /// `CORRUPT` for an ID that is no member.
    Freeze,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Reader {
    Keys,
    History,
    Fetch,
    Drill,
    PutBack,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Source {
    Store(Request),
    /// The running `serve`.
    Sidecar(Moment),
    File {
        index: u8,
        form: Form,
        pipe: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Form {
    Plain,
    Gzip,
    Tar,
    TarGzip,
    Zstd,
    Zlib,
    Zip,
    /// In gzip, and then encrypted.
    Age,
    /// Like a copy of `member/snap/db`.
    WithoutChecksum,
    /// The same, with zeros in page 0 or 1. Both pages of a snapshot lead to the same data.
    LostMetaPage(u8),
    Truncated,
    Flipped,
}

impl Form {
    /// Whether data may be lost.
    pub fn is_damaged(self) -> bool {
        matches!(self, Self::Truncated | Self::Flipped)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Grouping {
    Prefix,
    Resource,
    Namespace,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Victim {
    Namespace,
    Crd,
    /// A deletion in the background.
    OwnerFirst,
    /// A deletion in the foreground.
    OwnerLast,
}

/// How `put-back` is called.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Undo {
    /// With the revision before the deletion, `--no-delete` and `--settle=false`.
    At,
    /// The same without `--settle=false`.
    Settle,
    /// With `--deleted`.
    Deleted,
    /// With `--deleted`, and without `--yes`.
    Preview,
}

/// The flags of `put-back --revert`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Revert {
    pub only_shop: bool,
    pub only_deletions: bool,
    pub overwrite: bool,
}

impl Undo {
    pub fn finds_the_moment(self) -> bool {
        matches!(self, Self::Deleted | Self::Preview)
    }
}

/// The `--encryption-config` that a command gets.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum AtRest {
    All,
    /// All keys, spread over two files.
    Rotated,
    /// Other keys under the same names.
    Wrong,
    Missing,
}

impl AtRest {
    pub fn decrypts(self) -> bool {
        matches!(self, Self::All | Self::Rotated)
    }
}

/// What happens to a restored data directory.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Then {
    Inspect,
    /// It takes the place of the running etcd.
    Continue {
        same_id: bool,
        keep_revisions: bool,
    },
}

/// What is changed and backed up between the restores of two members.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Between {
    Nothing,
    Write,
    AddUser,
    GrantLease,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Part {
    Data,
    Manifest,
    Piece,
    Run,
    Attachments,
    /// Any other file.
    Note,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Harm {
    Flip,
    Truncate,
    Delete,
    /// Takes away the permission to read.
    Forbid,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Condition {
    Writable,
    ReadOnly,
    Full,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Share {
    Backups,
    Log,
    /// This percentage of the files, in the order of their names.
    First(u8),
    /// Each file with a chance of three in four.
    Random(u16),
}

impl Config {
    pub fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    /// Whether `Follow` starts a change log.
    pub fn has_log(&self) -> bool {
        !self.has(Feature::Standalone) || !self.has(Feature::NoLog)
    }
}

impl Operation {
    pub fn name(&self) -> String {
        format!("{self:?}").chars().take_while(char::is_ascii_alphabetic).collect()
    }

    /// Whether the tester or `put-back` may change or replace the running etcd.
    pub fn changes_etcd(&self) -> bool {
        matches!(
            self,
            Self::Write { .. }
                | Self::EndLease { .. }
                | Self::Compact
                | Self::AddKeys { .. }
                | Self::DeleteKeys
                | Self::Seed
                | Self::AddUser
                | Self::Upgrade
                | Self::Replace { .. }
                | Self::Resume
                | Self::RollBack { .. }
                | Self::FetchBumped { takes_over: true, .. }
                | Self::CreateObjects { .. }
                | Self::DeleteObject { .. }
                | Self::Undo { .. }
                | Self::Revert { .. }
                | Self::Read { command: Reader::PutBack, .. }
                | Self::Restore { then: Then::Continue { .. }, .. }
                | Self::RestoreMembers { .. }
                | Self::Race { .. }
        )
    }
}

/// A feature or an operation of any driver.
pub trait Item: Clone + Send + Serialize + DeserializeOwned {}

impl<T: Clone + Send + Serialize + DeserializeOwned> Item for T {}

impl<F: Item + Ord, O: Item> Plan<F, O> {
    pub fn read(path: &Path) -> Result<Self> {
        let what = || format!("reading {}", path.display());
        serde_json::from_slice(&std::fs::read(path).with_context(what)?).with_context(what)
    }

    /// JSON with one operation on each line.
    pub fn to_json(&self) -> Result<String> {
        let config = serde_json::to_string(&self.config)?;
        let lines: Result<Vec<_>, _> = self.operations.iter().map(serde_json::to_string).collect();
        let lines = lines?.join(",\n  ");
        Ok(format!("{{\"config\": {config}, \"operations\": [\n  {lines}\n]}}\n"))
    }
}

/// The item that is `back` places before the last one, wrapping around.
pub fn from_end<T>(items: &[T], back: u8) -> Option<&T> {
    items.iter().rev().cycle().nth(back.into())
}
