//! Compares a new snapshot with the previous backup.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Result, bail};
use archive::base::digest::Digest;
use archive::formats::layout::ArchivePath;
use archive::formats::log::RunInfo;
use archive::formats::manifest::{Fingerprints, LiveKey, Manifest, Reason};
use archive::stores::Store;
use archive_reader::{Backup, Inventory};
use async_trait::async_trait;
use encryption::KeyId;
use etcd::{Error, Fingerprint, MemberId, current_revision};

use super::compare::{position, readable};
use super::driver::{Source, decide};
use super::earlier_database::DatabaseLookup;
use super::fingerprints::{Evidence, ReadKeys, SampledKeys};
use super::logged_keys::LogPart;
use super::operator::Operator;
use super::rules::Finding;
use super::rules::after_snapshot::{AfterSnapshot, Check, Verdict};
use crate::cluster_archive::both::CopyArchive;
use crate::members::source::ReachableMember;

/// How many of etcd's first keys the sample covers.
const SAMPLED_KEYS: u16 = 32;
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// A backup that is about to be committed.
pub(crate) struct NewBackup<'a> {
    pub(crate) store: &'a Arc<dyn Store>,
    pub(crate) archive: &'a ArchivePath,
    pub(crate) manifest: &'a Manifest,
    /// The member that sent the snapshot.
    pub(crate) source: &'a ReachableMember,
    /// The keys that were picked from the snapshot for its fingerprints. The manifest's sample does not use them.
    pub(crate) sampled_keys: &'a SampledKeys,
    /// Looks keys up in the database of an earlier backup.
    pub(crate) lookup: &'a DatabaseLookup<'a>,
    pub(crate) copy: Option<&'a CopyArchive>,
    pub(crate) operator: Operator,
    /// Whether etcd was still at the snapshot's revision when its first keys were read.
    pub(crate) is_idle: &'a OnceLock<bool>,
}

impl NewBackup<'_> {
    pub(super) fn has_cluster_id_of(&self, previous: &Manifest) -> bool {
        previous.cluster.etcd_cluster_id == self.manifest.cluster.etcd_cluster_id
    }

    pub(super) fn rule(&self) -> AfterSnapshot {
        let status = &self.source.status;
        AfterSnapshot {
            operator: self.operator,
            may_lack_quorum: status.leader.is_none()
                || matches!(self.manifest.reason, Reason::BeforeRecovery | Reason::Final),
            can_read_linearizably: status.leader.is_some() && !status.is_learner,
        }
    }

    /// Whether this backup is from the same history as the earlier `backup`, whose manifest is `previous`. `stored` is
    /// what the store holds under the cluster's name.
    pub(super) async fn continues(
        &self,
        backup: &Backup,
        previous: &Manifest,
        stored: &Inventory,
    ) -> Result<bool> {
        let mut pair = Pair { new: self, backup, previous, stored, uncovered: Vec::new() };
        match decide(self.rule(), &mut pair).await? {
            // The manifest then records that the check is incomplete, and the next backup repeats it.
            Verdict::MayLag => {
                bail!("the member is behind the last backup, and may only be lagging")
            }
            verdict => Ok(verdict == Verdict::Continues),
        }
    }

    /// Whether the change log has found another history since the `previous` backup. It then starts a marked run.
    async fn has_log_restarted_since(
        &self,
        previous: &Manifest,
        stored: &Inventory,
    ) -> Result<bool> {
        // The last run that was listed when `previous` was taken (`follows` records that listing), or else the run that
        // has the revision of `previous`. Without either, the start times decide.
        let seen = previous.follows.valid().and_then(|it| it.seen(self.archive.uid())?.log);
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
            if info.as_ref().is_some_and(|info| info.is_other_history) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Reads the keys for the fingerprints from the member's own data, which needs no quorum. `None` for a managed etcd,
    /// or if etcd refuses the reads.
    pub(super) async fn live_keys(&self) -> Result<Option<&ReadKeys>> {
        if self.operator.manages_etcd() {
            return Ok(None);
        }
        Ok(unless_refused(
            self.sampled_keys.read(&self.source.client, self.manifest.revision).await,
        )?)
    }

    /// Whether etcd has a key that cannot be from the history of the change log after the `earlier` backup. That backup
    /// may be almost empty, because it is often taken before the application starts. Only the log then has the data.
    async fn contradicts_log(&self, earlier: &Backup, stored: &Inventory) -> Result<bool> {
        let after = earlier.id.revision();
        let mut listed = stored.runs_of(&earlier.archive).iter().flat_map(|it| &it.run.pieces);
        // Skip the listing below if no piece is newer than the backup.
        if listed.all(|piece| piece.name.last <= after) {
            return Ok(false);
        }
        let Some(sampled) = self.live_keys().await? else { return Ok(false) };
        let Some(log) = LogPart::after(&**self.store, earlier).await? else { return Ok(false) };
        // The few keys in `sampled` may all be newer than the log, so add some that are not.
        let (client, revision) = (&self.source.client, self.manifest.revision);
        let created = self.sampled_keys.created_in(&log.revisions, client, revision).await;
        // If etcd refuses the reads for good, go on without these keys.
        let created = unless_refused(created)?.unwrap_or_default();
        let keys = [sampled.live.as_slice(), &created].concat();
        Ok(log.contradicts(&**self.store, &earlier.archive, &keys).await?)
    }

    /// The fingerprints for this backup's manifest. They are absent if the keys were not read.
    pub(super) async fn fingerprints(&self) -> Option<Fingerprints> {
        let live = self.live_keys().await.ok()??;
        self.sampled_keys.fingerprints(&**self.store, live)
    }

    /// The [`sample`] for this backup's manifest.
    pub(super) async fn sample(&self) -> Result<Option<Digest>> {
        if !self.rule().compares_first_keys() {
            return Ok(None);
        }
        let key = self.store.keys().current();
        let revision = self.manifest.revision;
        let Some(first) = sample(&**self.store, self.source, revision, key).await? else {
            return Ok(None);
        };
        self.is_idle.get_or_init(|| first.current_revision == Some(revision));
        Ok(first.hash)
    }
}

