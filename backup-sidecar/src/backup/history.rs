//! Answers two questions before a backup: does etcd continue its archive, and has anything changed since?
//!
//! The single checks are in [`compare`]. This module chooses the ones that a job needs.
//!
//! An *archive* is the folder with the backups of one UID. The UID is that of a Cluster, is chosen by the user, or is
//! *derived* from etcd's cluster ID. The *change log* stores etcd's writes between backups. The *newest* backup is the
//! undamaged one with the highest revision, and of several such the one that started last.

use archive::{
    attachments::Files,
    catalogue,
    internal::Extensions,
    layout::ArchivePath,
    log,
    manifest::{Encryption, Manifest, Reason},
    store::Store,
};

use super::attachments;
use super::job::BackupJob;
use super::saved_spec::MemberSettings;
use crate::error::BackupError;
use crate::lineage::continuity::has_other_keys;
use crate::lineage::{compare, log_end};
use crate::members::source::ReachableMember;

/// How etcd relates to what its archive holds. Each text says in what respect etcd is behind.
pub(super) enum History {
    /// Nothing was compared: the job does not need it, there is no readable backup, or the check has failed. The caller
    /// then takes the backup.
    Unknown,
    /// etcd is not behind the archive's newest backup.
    Continues { newest: Box<Manifest> },
    /// etcd has passed the end of the change log, but with other changes. Its backup begins another history, after
    /// the log's `last_run`.
    OtherChanges { last_run: log::RunId },
    /// etcd has a lower revision under a UID that the user chose. A new backup would count as an older one.
    LowerRevision(String),
    /// etcd is behind, and only its cluster ID ties it to the archive. Two clusters can have the same ID.
    MaybeOtherCluster(String),
    /// etcd is behind, but a UID ties it to the archive, or its data must be stored before a recovery.
    Behind(String),
}

/// What makes a scheduled backup worth storing.
#[derive(Clone, Copy, Debug)]
pub(super) enum Changes {
    /// Any entry in etcd's Raft log.
    Any,
    /// A write, an upgrade or other members. This is enough while a change log runs, because it orders a backup itself
    /// when etcd's users change.
    OfData,
}

/// An etcd, and the archive that a job would back it up to.
pub(super) struct Comparison<'a> {
    pub store: &'a dyn Store,
    pub archive: &'a ArchivePath,
    pub job: &'a BackupJob,
    /// All members that answer. Where the first is asked, any would do.
    pub members: &'a [ReachableMember],
    /// Whether this is the sidecar of a Cluster.
    pub has_operator: bool,
    /// Whether the archive's UID is made from etcd's cluster ID.
    pub has_derived_uid: bool,
}

