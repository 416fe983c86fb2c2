//! Takes a backup of a real etcd.

use std::sync::Arc;
use std::time::Duration;

use archive::{
    attachments::Files,
    attempt::Attempt,
    catalogue,
    digest::Digest,
    inventory::Listing,
    keep,
    layout::ArchivePath,
    manifest::{Encryption, Manifest, Reason},
    store::Store,
};
use async_trait::async_trait;
use etcd::{ClusterId, MemberId, Window};
use jiff::{SignedDuration, Timestamp};
use tokio_util::sync::CancellationToken;

use super::attachments::{self, Attachments};
use super::continuity::NewBackup;
use super::earlier::{self, Search};
use super::handling::Handling;
use super::job::{BackupJob, BackupOutcome, BackupRunner, Progress};
use super::owner::Owner;
use super::pipeline::{Rate, StreamError, Streamed};
use super::saved_spec::MemberSettings;
use super::{compare, manifest, read_back};
use crate::clock::now;
use crate::cluster_archive::both::CopyArchive;
use crate::error::BackupError;
use crate::members::EtcdConnection;
use crate::members::choice::{self, Purpose};
use crate::members::cluster_info::ClusterInfoSource;
use crate::members::source::{self, ReachableMember, SourceError};

/// How long etcd may send nothing.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the backup of a survivor waits for other members. The operator has already compared all that answer, and
/// clients wait.
const OTHER_SURVIVORS: Duration = Duration::from_millis(300);

/// Takes backups of one cluster.
#[derive(Clone, Debug)]
pub(crate) struct EtcdBackup {
    pub members: EtcdConnection,
    pub owner: Owner,
    pub cluster_info: ClusterInfoSource,
    /// The second store, whose backups a new one also follows.
    pub copy: Option<Arc<CopyArchive>>,
    /// The time for which the store locks each backup.
    pub lock: Option<SignedDuration>,
    /// The rate limit for reading from etcd while clients write to it.
    pub rate: Option<Rate>,
    /// Whether to refuse an unencrypted backup after an encrypted one.
    pub guards_encryption: bool,
    /// The files that each backup gets.
    pub attachments: Attachments,
    /// Aborts a running upload and removes what was stored of it.
    pub stop: CancellationToken,
}

#[async_trait]
impl BackupRunner for EtcdBackup {
    async fn run(
        &self,
        store: Arc<dyn Store>,
        job: BackupJob,
        progress: Arc<Progress>,
    ) -> Result<BackupOutcome, BackupError> {
        let (all, mut chosen) = self.choose_member(&job, &[]).await?;
        let archive = self.owner.current_archive(&*store, chosen.status.cluster_id, None).await?;
        if self.guards_encryption {
            compare::refuse_unencrypted(&store, &archive).await?;
        }
        let has_no_operator = matches!(self.cluster_info, ClusterInfoSource::None);
        let files = self.attachments.read().await;
        if self.is_unchanged(&*store, &archive, &job, &all, &files).await? {
            if has_no_operator {
                let before = Search::start(&store, &archive).finish().await;
                earlier::warn(&store, &archive, before, None).await;
            }
            return Ok(BackupOutcome::Unchanged);
        }
        let mut failed = Vec::new();
        let (manifest, digest, before) = loop {
            let writing = self.write(store.clone(), &archive, &chosen, &job, &files, &progress);
            let error = match Box::pin(writing).await {
                Ok(written) => break written,
                Err(error) => error,
            };
            // Another member has the same data only if there is a leader that it can catch up with.
            if !error.is_member_fault() || job.member.is_some() || chosen.status.leader.is_none() {
                return Err(error.into());
            }
            failed.push(chosen.status.member_id);
            let Ok((_, other)) = self.choose_member(&job, &failed).await else {
                return Err(error.into());
            };
            tracing::warn!(
                member = chosen.name(),
                other = other.name(),
                "taking the backup from another member: {error}"
            );
            chosen = other;
        };
        if has_no_operator {
            earlier::warn(&store, &archive, before, Some(&manifest)).await;
        }
        // `once` deletes no member afterwards, and its credentials need not allow reading.
        let is_only_stored =
            has_no_operator && matches!(job.reason, Reason::BeforeRecovery | Reason::Final);
        let verified = if Handling::of(job.reason).is_read_back && !is_only_stored {
            Some(read_back::run(&store, &archive, manifest.id, &progress).await?)
        } else {
            None
        };
        Ok(BackupOutcome::Stored { manifest: Box::new(manifest), digest, verified })
    }
}

