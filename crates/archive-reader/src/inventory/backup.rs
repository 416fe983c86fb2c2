//! Everything that the listing and the manifest say about one backup.

use api::sidecar::StoredBackup;
use archive::{
    Error,
    attachments::Attached,
    authenticity::is_not_authentic,
    catalogue::{Committed, Listed},
    internal::{Ancestry, Extensions},
    inventory::{Obstacle, Usability},
    key::Key,
    layout::{ArchivePath, BackupId},
    lineage::Lineage,
    log::{Base, UsersChanged},
    manifest::{Encryption, EtcdId, Follows, Reason},
    retention::Candidate,
    timeline::Snapshot,
};
use jiff::Timestamp;

/// A stored backup.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Backup {
    /// The archive that contains it.
    pub archive: ArchivePath,
    /// Its ID.
    pub id: BackupId,
    /// As the API and `--json` show it.
    pub stored: StoredBackup,
    /// The member that it was taken from, if its manifest was read from a store.
    pub source_member: Option<EtcdId>,
    /// Its objects, if they were listed in a store.
    pub listed: Option<Listed>,
    /// Its keys, if its manifest was read from a store and it is encrypted.
    pub encryption: Option<Encryption>,
    /// Its attachments, if its manifest was read from a store and names any.
    pub attachments: Option<Attached>,
    /// What its writer found under the cluster's name, if its manifest was read from a store and records that.
    pub follows: Option<Follows>,
    /// Its history, if its manifest was read from a store and records that. It lacks the verdicts since.
    pub lineage: Option<Lineage>,
    pub(crate) ancestry: Option<Ancestry>,
    pub(crate) auth_revision: Option<u64>,
    pub(crate) locked_until: Option<Timestamp>,
    /// The number of keys, if its manifest was read from a store and has it.
    pub(crate) live_keys: Option<u64>,
    /// Why the manifest cannot be read.
    unreadable: Option<Usability>,
    has_wrong_mac: bool,
    /// `None` if the manifest cannot be read.
    snapshot: Option<Snapshot>,
}

/// Whether a backup can be restored, as far as is known without reading its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum State<'a> {
    /// No damage is known.
    Good,
    /// With the reason.
    Damaged(&'a str),
    /// It may be intact, but cannot be read now, see [`Backup::usability`].
    Unread,
}

impl Backup {
    /// From the manifest alone. `store_url` is the URL of the store.
    pub fn new(store_url: &str, archive: &ArchivePath, committed: &Committed) -> Self {
        let Committed { manifest, digest } = committed;
        let stored = StoredBackup {
            reason: reason_name(manifest.reason).to_owned(),
            etcd_cluster_id: Some(String::from(manifest.cluster.etcd_cluster_id)),
            request: manifest.request.clone(),
            etcd_version: manifest.source.etcd_version.clone(),
            raft_applied_index: Some(manifest.raft_applied_index),
            compact_revision: signed(manifest.compact_revision),
            auth_enabled: manifest.auth_enabled,
            raw_size: manifest.raw.size,
            stored_size: manifest.stored.size,
            manifest_digest: digest.to_string(),
            start_time: manifest.started,
            finish_time: manifest.finished,
            revision: signed(manifest.revision),
            ..named(store_url, archive, manifest.id)
        };
        let extensions = Extensions::of(manifest);
        let (locked_until, snapshot) = (manifest.locked_until, Some(manifest.into()));
        Self {
            archive: archive.clone(),
            id: manifest.id,
            stored,
            source_member: Some(manifest.source.member_id),
            listed: None,
            encryption: extensions.encryption.into_valid(),
            attachments: extensions.attachments.into_valid(),
            follows: extensions.follows.into_valid(),
            lineage: extensions.lineage.into_valid(),
            ancestry: extensions.ancestry.into_valid(),
            auth_revision: extensions.auth_revision.into_valid(),
            locked_until,
            live_keys: manifest.counts.live_keys,
            unreadable: None,
            has_wrong_mac: false,
            snapshot,
        }
    }

    /// A backup whose manifest cannot be read.
    pub(crate) fn unreadable(store_url: &str, listed: Listed, error: &Error) -> Self {
        let unreadable = Usability::of(error);
        let stored = StoredBackup {
            stored_size: listed.stored_size.unwrap_or_default(),
            finish_time: listed.committed,
            verified: listed.verified,
            damaged: Some(error.to_string()),
            is_unread: unreadable.is_some_and(Usability::is_unread),
            is_kept: listed.is_kept,
            ..named(store_url, &listed.archive, listed.id)
        };
        let (archive, id) = (listed.archive.clone(), listed.id);
        Self {
            archive,
            id,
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
            unreadable,
            has_wrong_mac: is_not_authentic(error),
            snapshot: None,
        }
    }

