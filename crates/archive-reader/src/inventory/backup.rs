//! Everything that is known about one backup without reading its data.
//!
//! The facts come from its manifest and from the store's listing, which shows whether the data exists, and what was
//! added later, such as the result of a verification. A backup that a sidecar lists over HTTP has only the facts in
//! [`Backup::stored`].

use api::sidecar_protocol::StoredBackup;
use api::sidecar_protocol::survey::SurveyedBackup;
use archive::Error;
use archive::base::key::Key;
use archive::choosing::timeline::Snapshot;
use archive::deleting::log::Base;
use archive::formats::attachments::Attached;
use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::lineage::Lineage;
use archive::formats::log::UsersChanged;
use archive::formats::manifest::{Ancestry, Encryption, EtcdId, Follows, Reason};
use archive::listing::catalogue::{Committed, Listed};
use archive::listing::inventory::{Obstacle, Usability};
use jiff::Timestamp;

/// A stored backup.
#[derive(Clone, Debug, PartialEq)]
pub struct Backup {
    /// The folder of its cluster UID in the store.
    pub archive: ArchivePath,
    /// Its ID.
    pub id: BackupId,
    /// As the API and `--json` show it.
    pub stored: StoredBackup,
    /// The member that it was taken from, if its manifest was read from a store.
    pub source_member: Option<EtcdId>,
    /// Its objects, if they were listed in a store.
    pub listed: Option<Listed>,
    /// How it is encrypted, if its manifest was read from a store and it is encrypted.
    pub encryption: Option<Encryption>,
    /// The small files that are stored with it, if its manifest was read from a store and names any.
    pub attachments: Option<Attached>,
    /// How far each archive of the cluster's name went when the backup began, if its manifest was read from a store and
    /// records that.
    pub follows: Option<Follows>,
    /// The etcds that were backed up under this name before, if its manifest was read from a store and records them.
    /// [`Inventory::lineage`](crate::Inventory::lineage) adds the results of later comparisons with them.
    pub lineage: Option<Lineage>,
    /// The clusters whose data its cluster began from, or whose data the user has given up.
    pub(crate) ancestry: Option<Ancestry>,
    /// The revision of etcd's users and roles.
    pub(crate) auth_revision: Option<u64>,
    /// Until when the store refuses to delete it, according to its manifest.
    pub(crate) locked_until: Option<Timestamp>,
    /// The number of keys, if its manifest was read from a store and has it.
    pub(crate) live_keys: Option<u64>,
    /// Whether its manifest says that `serve --standalone` took it.
    pub(crate) is_by_service: bool,
    /// Why the manifest cannot be read. `None` if it was read.
    unreadable: Option<Usability>,
    has_wrong_mac: bool,
    /// See [`Self::snapshot`].
    snapshot: Option<Snapshot>,
}

/// Whether a backup can be restored, as far as is known without reading its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State<'a> {
    /// No damage is known.
    Good,
    /// It is known to be damaged, for this reason.
    Damaged(&'a str),
    /// It may be intact, but cannot be read now, see [`Backup::usability`].
    Unread,
}

impl Backup {
    /// Describes a backup by its manifest alone, without the facts from the listing.
    pub fn new(store_url: &str, archive: &ArchivePath, committed: &Committed) -> Self {
        let Committed { manifest, digest } = committed;
        let stored = StoredBackup {
            reason: reason_name(manifest.reason).to_owned(),
            etcd_cluster_id: Some(String::from(manifest.cluster.etcd_cluster_id)),
            request: manifest.request.clone(),
            etcd_version: manifest.source.etcd_version.clone(),
            raft_applied_index: Some(manifest.raft_applied_index),
            compact_revision: to_i64(manifest.compact_revision),
            auth_enabled: manifest.auth_enabled,
            raw_size: manifest.raw.size,
            stored_size: manifest.stored.size,
            manifest_digest: digest.to_string(),
            start_time: manifest.started,
            finish_time: manifest.finished,
            revision: to_i64(manifest.revision),
            ..described_by_id(store_url, archive, manifest.id)
        };
        Self {
            archive: archive.clone(),
            id: manifest.id,
            stored,
            source_member: Some(manifest.source.member_id),
            listed: None,
            encryption: manifest.encryption.valid().cloned(),
            attachments: manifest.attachments.valid().cloned(),
            follows: manifest.follows.valid().cloned(),
            lineage: manifest.lineage.valid().cloned(),
            ancestry: manifest.ancestry.valid().cloned(),
            auth_revision: manifest.auth_revision.valid().copied(),
            locked_until: manifest.locked_until,
            live_keys: manifest.counts.live_keys,
            is_by_service: manifest.by_service.valid() == Some(&true),
            unreadable: None,
            has_wrong_mac: false,
            snapshot: Some(manifest.into()),
        }
    }

