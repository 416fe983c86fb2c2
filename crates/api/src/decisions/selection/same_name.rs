//! Which of several clusters with the same name a restore means.
//!
//! Deleting a Cluster and creating it again gives it another UID, and the store keeps the backups of each. The list
//! shows no ancestry, so a sidecar first removes the clusters that their ancestry rules out.

use jiff::Timestamp;

use crate::decisions::progress::Progress;
use crate::init_protocol::restore_report::REVISION_JUMP;
use crate::sidecar_protocol::backups::StoredBackup;
use crate::sidecar_protocol::selection::request::Wanted;

/// The revision of an etcd that has no keys yet. An earlier cluster may have its data in the change log alone.
const NEVER_WRITTEN: i64 = 1;

/// The backups of all clusters that have had the name `cluster`.
pub(super) struct SameNameClusters<'a> {
    cluster: &'a str,
    /// Newest first.
    all: &'a [&'a StoredBackup],
    /// The backups that are intact, or that may be intact but cannot be read now.
    with_data: Vec<&'a StoredBackup>,
}

impl<'a> SameNameClusters<'a> {
    pub(super) fn new(
        cluster: &'a str,
        all: &'a [&'a StoredBackup],
        unsigned: &[&StoredBackup],
    ) -> Self {
        // A backup without its key is neither damaged nor absent, and its name still tells its revision. An unsigned
        // one must not hold up a restore, because anybody could have written it.
        let may_hold_data = |backup: &&StoredBackup| {
            backup.damaged.is_none() || backup.is_unread && !unsigned.contains(backup)
        };
        Self { cluster, all, with_data: all.iter().copied().filter(may_hold_data).collect() }
    }

    /// The UID of the cluster that is meant; `None` without backups. The error says why the user must choose.
    pub(super) fn meant(&self, wanted: Wanted<'_>) -> Result<Option<&'a str>, String> {
        let all = || self.all.iter().copied();
        let Some(newest) = all().next() else { return Ok(None) };
        let found = match wanted {
            Wanted::Backup(id) => {
                self.with_id(id)?.or_else(|| all().find(|backup| backup.id == id))
            }
            Wanted::Time(time) => {
                all().find(|backup| backup.start_time <= time).or_else(|| all().next_back())
            }
            Wanted::Revision(revision) => self.with_revision(revision),
            Wanted::Latest => {
                let last = newest.revision;
                // A restore raises the revision above that of all backups of the name. So a lower one shows a fresh start.
                let is_ahead = |backup: &&StoredBackup| {
                    let regression =
                        Progress::at(last).gone_back_from(Progress::at(backup.revision));
                    backup.cluster_uid != newest.cluster_uid
                        && (regression.is_some() || last <= NEVER_WRITTEN)
                };
                if let Some(earlier) = self.with_data.iter().copied().find(is_ahead) {
                    return Err(self.started_empty(newest, earlier));
                }
                None
            }
        };
        Ok(Some(&found.unwrap_or(newest).cluster_uid))
    }

    /// An ID is only a revision and a second. It stands for the same data under two UIDs only if the etcd is the same.
    fn with_id(&self, id: &str) -> Result<Option<&'a StoredBackup>, String> {
        let mut found = self.with_data.iter().copied().filter(|backup| backup.id == id);
        let Some(backup) = found.next() else { return Ok(None) };
        match found.find(|it| {
            it.cluster_uid != backup.cluster_uid && it.etcd_cluster_id != backup.etcd_cluster_id
        }) {
            Some(other) => Err(format!(
                "backup {id} exists under both UID {} and UID {}",
                backup.cluster_uid, other.cluster_uid
            )),
            None => Ok(Some(backup)),
        }
    }

    /// A backup of the cluster that had this revision, or else of the one that came closest to it.
    fn with_revision(&self, revision: i64) -> Option<&'a StoredBackup> {
        let all = || self.with_data.iter().copied();
        let reaching = || all().filter(|backup| backup.revision >= revision);
        // A restored cluster begins with a compacted history, so its range lies above that of its source.
        let has_begun =
            |backup: &StoredBackup| backup.damaged.is_none() && backup.compact_revision <= revision;
        let spans = |backup: &&StoredBackup| {
            all().any(|other| other.cluster_uid == backup.cluster_uid && has_begun(other))
        };
        // A restore in place keeps the UID, but its etcd has not had the revisions that it has jumped over.
        let has_had = |backup: &&StoredBackup| {
            let is_same_etcd = |other: &StoredBackup| {
                other.cluster_uid == backup.cluster_uid
                    && other.etcd_cluster_id == backup.etcd_cluster_id
            };
            all().any(|other| is_same_etcd(other) && has_begun(other))
        };
        // Without the manifest, only the distance shows that a restore lies in between.
        let may_span = |backup: &&StoredBackup| {
            backup.damaged.is_some() && backup.revision.abs_diff(revision) < REVISION_JUMP / 2
        };
        let before = all().filter(|backup| backup.revision <= revision);
        let closest = before.min_by_key(|backup| backup.revision.abs_diff(revision));
        reaching()
            .find(has_had)
            .or_else(|| reaching().find(spans))
            .or_else(|| reaching().find(may_span))
            .or(closest)
    }

    /// Says so if `time` lies between the last backup of the cluster `uid` and the oldest one of a later cluster. That
    /// one may have existed then, and retention may have deleted its backups of that time.
    pub(super) fn unknown_at(&self, uid: &str, time: Timestamp) -> Option<String> {
        let last = self.all.iter().find(|backup| backup.cluster_uid == uid)?;
        let next = self
            .all
            .iter()
            .rfind(|backup| backup.cluster_uid != uid && backup.start_time > time)?;
        (last.finish_time < time).then(|| {
            format!(
                "no backup shows which cluster named {} existed at {time}: it is after the last backup of one ({}) and \
                 before the oldest of the next ({})",
                self.cluster,
                describe(last),
                describe(next)
            )
        })
    }

    fn started_empty(&self, newest: &StoredBackup, earlier: &StoredBackup) -> String {
        format!(
            "several clusters named {} have backups: the newest ({}) may have started empty, so your data is probably \
             in an earlier one ({})",
            self.cluster,
            describe(newest),
            describe(earlier)
        )
    }
}

fn describe(backup: &StoredBackup) -> String {
    let obstacle = match &backup.damaged {
        Some(why) if backup.is_unread => format!(", which cannot be read now: {why}"),
        _ => String::new(),
    };
    format!(
        "UID {}, revision {}, at {:.0}{obstacle}",
        backup.cluster_uid, backup.revision, backup.finish_time
    )
}