impl EtcdBackup {
    /// Whether a scheduled backup has nothing new to store. Fails if this etcd seems to be another cluster than the one
    /// in the archive. That is possible without an operator: then only the ID of etcd tells clusters apart, and after a
    /// restore the revisions may be lower than in the newest backup.
    async fn is_unchanged(
        &self,
        store: &dyn Store,
        archive: &ArchivePath,
        job: &BackupJob,
        all: &[ReachableMember],
        files: &Files,
    ) -> Result<bool, BackupError> {
        let is_scheduled = job.reason == Reason::Scheduled;
        let is_by_etcd = matches!(self.owner, Owner::ByEtcd { .. });
        let has_no_operator =
            matches!(self.cluster_info, ClusterInfoSource::None) && job.member.is_none();
        if !is_scheduled && !is_by_etcd && !has_no_operator {
            return Ok(false);
        }
        let listed = catalogue::list(store, archive).await?;
        let newest = compare::retried(|| compare::newest_in(store, &listed)).await;
        let Some(newest) = newest.flatten() else { return Ok(false) };
        let needs_spec = self.attached_spec(store).await.is_some();
        if let Some(why) =
            compare::why_lower_revision(&newest, all).filter(|_| has_no_operator && !is_by_etcd)
        {
            let advice = "was it restored from an earlier backup? Pass a new --uid NAME, so that its backups count as \
                          the newer ones";
            return Err(BackupError::permanent("OtherCluster", format!("{why}: {advice}")));
        }
        let mut why_other = compare::why_other_cluster(&newest, all);
        if let (None, Some(member)) = (&why_other, all.first())
            && has_no_operator
            && !job.is_for_log()
        {
            let checked = compare::retried(|| compare::why_behind_log(store, archive, member));
            let Some(why) = checked.await else { return Ok(false) };
            why_other = why;
        }
        match why_other {
            Some(why) if is_by_etcd && job.reason != Reason::BeforeRecovery => {
                let advice = "is this another etcd with the same cluster ID, or a restored one? Pass --uid NAME to \
                              keep its backups separate from the existing ones";
                Err(BackupError::permanent("OtherCluster", format!("{why}: {advice}")))
            }
            Some(why) => {
                tracing::warn!("etcd is behind its own backups: {why}");
                Ok(false)
            }
            None if !Encryption::is_current(newest.encryption().as_ref(), &store.keys()) => {
                Ok(false)
            }
            None if newest.lineage().is_some_and(|it| it.is_provisional) => Ok(false),
            None if !is_scheduled || !compare::is_unchanged(&newest, all) => Ok(false),
            None if !Box::pin(attachments::are_stored(store, &newest, files, needs_spec)).await => {
                Ok(false)
            }
            None if Box::pin(self.has_other_settings(store, &newest)).await => Ok(false),
            // A service checks this between its backups.
            None if has_no_operator
                && job.cluster.is_none()
                && compare::is_withheld(store, archive, &newest).await =>
            {
                Ok(false)
            }
            None => Ok(!is_by_etcd || compare::has_same_keys(&newest, all).await),
        }
    }

    async fn has_other_settings(&self, store: &dyn Store, newest: &Manifest) -> bool {
        let Some(spec) = self.cluster_info.read().await.spec else { return false };
        MemberSettings::of(&spec).differ_from(store, newest).await.unwrap_or(true)
    }

    /// The manifest of an encrypted backup omits the spec, so it is attached.
    async fn attached_spec(&self, store: &dyn Store) -> Option<serde_json::Value> {
        self.cluster_info.read().await.spec.filter(|_| !store.keys().is_empty())
    }

    /// The ID of the etcd cluster that the snapshot must be from, if it is known. The ID in the order comes first.
    /// The one in the configuration file may be outdated: a recovery gives the cluster another ID. So it is ignored
    /// before a recovery.
    async fn expected_cluster(&self, job: &BackupJob) -> Option<ClusterId> {
        if job.cluster.is_some() || job.reason == Reason::BeforeRecovery {
            return job.cluster;
        }
        self.cluster_info.read().await.etcd_cluster_id
    }

    fn rate(&self, job: &BackupJob) -> Option<Rate> {
        if Handling::of(job.reason).is_rate_limited { self.rate } else { None }
    }

    /// Gives all members that answer, and the one to take the snapshot from. Leaves out the `failed` members.
    async fn choose_member(
        &self,
        job: &BackupJob,
        failed: &[MemberId],
    ) -> Result<(Vec<ReachableMember>, ReachableMember), BackupError> {
        let mut members = self.cluster_info.with_announced_endpoints(&self.members);
        if let Some(url) = &job.member {
            (members.endpoints, members.server_name) = (vec![url.clone()], None);
        }
        let window = if self.rate(job).is_some() { Window::Small } else { Window::Large };
        let is_chosen_by_operator =
            job.reason == Reason::BeforeRecovery && job.member.is_some() && job.cluster.is_some();
        let others = is_chosen_by_operator.then_some(OTHER_SURVIVORS);
        let found = members.find_within(self.expected_cluster(job).await, window, others).await;
        let mut all = found.map_err(|problem| {
            // The caller has named a member of another cluster.
            let is_final = problem.reason == "OtherCluster" && job.member.is_some();
            BackupError { is_final, ..problem }
        })?;
        all.retain(|one| !failed.contains(&one.status.member_id));
        let handling = Handling::of(job.reason);
        let purpose =
            if job.member.is_some() { handling.named_member } else { handling.any_member };
        let chosen = choice::choose(&all, purpose, job.member.as_deref()).map_err(|error| {
            match job.member {
                // The caller has named this member, so no other member may take its place.
                Some(_) => BackupError::permanent(error.reason(), error),
                None => error.into(),
            }
        })?;
        let others: &[ReachableMember] = if job.member.is_some() { &[] } else { &all };
        let chosen = up_to_date(chosen, others, purpose).await?.clone();
        tracing::info!(member = chosen.name(), url = chosen.url, reason = ?job.reason, "taking a backup");
        Ok((all, chosen))
    }