    /// What lets a user tell the data of several clusters apart.
    pub fn summary(&self) -> SurveyedBackup {
        SurveyedBackup {
            revision: self.stored.revision,
            finished: self.stored.finish_time,
            keys: self.live_keys,
        }
    }

    /// A backup whose manifest cannot be read.
    pub(crate) fn unreadable(store_url: &str, listed: Listed, error: &Error) -> Self {
        // `of` classifies the error, for example as damage or a missing key. The caller passes no error that it cannot
        // classify: a failure of the whole store fails the listing.
        let unreadable = Usability::of(error);
        let stored = StoredBackup {
            stored_size: listed.stored_size.unwrap_or_default(),
            finish_time: listed.committed,
            verified: listed.verified,
            damaged: Some(error.to_string()),
            // "Unread" means that it may be intact, as when its key is missing. `state` then ignores `damaged`.
            is_unread: unreadable.is_some_and(Usability::is_unread),
            is_kept: listed.is_kept,
            ..described_by_id(store_url, &listed.archive, listed.id)
        };
        Self {
            archive: listed.archive.clone(),
            id: listed.id,
            stored,
            source_member: None,
            listed: Some(listed),
            encryption: None,
            attachments: None,
            follows: None,
            lineage: None,
            ancestry: None,
            auth_revision: None,
            locked_until: None,
            live_keys: None,
            is_by_service: false,
            unreadable,
            has_wrong_mac: error.is_not_authentic(),
            snapshot: None,
        }
    }

    /// Describes a backup by a row of a sidecar's list. The row lacks the backup's position in the change log.
    pub(crate) fn served(archive: ArchivePath, stored: StoredBackup) -> archive::Result<Self> {
        let id = stored.id.parse()?;
        let snapshot = Snapshot {
            id,
            uid: stored.cluster_uid.clone(),
            etcd_cluster: stored.etcd_cluster_id.clone().and_then(|id| EtcdId::try_from(id).ok()),
            compact_revision: stored.compact_revision.unsigned_abs(),
            run: None,
            position: None,
            // If a change of etcd's users has triggered the backup, the request ID says so.
            users_changed: stored.request.as_deref().and_then(UsersChanged::of_order),
            auth_enabled: stored.auth_enabled,
            // `Self::snapshot` replaces this with the present state.
            is_sound: true,
        };
        // An unread row was made without the manifest, so most of these facts are placeholders.
        let snapshot = (!stored.is_unread).then_some(snapshot);
        // The row does not say why the backup cannot be read, so a missing key stands for every reason.
        let unreadable = stored.is_unread.then_some(Usability::Unreadable(Obstacle::KeyMissing));
        Ok(Self {
            archive,
            id,
            stored,
            source_member: None,
            listed: None,
            encryption: None,
            attachments: None,
            follows: None,
            lineage: None,
            ancestry: None,
            auth_revision: None,
            locked_until: None,
            live_keys: None,
            is_by_service: false,
            unreadable,
            has_wrong_mac: false,
            snapshot,
        })
    }

    /// Replaces the facts from the listing: known damage, the last verification, and whether it is marked to keep.
    /// Only for a backup from [`Self::new`], because it would erase the reason why a manifest cannot be read.
    pub(crate) fn with_listing(mut self, listed: Listed) -> Self {
        self.stored.damaged = listed.flaw(Some(self.stored.stored_size));
        self.stored.verified = listed.verified;
        self.stored.is_kept = listed.is_kept;
        Self { listed: Some(listed), ..self }
    }

    /// Whether the manifest's MAC does not match the encryption key that the manifest names. Always false for a backup
    /// that a sidecar has listed.
    pub fn has_wrong_mac(&self) -> bool {
        self.has_wrong_mac
    }