/// The new backup and an earlier one, as in [`NewBackup::continues`].
struct Pair<'a> {
    new: &'a NewBackup<'a>,
    backup: &'a Backup,
    previous: &'a Manifest,
    stored: &'a Inventory,
    /// The keys that only the earlier backup's database can confirm.
    uncovered: Vec<LiveKey>,
}

#[async_trait]
impl Source for Pair<'_> {
    type Check = Check;
    type Error = anyhow::Error;

    async fn fetch(&mut self, check: Check) -> Result<Finding> {
        let Self { new, backup, previous, stored, .. } = *self;
        let NewBackup { store, manifest, source, sampled_keys, lookup, .. } = *new;
        let client = &source.client;
        let differs = match check {
            Check::ClusterId => !new.has_cluster_id_of(previous),
            Check::Voters => has_lost_majority(&voters(previous), &voters(manifest)),
            Check::Snapshot => {
                return Ok(position(
                    manifest.revision,
                    Some(manifest.raft_applied_index),
                    previous,
                )
                .0);
            }
            Check::Present => {
                let moment = unless_refused(client.moment(READ_TIMEOUT).await)?;
                let status = unless_refused(client.status().await)?;
                let Some((moment, status)) = moment.zip(status) else {
                    return Ok(Finding::Unknown);
                };
                return Ok(position(moment.revision, Some(status.raft_index), previous).0);
            }
            Check::FirstKeys => has_other_keys(&**store, source, previous).await?,
            Check::LogRuns => new.has_log_restarted_since(previous, stored).await?,
            Check::Fingerprints => {
                let Some(live) = new.live_keys().await? else { return Ok(Finding::Agrees) };
                let comparing = sampled_keys.compare(&**store, client, live, previous, manifest);
                match unless_refused(Box::pin(comparing).await)? {
                    Some(Evidence::Contradiction) => true,
                    Some(Evidence::Inconclusive(keys)) => {
                        self.uncovered = keys;
                        return Ok(Finding::Unknown);
                    }
                    Some(Evidence::NoContradiction) | None => false,
                }
            }
            Check::Database => {
                lookup.contradicts(store, backup, std::mem::take(&mut self.uncovered)).await?
            }
            Check::LoggedKeys => Box::pin(new.contradicts_log(backup, stored)).await?,
        };
        Ok(Finding::agrees_if(!differs))
    }
}

/// Whether etcd's first keys, at the revision of `previous`, differ from that backup's sample. This detects another
/// etcd with the same IDs that has already reached that revision. False if either hash is unavailable.
pub(crate) async fn has_other_keys(
    store: &dyn Store,
    member: &ReachableMember,
    previous: &Manifest,
) -> Result<bool> {
    let Some(stored) = previous.lineage.valid().and_then(|lineage| lineage.sample) else {
        return Ok(false);
    };
    let key = previous.encryption.valid().map(|encryption| encryption.key);
    let live = sample(store, member, previous.revision, key).await?;
    Ok(live.and_then(|live| live.hash).is_some_and(|live| live != stored))
}

struct FirstKeys {
    /// `None` if the key file lacks the encryption key.
    hash: Option<Digest>,
    current_revision: Option<u64>,
}

/// A hash of the first keys at a revision. With an encryption `key` it is a MAC, so that nobody can test a guess
/// against it. `None` if etcd has compacted the revision or refuses the read.
async fn sample(
    store: &dyn Store,
    member: &ReachableMember,
    revision: u64,
    key: Option<KeyId>,
) -> Result<Option<FirstKeys>> {
    // To etcd, revision 0 would mean the current one.
    let pages = member.client.pages(b"", revision.max(1).try_into()?);
    let (from_first_key, no_end) = (b"", None);
    let mut pages = pages.between(from_first_key, no_end, SAMPLED_KEYS);
    let Some(first) = unless_refused(pages.next().await)? else { return Ok(None) };
    let key_hashes = first.into_iter().flatten().map(Fingerprint::from);
    let bytes: Vec<u8> = key_hashes.flat_map(|it| [it.key, it.hash]).flatten().collect();
    let hash = match key {
        Some(key) => store.keys().sign(key, "lineage/sample", &bytes).map(Digest::from),
        None => Some(Digest::of(&bytes)),
    };
    Ok(Some(FirstKeys { hash, current_revision: current_revision(&pages) }))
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
