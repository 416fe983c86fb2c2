//! Asks etcd and the change log whether a new backup simply continues an earlier one.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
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
use super::earlier_database::Lookup;
use super::fingerprints::{Evidence, ReadKeys, SampledKeys};
use crate::cluster_archive::both::CopyArchive;
use crate::members::source::ReachableMember;

const SAMPLED_KEYS: u16 = 32;
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// A backup that is about to be committed.
pub(super) struct NewBackup<'a> {
    pub(super) store: &'a Arc<dyn Store>,
    pub(super) archive: &'a ArchivePath,
    pub(super) manifest: &'a Manifest,
    pub(super) source: &'a ReachableMember,
    pub(super) sampled_keys: &'a SampledKeys,
    pub(super) lookup: &'a Lookup<'a>,
    /// The copy.
    pub(super) copy: Option<&'a CopyArchive>,
    pub(super) has_operator: bool,
}

impl NewBackup<'_> {
    /// The operator vouches for the members and for each new cluster ID, and reports other UIDs as later data.
    pub(super) fn is_managed(&self) -> bool {
        self.has_operator || self.archive.namespace() != OUTSIDE_KUBERNETES
    }

    pub(super) fn has_id_of(&self, previous: &Manifest) -> bool {
        previous.cluster.etcd_cluster_id == self.manifest.cluster.etcd_cluster_id
    }

    /// The last copy of a cluster may lag behind, and cannot answer a linearizable read.
    pub(super) fn may_lack_quorum(&self) -> bool {
        self.source.status.leader.is_none()
            || matches!(self.manifest.reason, Reason::BeforeRecovery | Reason::Final)
    }

    /// `previous` is the manifest of `backup`.
    pub(super) async fn continues(
        &self,
        backup: &Backup,
        previous: &Manifest,
        stored: &Inventory,
    ) -> Result<bool> {
        let extensions = Extensions::of(previous);
        let has_broken = !self.has_id_of(previous)
            || !self.is_managed() && has_lost_majority(&voters(previous), &voters(self.manifest))
            || self.is_behind(previous).await?
            || self.is_sampled() && has_other_keys(&**self.store, self.source, previous).await?
            || self.has_log_restarted_since(previous, &extensions, stored).await?
            || Box::pin(self.contradicts(backup, previous)).await?;
        Ok(!has_broken)
    }

    /// Asks etcd again, because another process may have taken `previous` during this backup.
    async fn is_behind(&self, previous: &Manifest) -> Result<bool> {
        let earlier = Progress::new(previous.revision, previous.raft_applied_index);
        let is_lower = |now: Progress| now.gone_back_from(earlier).is_some();
        let own = Progress::new(self.manifest.revision, self.manifest.raft_applied_index);
        if self.may_lack_quorum() || !is_lower(own) {
            return Ok(false);
        }
        let client = &self.source.client;
        let moment = answer(client.moment(READ_TIMEOUT).await)?;
        let status = answer(client.status().await)?;
        let now =
            moment.zip(status).map(|(it, status)| Progress::new(it.revision, status.raft_index));
        Ok(is_lower(now.unwrap_or_else(|| Progress::at(self.manifest.revision))))
    }

    /// Whether the change log has found another history.
    async fn has_log_restarted_since(
        &self,
        previous: &Manifest,
        extensions: &Extensions,
        stored: &Inventory,
    ) -> Result<bool> {
        let seen = extensions.follows.valid().and_then(|it| it.seen(self.archive.uid())?.log);
        let known = seen.map(|end| end.run).or(previous.log.as_ref().map(|place| place.run));
        for run in stored.runs_of(self.archive).iter().map(|stored| stored.run.id) {
            if known.map_or(run.start() < previous.id.start(), |known| run <= known) {
                continue;
            }
            // No restore uses a run that cannot be read.
            let info = readable(RunInfo::read(&**self.store, self.archive, run).await)?;
            if info.as_ref().is_some_and(RunInfo::is_other_history) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_sampled(&self) -> bool {
        !self.is_managed() && !self.may_lack_quorum()
    }

    /// `None` if the backup is not sampled, or if etcd refuses the reads.
    pub(super) async fn live_keys(&self) -> Result<Option<&ReadKeys>> {
        if !self.is_sampled() {
            return Ok(None);
        }
        Ok(answer(self.sampled_keys.read(&self.source.client, self.manifest.revision).await)?)
    }

    async fn contradicts(&self, backup: &Backup, previous: &Manifest) -> Result<bool> {
        // Another process has taken it during this backup, so it may lack keys that this one has.
        if previous.revision > self.manifest.revision {
            return Ok(false);
        }
        let Some(live) = self.live_keys().await? else { return Ok(false) };
        let (store, client) = (self.store, &self.source.client);
        let comparing = self.sampled_keys.compare(&**store, client, live, previous, self.manifest);
        match answer(Box::pin(comparing).await)? {
            Some(Evidence::Contradiction) => Ok(true),
            Some(Evidence::Inconclusive(keys)) => {
                self.lookup.contradicts(store, backup, keys).await
            }
            Some(Evidence::NoContradiction) | None => Ok(false),
        }
    }

    /// The fingerprints for this backup's manifest. If etcd has not answered, its lineage is provisional.
    pub(super) async fn fingerprints(&self) -> Field<Fingerprints> {
        let Ok(Some(live)) = self.live_keys().await else { return Field::Absent };
        self.sampled_keys.fingerprints(&**self.store, live).map_or(Field::Absent, Field::Valid)
    }

    /// The [`sample`] for this backup's manifest.
    pub(super) async fn sample(&self) -> Result<Option<Digest>> {
        if !self.is_sampled() {
            return Ok(None);
        }
        let key = self.store.keys().current();
        sample(&**self.store, self.source, self.manifest.revision, key).await
    }
}

/// Notices an etcd with the same IDs that has already reached the earlier one's revision.
pub(super) async fn has_other_keys(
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

/// A hash of the first keys at a revision. With a key it is a MAC, so that nobody can test a guess against it. `None`
/// if etcd has compacted the revision or refuses the read.
async fn sample(
    store: &dyn Store,
    member: &ReachableMember,
    revision: u64,
    key: Option<KeyId>,
) -> Result<Option<Digest>> {
    let pages = member.client.pages(b"", revision.max(1).try_into()?);
    let first = pages.between(b"", None, SAMPLED_KEYS).next().await;
    let Some(first) = answer(first)? else { return Ok(None) };
    let fingerprints = first.into_iter().flatten().map(Fingerprint::from);
    let bytes: Vec<u8> = fingerprints.flat_map(|it| [it.key, it.hash]).flatten().collect();
    Ok(match key {
        Some(key) => store.keys().sign(key, "lineage/sample", &bytes).map(Digest::from),
        None => Some(Digest::of(&bytes)),
    })
}

/// `None` if etcd refuses the read, as it would for the next backup. Fails if it has not answered.
fn answer<T>(read: Result<T, Error>) -> Result<Option<T>, Error> {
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

/// Whether most of the earlier voters are gone. A member that is forced to become a new cluster keeps its IDs and its
/// data, so nothing else shows that.
pub(crate) fn has_lost_majority(earlier: &[MemberId], present: &[MemberId]) -> bool {
    earlier.iter().filter(|id| !present.contains(id)).count() > earlier.len() / 2
}

fn voters(manifest: &Manifest) -> Vec<MemberId> {
    let voters = manifest.members.iter().filter(|member| !member.is_learner);
    voters.map(|member| MemberId(member.id.0)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_is_unknown_and_a_lasting_refusal_is_not_retried() {
        for error in [Error::Timeout("reading".into()), Error::NoLeader, Error::Busy] {
            assert!(answer::<()>(Err(error)).is_err());
        }
        for error in [Error::Compacted, Error::AuthRequired("permission denied".into())] {
            assert_eq!(answer::<()>(Err(error)), Ok(None));
        }
    }
}
