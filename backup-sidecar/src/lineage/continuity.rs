//! Decides whether a new backup continues the history of the previous backup.
//!
//! A *history* is one etcd for as long as its revisions continue. A restore or a loss of data begins a new history, but
//! can keep the cluster ID. So the members, the revision and the change log (the writes stored between backups) are
//! checked too. Without an operator, keys are also compared, in three ways:
//!
//! - A manifest's *sample* is one hash of the first keys. It can be checked until etcd compacts that revision.
//! - Its [`Fingerprints`] are hashes of single keys, which can still be checked after a compaction.
//! - [`super::logged_keys`] looks single keys up in the change log.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use api::internal::Progress;
use archive::{
    digest::Digest,
    internal::{Extensions, Field, Fingerprints},
    layout::{ArchivePath, OUTSIDE_KUBERNETES},
    log::RunInfo,
    manifest::{Manifest, Reason},
    store::Store,
};
use archive_reader::{Backup, Inventory};
use encryption::KeyId;
use etcd::{Error, Fingerprint, MemberId};

use super::compare::readable;
use super::earlier_database::DatabaseLookup;
use super::fingerprints::{Evidence, ReadKeys, SampledKeys};
use crate::cluster_archive::both::CopyArchive;
use crate::members::source::ReachableMember;

/// How many of etcd's first keys the sample covers.
const SAMPLED_KEYS: u16 = 32;
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// A backup that is about to be committed.
pub(crate) struct NewBackup<'a> {
    pub(crate) store: &'a Arc<dyn Store>,
    /// The folder with the backups of this cluster's UID.
    pub(crate) archive: &'a ArchivePath,
    pub(crate) manifest: &'a Manifest,
    /// The member that sent the snapshot.
    pub(crate) source: &'a ReachableMember,
    /// The keys that were picked from the snapshot for its fingerprints. The manifest's sample does not use them.
    pub(crate) sampled_keys: &'a SampledKeys,
    /// Looks keys up in the database of an earlier backup.
    pub(crate) lookup: &'a DatabaseLookup<'a>,
    /// The second store, to which backups are copied.
    pub(crate) copy: Option<&'a CopyArchive>,
    /// Whether this process is a Cluster's sidecar. `is_managed` also covers other commands that back up a Cluster.
    pub(crate) has_operator: bool,
}