impl Comparison<'_> {
    /// Whether an operator or the job says which etcd is meant. Otherwise it is whichever answers at the endpoints.
    fn is_etcd_identified(&self) -> bool {
        self.has_operator || self.job.member.is_some()
    }

    /// Compares etcd with the newest backup and with the end of the change log.
    pub(super) async fn history(&self) -> Result<History, BackupError> {
        let Self { store, archive, job, members, has_derived_uid, .. } = *self;
        let is_etcd_identified = self.is_etcd_identified();
        // The caller uses the result to skip or to refuse the backup. It skips only scheduled ones, and refuses none if
        // both etcd and its UID are certain.
        if job.reason != Reason::Scheduled && is_etcd_identified && !has_derived_uid {
            return Ok(History::Unknown);
        }
        let listed = catalogue::list(store, archive).await?;
        let newest = compare::retried(|| compare::newest_in(store, &listed)).await;
        let Some(newest) = newest.flatten() else { return Ok(History::Unknown) };
        if !is_etcd_identified
            && !has_derived_uid
            && let Some(why) = compare::why_lower_revision(&newest, members)
        {
            return Ok(History::LowerRevision(why));
        }
        // Unlike `why_lower_revision`, this also finds a lower Raft index.
        if let Some(why) = compare::why_other_cluster(&newest, members) {
            return Ok(self.behind(why));
        }
        // The change log's writer compares its end with etcd itself. It has done so before it requests a backup
        // (`is_for_log`), and a Cluster's sidecar leaves the comparison to it. For `once --member`, the runner compares
        // before it writes. If etcd is behind, it records a restore in the log instead of refusing the backup.
        // Only a member with a leader can resend its changes.
        let with_leader = members.iter().find(|member| member.status.leader.is_some());
        if !is_etcd_identified
            && !job.is_for_log()
            && let Some(member) = with_leader.or(members.first())
        {
            let checked = compare::retried(|| self.contradiction_in_log(member, &newest));
            if let Some(history) = checked.await.unwrap_or(Some(History::Unknown)) {
                return Ok(history);
            }
        }
        Ok(History::Continues { newest: Box::new(newest) })
    }

    /// Compares etcd with the end of the change log. `None` if nothing there contradicts it. A log that may not be
    /// listed counts as empty.
    async fn contradiction_in_log(
        &self,
        member: &ReachableMember,
        newest: &Manifest,
    ) -> Result<Option<History>, BackupError> {
        let Self { store, archive, .. } = *self;
        let runs = compare::readable(log::list(store, archive).await)?.unwrap_or_default();
        if let Some(why) = compare::why_behind_runs(&runs, member).await? {
            return Ok(Some(self.behind(why)));
        }
        // Up to the newest backup, the new backup's keys are compared instead (see `continuity`).
        let has_later_changes = log_end::last_revision(&runs) > Some(newest.revision);
        let has_other_changes =
            has_later_changes && log_end::has_other_changes(store, archive, &runs, member).await?;
        let last_run = runs.last().filter(|_| has_other_changes);
        Ok(last_run.map(|run| History::OtherChanges { last_run: run.id }))
    }

    /// Classifies an etcd that is behind its archive. The caller refuses the backup for `MaybeOtherCluster`, and only
    /// warns for `Behind`.
    fn behind(&self, why: String) -> History {
        if self.has_derived_uid && self.job.reason != Reason::BeforeRecovery {
            History::MaybeOtherCluster(why)
        } else {
            History::Behind(why)
        }
    }

    /// Whether etcd has no [`Changes::OfData`] since the `newest` backup. A change of etcd's users takes no revision,
    /// so this also requires that the change log can notice one, by comparing etcd's auth revision with the backup's.
    async fn has_same_data(&self, newest: &Manifest) -> bool {
        let Some(first) = self.members.first() else { return false };
        // `has_stayed_at` requires that the backup lists the member, and has its revision and etcd version.
        self.members.len() == newest.members.len()
            && self.members.iter().all(|member| compare::has_stayed_at(newest, member))
            && compare::can_compare_users(newest, first).await
    }

    /// Whether a new backup would add nothing to the `newest` one. `files` are its *attachments*: small files, such as
    /// Secrets, that are stored beside the snapshot. `spec` is the Cluster's spec, if there is one.
    /// The checks that need no request come first.
    pub(super) async fn is_unchanged(
        &self,
        newest: &Manifest,
        files: &Files,
        spec: Option<&serde_json::Value>,
        changes: Changes,
    ) -> bool {
        let Self { store, archive, job, members, has_operator, has_derived_uid } = *self;
        let Extensions { attachments: attached, encryption, lineage, .. } = Extensions::of(newest);
        // `valid()` returns a field of the manifest only if it is present and well-formed.
        let has_current_encryption = Encryption::is_current(encryption.valid(), &store.keys());
        // The *lineage* records which etcd came before this one. It is provisional if the newest backup could not tell,
        // and only a new backup completes it.
        let is_provisional = lineage.valid().is_some_and(|lineage| lineage.is_provisional);
        // `compare::is_unchanged` also requires the same Raft index, which `has_same_data` does not.
        let is_same = compare::is_unchanged(newest, members)
            || matches!(changes, Changes::OfData) && Box::pin(self.has_same_data(newest)).await;
        if !has_current_encryption || is_provisional || !is_same {
            return false;
        }
        // An encrypted backup has the spec as an attachment, because its manifest omits the spec.
        let needs_spec = spec.is_some() && attachments::include_spec(store);
        let attached = attached.valid();
        if !Box::pin(attachments::are_stored(store, newest, attached, files, needs_spec)).await {
            return false;
        }
        // A rebuild uses the stored spec. Only its TLS and volume settings must be current, because they cannot simply
        // be edited once the cluster has data. A failed read of the stored spec counts as a change.
        if let Some(settings) = spec.map(MemberSettings::of)
            && Box::pin(settings.differ_from(store, newest)).await.unwrap_or(true)
        {
            return false;
        }
        // Without an operator, only the services `serve --standalone` and `follow` set `job.cluster`.
        let is_service = has_operator || job.cluster.is_some();
        // A backup whose data the store does not return must be replaced. A service checks that between its backups.
        if !is_service && compare::is_withheld(store, archive, newest).await {
            return false;
        }
        // Another cluster with the same ID can also have the same revision and Raft index, so compare a hash of the
        // keys in etcd. With a derived UID, scheduled backups record a hash of all keys for this. Otherwise the hash
        // covers the first few. A Cluster's backups have none and pass, because the operator tracks its members.
        if has_derived_uid {
            return compare::has_same_keys(newest, members).await;
        }
        // The keys are read at the backup's revision, which only the most advanced member is sure to have reached.
        let Some(member) = members.iter().max_by_key(|member| member.status.raft_applied_index)
        else {
            return false;
        };
        matches!(Box::pin(has_other_keys(store, member, newest)).await, Ok(false))
    }
}