    /// Also returns what was stored under the cluster's name before, if that could be listed.
    async fn write(
        &self,
        store: Arc<dyn Store>,
        archive: &ArchivePath,
        source: &ReachableMember,
        job: &BackupJob,
        files: &Files,
        progress: &Progress,
    ) -> Result<(Manifest, Digest, Option<Listing>), StreamError> {
        let attempt = Attempt::begin(store.clone(), archive.clone(), now()).await?;
        fault::point("after-attempt");
        let search = Search::start(&store, archive);
        let lock_until = self.lock.and_then(|lock| attempt.start().checked_add(lock).ok());
        let uploading = self.upload(&attempt, lock_until, source, progress, self.rate(job));
        let streamed = match uploading.await {
            Ok(streamed) => streamed,
            Err(error) => {
                attempt.give_up(error.store_error()).await;
                return Err(error);
            }
        };
        fault::point("after-data");
        progress.next_stage();
        // etcd blocks writes while it computes the hash, so it is only requested if later scheduled backups need it.
        let keys_hash = match (&self.owner, job.reason) {
            (Owner::ByEtcd { .. }, Reason::Scheduled) => {
                compare::hash(source, streamed.checked.contents.revision).await
            }
            _ => None,
        };
        let mut manifest = manifest::build(manifest::Parts {
            attempt: &attempt,
            archive,
            source,
            streamed,
            job,
            finished: now(),
            lock_until,
            keys_hash,
            spec: self.cluster_info.read().await.spec,
        });
        let (place, before) =
            tokio::join!(manifest::place(&*store, archive, &manifest), search.finish());
        manifest.log = place;
        let has_operator = !matches!(self.cluster_info, ClusterInfoSource::None);
        let new = NewBackup {
            store: &store,
            archive,
            manifest: &manifest,
            source,
            copy: self.copy.as_deref(),
            has_operator,
        };
        let lineage = Box::pin(new.lineage(before.as_ref())).await;
        if let Some(before) = &before {
            let follows = earlier::follows(archive, before, self.copy.as_deref(), &lineage);
            manifest.set_follows(&Box::pin(follows).await);
        }
        manifest.set_lineage(&lineage);
        let files = attachments::with_spec(files, self.attached_spec(&*store).await.as_ref());
        attempt.attach(&mut manifest, &files).await?;
        attempt.seal(&mut manifest).await?;
        // Write the hold before the manifest, so that an earlier release never lists the log's first backup without its
        // hold.
        if job.is_for_log() {
            keep::begin_hold(&*store, archive, manifest.id, now()).await?;
        }
        let digest = attempt.commit(&manifest).await?;
        fault::point("after-manifest");
        Ok((manifest, digest, before))
    }

    /// Uploads the data; the object is complete when this returns.
    async fn upload(
        &self,
        attempt: &Attempt,
        lock_until: Option<Timestamp>,
        source: &ReachableMember,
        progress: &Progress,
        rate: Option<Rate>,
    ) -> Result<Streamed, StreamError> {
        let snapshot = source.client.snapshot(IDLE_TIMEOUT).await?;
        progress.expect_bytes(snapshot.total_bytes());
        let snapshot = futures::stream::try_unfold(snapshot, |mut snapshot| async {
            Ok(snapshot.next().await?.map(|bytes| (bytes, snapshot)))
        });
        Box::pin(super::upload::run(attempt, snapshot, lock_until, progress, rate, &self.stop))
            .await
    }
}

/// Gives the chosen member once it has all acknowledged writes. If that fails, gives the leader if it is among the
/// others.
async fn up_to_date<'a>(
    chosen: &'a ReachableMember,
    others: &'a [ReachableMember],
    purpose: Purpose,
) -> Result<&'a ReachableMember, SourceError> {
    if purpose != Purpose::Regular && chosen.status.leader.is_none() {
        return Ok(chosen);
    }
    let is_up_to_date = |one: &'a ReachableMember| async move {
        let result = source::wait_until_up_to_date(one).await;
        if let Err(error) = &result {
            tracing::warn!(member = one.name(), %error, "the member cannot confirm that it has all writes");
        }
        result.is_ok()
    };
    match choice::first(&choice::by_preference(chosen, others), is_up_to_date).await {
        Some(one) => Ok(one),
        // After the loss of the quorum this is the best copy that is left.
        None if matches!(purpose, Purpose::QuorumLost | Purpose::LastCopy) => Ok(chosen),
        None => Err(source::why_unconfirmed(chosen).await),
    }
}

impl From<StreamError> for BackupError {
    fn from(error: StreamError) -> Self {
        Self::new(error.reason(), error)
    }
}
