//! Asks etcd and the change log whether a new backup simply continues an earlier one.

use std::sync::Arc;
use std::time::Duration;

use api::internal::Progress;
use archive::{
    digest::Digest,
    layout::{ArchivePath, OUTSIDE_KUBERNETES},
    log::RunInfo,
    manifest::{Manifest, Reason},
    store::Store,
};
use archive_reader::Inventory;
use encryption::KeyId;
use etcd::{Fingerprint, MemberId};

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
    /// The second store.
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

    pub(super) async fn continues(
        &self,
        previous: &Manifest,
        stored: &Inventory,
    ) -> archive::Result<bool> {
        let has_broken = !self.has_id_of(previous)
            || !self.is_managed() && has_lost_majority(&voters(previous), &voters(self.manifest))
            || self.is_behind(previous).await
            || self.has_other_keys_than(previous).await;
        Ok(!has_broken && !self.has_log_restarted_since(previous, stored).await?)
    }

    /// Asks etcd again, because another process may have taken `previous` during this backup.
    async fn is_behind(&self, previous: &Manifest) -> bool {
        let earlier = Progress::new(previous.revision, previous.raft_applied_index);
        let is_lower = |now: Progress| now.gone_back_from(earlier).is_some();
        let own = Progress::new(self.manifest.revision, self.manifest.raft_applied_index);
        if self.may_lack_quorum() || !is_lower(own) {
            return false;
        }
        let client = &self.source.client;
        match (client.moment(READ_TIMEOUT).await, client.status().await) {
            (Ok(moment), Ok(status)) => is_lower(Progress::new(moment.revision, status.raft_index)),
            _ => is_lower(Progress::at(self.manifest.revision)),
        }
    }

    /// Notices an etcd with the same IDs that has already passed the earlier one's revision.
    async fn has_other_keys_than(&self, previous: &Manifest) -> bool {
        let Some(stored) = previous.lineage().and_then(|lineage| lineage.sample) else {
            return false;
        };
        let key = previous.encryption().map(|encryption| encryption.key);
        self.sample(previous.revision, key).await.is_some_and(|live| live != stored)
    }

    /// Whether the change log has found another history.
    async fn has_log_restarted_since(
        &self,
        previous: &Manifest,
        stored: &Inventory,
    ) -> archive::Result<bool> {
        for run in stored.runs_of(self.archive).iter().map(|stored| stored.run.id) {
            let seen = previous
                .follows()
                .and_then(|it| it.seen(self.archive.uid())?.log)
                .map(|end| end.run);
            let known = seen.or(previous.log.as_ref().map(|place| place.run));
            if known.map_or(run.start() < previous.id.start(), |known| run <= known) {
                continue;
            }
            match RunInfo::read(&**self.store, self.archive, run).await {
                Ok(info) if info.is_other_history() => return Ok(true),
                Err(error @ (archive::Error::Timeout(_) | archive::Error::Unavailable(_))) => {
                    return Err(error);
                }
                // No restore uses a run that cannot be read.
                _ => {}
            }
        }
        Ok(false)
    }

    /// A hash of the first keys at a revision. With a key it is a MAC, so that nobody can test a guess against it. `None`
    /// if etcd has compacted the revision or refuses the read.
    pub(super) async fn sample(&self, revision: u64, key: Option<KeyId>) -> Option<Digest> {
        if self.is_managed() || self.may_lack_quorum() {
            return None;
        }
        let pages = self.source.client.pages(b"", revision.max(1).try_into().ok()?);
        let first = pages.between(b"", None, SAMPLED_KEYS).next().await.ok()?.unwrap_or_default();
        let fingerprints = first.into_iter().map(Fingerprint::from);
        let bytes: Vec<u8> = fingerprints.flat_map(|it| [it.key, it.hash]).flatten().collect();
        match key {
            Some(key) => self.store.keys().sign(key, "lineage/sample", &bytes).map(Digest::from),
            None => Some(Digest::of(&bytes)),
        }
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