    /// From a row of a sidecar's list, which does not name the backup's place in the change log.
    pub(crate) fn served(archive: ArchivePath, stored: StoredBackup) -> archive::Result<Self> {
        let id = stored.id.parse()?;
        let snapshot = Snapshot {
            id,
            uid: stored.cluster_uid.clone(),
            etcd_cluster: stored.etcd_cluster_id.clone().and_then(|id| EtcdId::try_from(id).ok()),
            compact_revision: stored.compact_revision.unsigned_abs(),
            run: None,
            position: None,
            users_changed: stored.request.as_deref().and_then(UsersChanged::of_order),
            auth_enabled: stored.auth_enabled,
            is_sound: true,
        };
        let snapshot = Some(snapshot).filter(|_| !stored.is_unread);
        // The list does not name the obstacle.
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
            unreadable,
            has_wrong_mac: false,
            snapshot,
        })
    }

    /// Replaces what an earlier listing said: whether the data exists, the keep mark, and the last verification.
    pub(crate) fn with_listing(mut self, listed: Listed) -> Self {
        self.stored.damaged = listed.flaw(Some(self.stored.stored_size));
        (self.stored.verified, self.stored.is_kept) = (listed.verified, listed.is_kept);
        Self { listed: Some(listed), ..self }
    }

    /// Whether its manifest was read from a store, and the key that it names has not signed it.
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

    /// Its start, or the store's time of its manifest if that is earlier. The writer's clock was then ahead.
    pub(crate) fn taken_by(&self) -> Timestamp {
        let start = self.id.start();
        self.listed.as_ref().map_or(start, |listed| listed.committed.min(start))
    }

    /// Whether its writer could not find out which etcd was backed up before it.
    pub fn is_provisional(&self) -> bool {
        self.lineage.as_ref().is_some_and(|lineage| lineage.is_provisional)
    }

    /// Whether its manifest could be read.
    pub fn has_manifest(&self) -> bool {
        self.snapshot.is_some()
    }

    /// The backup as retention judges it. An unreadable one counts as damaged, so that it pushes out no good one.
    pub fn candidate(&self) -> Candidate {
        Candidate { id: self.id, is_damaged: !self.is_good(), locked_until: self.locked_until }
    }

    /// The backup as the start of a change log. `now` is the store's time, if pins count.
    pub fn base(&self, now: Option<Timestamp>) -> Base {
        let (listed, snapshot) = (self.listed.as_ref(), self.snapshot.as_ref());
        Base {
            revision: self.id.revision(),
            compacted: snapshot.map_or(self.id.revision(), |it| it.compact_revision),
            start: self.id.start(),
            committed: listed.map_or(self.stored.finish_time, |it| it.committed),
            is_sound: self.is_good(),
            auth_enabled: self.stored.auth_enabled,
            users_changed: snapshot.and_then(|it| it.users_changed),
            is_read: listed.zip(now).is_some_and(|(listed, now)| listed.is_read(now)),
        }
    }

    pub(crate) fn snapshot(&self) -> Option<Snapshot> {
        Some(Snapshot { is_sound: self.is_good(), ..self.snapshot.clone()? })
    }
}

/// What the name of a backup says.
fn named(store_url: &str, archive: &ArchivePath, id: BackupId) -> StoredBackup {
    let folder = archive.backup(id.start());
    StoredBackup {
        id: id.to_string(),
        cluster_uid: archive.uid().to_owned(),
        reason: String::new(),
        etcd_cluster_id: None,
        request: None,
        etcd_version: String::new(),
        revision: signed(id.revision()),
        raft_applied_index: None,
        compact_revision: 0,
        auth_enabled: false,
        raw_size: 0,
        stored_size: 0,
        manifest_digest: String::new(),
        start_time: id.start(),
        finish_time: id.start(),
        location: folder.map(|key| object_url(store_url, &key)).unwrap_or_default(),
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

/// The URL of an object without the query, which only this program understands.
pub fn object_url(store_url: &str, key: &Key) -> String {
    let store_url = store_url.split('?').next().unwrap_or(store_url);
    format!("{}/{key}", store_url.trim_end_matches('/'))
}

/// Revisions are signed numbers in etcd.
fn signed(revision: u64) -> i64 {
    i64::try_from(revision).unwrap_or(i64::MAX)
}