impl NewBackup<'_> {
    /// Whether the etcd belongs to a Cluster of the operator: this process is its sidecar, or was given a Kubernetes
    /// namespace. It then needs fewer checks, because the operator tracks the members and each new cluster ID, and
    /// reports the data of other UIDs.
    pub(super) fn is_managed(&self) -> bool {
        self.has_operator || self.archive.namespace() != OUTSIDE_KUBERNETES
    }

    pub(super) fn has_cluster_id_of(&self, previous: &Manifest) -> bool {
        previous.cluster.etcd_cluster_id == self.manifest.cluster.etcd_cluster_id
    }

    /// Whether the source may have no quorum, as before a recovery or a deletion. Such a member may lag behind, and
    /// cannot answer a linearizable read.
    pub(super) fn may_lack_quorum(&self) -> bool {
        self.source.status.leader.is_none()
            || matches!(self.manifest.reason, Reason::BeforeRecovery | Reason::Final)
    }

    /// Whether this backup is from the same history as the earlier `backup`, whose manifest is `previous`. `stored` is
    /// what the store holds under the cluster's name.
    pub(super) async fn continues(
        &self,
        backup: &Backup,
        previous: &Manifest,
        stored: &Inventory,
    ) -> Result<bool> {
        let extensions = Extensions::of(previous);
        let has_broken = !self.has_cluster_id_of(previous)
            || !self.is_managed() && has_lost_majority(&voters(previous), &voters(self.manifest))
            || self.is_behind(previous).await?
            || self.compares_sample()
                && has_other_keys(&**self.store, self.source, previous).await?
            || self.has_log_restarted_since(previous, &extensions, stored).await?
            || Box::pin(self.contradicts(backup, previous)).await?
            || Box::pin(self.contradicts_log(backup, stored)).await?;
        Ok(!has_broken)
    }

    /// Whether etcd has a lower revision or Raft index than the `previous` backup.
    async fn is_behind(&self, previous: &Manifest) -> Result<bool> {
        let earlier = Progress::new(previous.revision, previous.raft_applied_index);
        // Either counter suffices.
        let is_behind_previous = |now: Progress| now.gone_back_from(earlier).is_some();
        let of_snapshot = Progress::new(self.manifest.revision, self.manifest.raft_applied_index);
        if !is_behind_previous(of_snapshot) {
            return Ok(false);
        }
        if self.may_lack_quorum() {
            // A managed member is assumed to lag, because the operator also backs up such members. For others, a lower
            // Raft index alone proves nothing, and `contradicts` decides by comparing keys.
            let is_only_raft_index_lower = self.manifest.revision >= previous.revision;
            if self.is_managed() || is_only_raft_index_lower {
                return Ok(false);
            }
            // Only the linearizable read below can tell a member that lags from an emptied etcd. This error does not
            // fail the backup: its manifest records that the check is incomplete, and the next backup repeats it.
            let status = &self.source.status;
            let can_read_linearizably = status.leader.is_some() && !status.is_learner;
            ensure!(
                can_read_linearizably,
                "the member is behind the last backup, and may only be lagging"
            );
        }
        // Another process may have taken `previous` after this snapshot, so ask etcd for its present state.
        let client = &self.source.client;
        // `moment` is a linearizable read of the revision. If etcd refuses either call, the snapshot's revision
        // decides. If only its Raft index is lower, the member may just lag, so the other checks of `continues` decide.
        let moment = unless_refused(client.moment(READ_TIMEOUT).await)?;
        let status = unless_refused(client.status().await)?;
        let now =
            moment.zip(status).map(|(it, status)| Progress::new(it.revision, status.raft_index));
        let without_raft_index = Progress::at(self.manifest.revision);
        Ok(is_behind_previous(now.unwrap_or(without_raft_index)))
    }

    /// Whether the change log has found another history since the `previous` backup. The log then starts a new *run*
    /// (an uninterrupted part), and marks that run.
    async fn has_log_restarted_since(
        &self,
        previous: &Manifest,
        extensions: &Extensions,
        stored: &Inventory,
    ) -> Result<bool> {
        // The last run that was listed when `previous` was taken (`follows` records that listing), or else the run that
        // has the revision of `previous`. Without either, the start times decide.
        let seen = extensions.follows.valid().and_then(|it| it.seen(self.archive.uid())?.log);
        let last_known_run =
            seen.map(|end| end.run).or(previous.log.as_ref().map(|place| place.run));
        for run in stored.runs_of(self.archive).iter().map(|stored| stored.run.id) {
            let is_before_previous = match last_known_run {
                Some(known) => run <= known,
                None => run.start() < previous.id.start(),
            };
            if is_before_previous {
                continue;
            }
            // `readable` gives `None` for a lasting error, such as damage or a missing key. No restore uses such a run.
            let info = readable(RunInfo::read(&**self.store, self.archive, run).await)?;
            if info.as_ref().is_some_and(RunInfo::is_other_history) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether this backup gets a sample, and is checked against that of the previous backup. Reading it needs a quorum.
    fn compares_sample(&self) -> bool {
        !self.is_managed() && !self.may_lack_quorum()
    }

    /// Reads the keys for the fingerprints from the member's own data, which needs no quorum. `None` for a managed etcd,
    /// or if etcd refuses the reads.
    pub(super) async fn live_keys(&self) -> Result<Option<&ReadKeys>> {
        if self.is_managed() {
            return Ok(None);
        }
        Ok(unless_refused(
            self.sampled_keys.read(&self.source.client, self.manifest.revision).await,
        )?)
    }

    /// Whether etcd has a key that cannot be from the history of the earlier `backup`. The fingerprints in its
    /// manifest, `previous`, decide. If they cannot, its database is downloaded.
    async fn contradicts(&self, backup: &Backup, previous: &Manifest) -> Result<bool> {
        // `is_behind` has accepted the lower revision, as when another process took `previous` after this snapshot.
        // Keys may have been deleted in between, so they prove nothing.
        if previous.revision > self.manifest.revision {
            return Ok(false);
        }
        let Some(live) = self.live_keys().await? else { return Ok(false) };
        let (store, client) = (self.store, &self.source.client);
        let comparing = self.sampled_keys.compare(&**store, client, live, previous, self.manifest);
        match unless_refused(Box::pin(comparing).await)? {
            Some(Evidence::Contradiction) => Ok(true),
            Some(Evidence::Inconclusive(keys)) => {
                self.lookup.contradicts(store, backup, keys).await
            }
            Some(Evidence::NoContradiction) | None => Ok(false),
        }
    }

    /// The fingerprints for this backup's manifest. They are absent if the keys were not read.
    pub(super) async fn fingerprints(&self) -> Field<Fingerprints> {
        let Ok(Some(live)) = self.live_keys().await else { return Field::Absent };
        self.sampled_keys.fingerprints(&**self.store, live).map_or(Field::Absent, Field::Valid)
    }

    /// The [`sample`] for this backup's manifest.
    pub(super) async fn sample(&self) -> Result<Option<Digest>> {
        if !self.compares_sample() {
            return Ok(None);
        }
        let key = self.store.keys().current();
        sample(&**self.store, self.source, self.manifest.revision, key).await
    }
}

/// Whether etcd's first keys, at the revision of `previous`, differ from that backup's sample. This detects another
/// etcd with the same IDs that has already reached that revision. False if either hash is unavailable.
pub(crate) async fn has_other_keys(
    store: &dyn Store,
    member: &ReachableMember,
    previous: &Manifest,
) -> Result<bool> {
    let extensions = Extensions::of(previous);
    let Some(stored) = extensions.lineage.valid().and_then(|lineage| lineage.sample) else {
        return Ok(false);
    };
    let key = extensions.encryption.valid().map(|encryption| encryption.key);
    let live = sample(store, member, previous.revision, key).await?;
    Ok(live.is_some_and(|live| live != stored))
}

/// A hash of the first keys at a revision. With an encryption `key` it is a MAC, so that nobody can test a guess
/// against it. `None` if etcd has compacted the revision or refuses the read, or if the key file lacks `key`.
async fn sample(
    store: &dyn Store,
    member: &ReachableMember,
    revision: u64,
    key: Option<KeyId>,
) -> Result<Option<Digest>> {
    // To etcd, revision 0 would mean the current one.
    let pages = member.client.pages(b"", revision.max(1).try_into()?);
    let (from_first_key, no_end) = (b"", None);
    let first = pages.between(from_first_key, no_end, SAMPLED_KEYS).next().await;
    let Some(first) = unless_refused(first)? else { return Ok(None) };
    let key_hashes = first.into_iter().flatten().map(Fingerprint::from);
    let bytes: Vec<u8> = key_hashes.flat_map(|it| [it.key, it.hash]).flatten().collect();
    Ok(match key {
        Some(key) => store.keys().sign(key, "lineage/sample", &bytes).map(Digest::from),
        None => Some(Digest::of(&bytes)),
    })
}

/// Turns a lasting refusal by etcd into `Ok(None)`, because the next backup would get the same. Temporary errors stay,
/// including those for which `is_wait` is true, such as a missing leader or a busy etcd.
pub(crate) fn unless_refused<T>(read: Result<T, Error>) -> Result<Option<T>, Error> {
    match read {
        Err(error)
            if error.is_wait()
                || matches!(error, Error::Timeout(_) | Error::Unreachable { .. }) =>
        {
            Err(error)
        }
        read => Ok(read.ok()),
    }
}

/// Whether most of the earlier voters are gone. A member restarted with `--force-new-cluster` keeps its IDs and its
/// data, so nothing else shows that.
pub(crate) fn has_lost_majority(earlier: &[MemberId], present: &[MemberId]) -> bool {
    earlier.iter().filter(|id| !present.contains(id)).count() > earlier.len() / 2
}

pub(super) fn voters(manifest: &Manifest) -> Vec<MemberId> {
    let voters = manifest.members.iter().filter(|member| !member.is_learner);
    voters.map(|member| MemberId(member.id.0)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_is_unknown_and_a_lasting_refusal_is_not_retried() {
        for error in [Error::Timeout("reading".into()), Error::NoLeader, Error::Busy] {
            assert!(unless_refused::<()>(Err(error)).is_err());
        }
        for error in [Error::Compacted, Error::AuthRequired("permission denied".into())] {
            assert_eq!(unless_refused::<()>(Err(error)), Ok(None));
        }
    }
}