    /// Whether it can be restored.
    pub fn state(&self) -> State<'_> {
        match &self.stored.damaged {
            _ if self.stored.is_unread => State::Unread,
            Some(problem) => State::Damaged(problem),
            None => State::Good,
        }
    }

    /// Like [`Self::state`], with the reason why it cannot be read.
    pub fn usability(&self) -> Usability {
        match (self.unreadable, &self.stored.damaged) {
            (Some(usability), _) => usability,
            (None, Some(_)) => Usability::Damaged,
            (None, None) => Usability::Usable,
        }
    }

    /// Whether no damage is known, and this version can read it.
    pub fn is_good(&self) -> bool {
        self.state() == State::Good
    }

    /// The time by which the backup had begun. That is normally the start in its ID. But if the store received the
    /// manifest before that time, the writer's clock was ahead, and the store's time counts.
    pub(crate) fn taken_by(&self) -> Timestamp {
        let start = self.id.start();
        self.listed.as_ref().map_or(start, |listed| listed.committed.min(start))
    }

    /// Whether [`Self::lineage`] may be incomplete, because a store did not answer when the backup was taken.
    pub fn is_provisional(&self) -> bool {
        self.lineage.as_ref().is_some_and(|lineage| lineage.is_provisional)
    }

    /// Whether its manifest could be read. A sidecar's list does not tell a damaged manifest from damaged data, so for
    /// a backup from that list, this is false only in the state `Unread`.
    pub fn has_manifest(&self) -> bool {
        self.snapshot.is_some()
    }

    /// Describes the backup as a point from which the change log can be replayed.
    ///
    /// A client that reads a backup pins it against deletion for a day, which [`Base::is_read`] reports. Pass the
    /// store's time as `now` to evaluate those pins, or `None` to ignore them.
    pub fn base(&self, now: Option<Timestamp>) -> Base {
        let listed = self.listed.as_ref();
        let snapshot = self.snapshot.as_ref();
        Base {
            revision: self.id.revision(),
            // `compacted` is the oldest revision that the backup can restore. Without a manifest, assume its own.
            compacted: snapshot.map_or(self.id.revision(), |snapshot| snapshot.compact_revision),
            start: self.id.start(),
            committed: listed.map_or(self.stored.finish_time, |listed| listed.committed),
            is_sound: self.is_good(),
            auth_enabled: self.stored.auth_enabled,
            users_changed: snapshot.and_then(|snapshot| snapshot.users_changed),
            is_read: listed.zip(now).is_some_and(|(listed, now)| listed.is_read(now)),
        }
    }

    /// [`Self::base`] for callers that only ask what can be restored.
    pub(super) fn base_ignoring_pins(&self) -> Base {
        self.base(None)
    }

    /// The facts by which [`archive::timeline`] chooses a backup for a revision or a time. `None` if the manifest
    /// cannot be read.
    pub(crate) fn snapshot(&self) -> Option<Snapshot> {
        Some(Snapshot { is_sound: self.is_good(), ..self.snapshot.clone()? })
    }
}

/// A description with only what the path and the ID of a backup tell. The other fields are placeholders.
fn described_by_id(store_url: &str, archive: &ArchivePath, id: BackupId) -> StoredBackup {
    let folder = archive.backup(id.start());
    StoredBackup {
        id: id.to_string(),
        cluster_uid: archive.uid().to_owned(),
        reason: String::new(),
        etcd_cluster_id: None,
        request: None,
        etcd_version: String::new(),
        revision: to_i64(id.revision()),
        raft_applied_index: None,
        compact_revision: 0,
        auth_enabled: false,
        raw_size: 0,
        stored_size: 0,
        manifest_digest: String::new(),
        start_time: id.start(),
        finish_time: id.start(),
        location: folder.map_or_default(|key| object_url(store_url, &key)),
        verified: None,
        damaged: None,
        is_unread: false,
        is_kept: false,
    }
}

/// The reason as it is written in manifests.
pub fn reason_name(reason: Reason) -> &'static str {
    match reason {
        Reason::Scheduled => "scheduled",
        Reason::OnDemand => "on-demand",
        Reason::BeforeRecovery => "before-recovery",
        Reason::BeforeUpgrade => "before-upgrade",
        Reason::BeforeHibernation => "before-hibernation",
        Reason::BeforeRestore => "before-restore",
        Reason::Final => "final",
        Reason::Other => "other",
    }
}

/// The URL of an object. It omits the query of the store's URL, whose options only this program understands.
pub fn object_url(store_url: &str, key: &Key) -> String {
    let store_url = store_url.split('?').next().unwrap_or(store_url);
    format!("{}/{key}", store_url.trim_end_matches('/'))
}

/// Converts a revision to the signed type that etcd's API uses.
fn to_i64(revision: u64) -> i64 {
    i64::try_from(revision).unwrap_or(i64::MAX)
}
