//! Takes one backup: chooses a member, skips or refuses the backup if need be, uploads the snapshot, and commits the
//! manifest.
//!
//! At each `fault::point`, tests can inject a crash.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use archive::base::digest::Digest;
use archive::formats::attachments::Files;
use archive::formats::layout::ArchivePath;
use archive::formats::manifest::{Manifest, Reason};
use archive::listing::inventory::Listing;
use archive::stores::Store;
use archive::writing::attempt::Attempt;
use async_trait::async_trait;
use etcd::{MemberId, Window};
use jiff::{SignedDuration, Timestamp};
use tokio_util::sync::CancellationToken;

use super::attachments::{self, Attachments};
use super::handling::Handling;
use super::job::{BackupJob, BackupOutcome, BackupRunner, Progress};
use super::pipeline::{Rate, StreamError, Streamed};
use super::{folder, manifest, member, read_back, stored_objects};
use crate::clock::now;
use crate::cluster_archive::both::CopyArchive;
use crate::error::BackupError;
use crate::lineage::continuity::NewBackup;
use crate::lineage::earlier::{self, BackgroundListing};
use crate::lineage::earlier_database::DatabaseLookup;
use crate::lineage::fingerprints::SampledKeys;
use crate::lineage::rules::before_backup::BeforeBackup;
use crate::lineage::rules::unchanged::{Occasion, Unchanged};
use crate::lineage::unchanged::Comparison;
use crate::lineage::{Operator, Owner, ancestry, compare, history, log_boundary};
use crate::members::EtcdConnection;
use crate::members::cluster_info::ClusterInfoSource;
use crate::members::source::ReachableMember;

/// How long etcd may send nothing.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Takes backups of one cluster.
#[derive(Clone, Debug)]
pub(crate) struct EtcdBackup {
    pub members: EtcdConnection,
    /// Determines the archive.
    pub owner: Owner,
    /// What the operator says about the Cluster, if there is an operator.
    pub cluster_info: ClusterInfoSource,
    /// The second store, to which backups are copied. A new manifest also records which backups were there.
    pub copy: Option<Arc<CopyArchive>>,
    /// The time for which the store locks each backup.
    pub lock: Option<SignedDuration>,
    /// The rate limit for reading from etcd while clients write to it.
    pub rate: Option<Rate>,
    /// Whether to refuse an unencrypted backup after an encrypted one.
    pub guards_encryption: bool,
    /// Whether this is `serve --standalone`, whose default retention deletes only its own backups.
    pub is_service: bool,
    /// The small files, such as Secrets, that are stored beside each snapshot.
    pub attachments: Attachments,
    /// Aborts a running upload and removes what was stored of it.
    pub stop: CancellationToken,
}

/// A backup whose manifest is committed.
struct Written {
    manifest: Manifest,
    /// The SHA-256 of the manifest's bytes.
    digest: Digest,
    /// What was stored under the cluster's name before. `None` if that could not be listed.
    before: Option<Listing>,
}

#[async_trait]
impl BackupRunner for EtcdBackup {
    async fn run(
        &self,
        store: Arc<dyn Store>,
        job: BackupJob,
        progress: Arc<Progress>,
    ) -> Result<BackupOutcome, BackupError> {
        Box::pin(self.take(store, job, progress, Occasion::Scheduled)).await
    }
}

impl EtcdBackup {
    /// Like `run`, but a higher Raft index alone does not count as a change. This is for the first job of a process,
    /// because the start of its change log has just added entries to etcd's Raft log.
    pub(crate) async fn run_beside_new_log(
        &self,
        store: Arc<dyn Store>,
        job: BackupJob,
        progress: Arc<Progress>,
    ) -> Result<BackupOutcome, BackupError> {
        Box::pin(self.take(store, job, progress, Occasion::BesideNewLog)).await
    }

    /// Takes the backup, unless it is a scheduled one and etcd is unchanged. If a member fails to send a good
    /// snapshot, the other members are tried.
    async fn take(
        &self,
        store: Arc<dyn Store>,
        job: BackupJob,
        progress: Arc<Progress>,
        occasion: Occasion,
    ) -> Result<BackupOutcome, BackupError> {
        let (all, mut chosen) = self.choose_member(&job, &[]).await?;
        // A derived UID may have several archives, and the latest one with a backup is used. Only the change log and
        // `serve --standalone` begin a further one, which has no backup at first, and they pass it as `Owner::Known`.
        let begun_archive = None;
        let archive =
            self.owner.current_archive(&*store, chosen.status.cluster_id, begun_archive).await?;
        if self.guards_encryption {
            compare::refuse_unencrypted(&store, &archive).await?;
        }
        let files = self.attachments.read().await;
        let circumstances = self.circumstances(&job, &archive);
        let BeforeBackup { operator, has_derived_uid, .. } = circumstances;
        let history = Box::pin(history::check(circumstances, &*store, &archive, &all)).await?;
        if let Some(newest) = &history.may_suffice {
            let has_current_objects =
                Box::pin(self.has_current_objects(&*store, &archive, newest, &job, &files));
            let mut comparison =
                Comparison { store: &*store, newest, members: &all, has_current_objects };
            if comparison.is_unchanged(Unchanged { occasion, operator, has_derived_uid }).await {
                if !operator.runs_process {
                    // Warn if a restore of `latest` may not select what the user expects, given what is stored under
                    // the cluster's name. An operator reports the data of other UIDs itself.
                    let before = BackgroundListing::start(&store, &archive).finish().await;
                    let new_backup = None;
                    earlier::warn(&store, &archive, before, new_backup).await;
                }
                return Ok(BackupOutcome::Unchanged);
            }
        }
        Box::pin(log_boundary::store(history.boundary, &*store, &archive, &chosen, self.lock))
            .await?;
        let mut failed = Vec::new();
        let Written { manifest, digest, before } = loop {
            let writing = self.write(store.clone(), &archive, &chosen, &job, &files, &progress);
            let error = match Box::pin(writing).await {
                Ok(written) => break written,
                Err(error) => error,
            };
            // Another member has the same data only if there is a leader that it can catch up with.
            // `is_member_fault` covers a damaged snapshot, and any error of etcd except missing permissions.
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
        let key_drop = if operator.runs_process {
            None
        } else {
            // The same warnings as for an unchanged etcd, and one if the local clock differs from the store's.
            earlier::warn(&store, &archive, before, Some(&manifest)).await
        };
        // A backup that may become the only copy of the data is read back. But without an operator, `BeforeRecovery`
        // and `Final` come from the command `once`, which deletes no member afterwards, and whose credentials need not
        // allow reading.
        let skips_read_back =
            !operator.runs_process && matches!(job.reason, Reason::BeforeRecovery | Reason::Final);
        let verified = if Handling::of(job.reason).is_read_back && !skips_read_back {
            Some(read_back::run(&store, &archive, manifest.id, &progress).await?)
        } else {
            None
        };
        Ok(BackupOutcome::Stored { manifest: Box::new(manifest), digest, verified, key_drop })
    }

    fn circumstances(&self, job: &BackupJob, archive: &ArchivePath) -> BeforeBackup {
        BeforeBackup {
            operator: Operator::of(&self.cluster_info, archive),
            reason: job.reason,
            has_derived_uid: matches!(self.owner, Owner::ByEtcd { .. }),
            names_member: job.member.is_some(),
            is_for_log: job.is_for_log(),
        }
    }

    /// Whether the `newest` backup has all that a new one would store besides etcd's data, and can be read.
    async fn has_current_objects(
        &self,
        store: &dyn Store,
        archive: &ArchivePath,
        newest: &Manifest,
        job: &BackupJob,
        files: &Files,
    ) -> bool {
        let info = self.cluster_info.read().await;
        // A service checks between its backups that the store returns their data. Without an operator, only the
        // services `serve --standalone` and `follow` set `job.cluster`.
        let is_service =
            Operator::of(&self.cluster_info, archive).runs_process || job.cluster.is_some();
        // The user's choices about other clusters' data, such as giving it up, must get into a manifest.
        ancestry::has_choices(newest, info.provenance.as_deref())
            && stored_objects::has_files(store, newest, files, info.spec.as_ref()).await
            && (is_service || !stored_objects::is_withheld(store, archive, newest).await)
    }

    fn rate(&self, job: &BackupJob) -> Option<Rate> {
        if Handling::of(job.reason).is_rate_limited { self.rate } else { None }
    }

    /// Returns all members that answer, and the member to take the snapshot from, which is not one of `failed`.
    async fn choose_member(
        &self,
        job: &BackupJob,
        failed: &[MemberId],
    ) -> Result<(Vec<ReachableMember>, ReachableMember), BackupError> {
        // A small HTTP/2 window keeps etcd from sending far ahead of the rate limit.
        let window = if self.rate(job).is_some() { Window::Small } else { Window::Large };
        member::choose(&self.members, &self.cluster_info, job, window, failed).await
    }

    /// Stores a snapshot of `source` and `files` beside it. The manifest comes last, and makes the backup visible.
    async fn write(
        &self,
        store: Arc<dyn Store>,
        archive: &ArchivePath,
        source: &ReachableMember,
        job: &BackupJob,
        files: &Files,
        progress: &Progress,
    ) -> Result<Written, StreamError> {
        let mut listing = BackgroundListing::start(&store, archive);
        let attempt = folder::reserve(&store, archive, &mut listing).await?;
        fault::point("after-attempt");
        let lock_until = self.lock.and_then(|lock| attempt.start().checked_add(lock).ok());
        let uploading = self.upload(&attempt, lock_until, source, progress, self.rate(job));
        let streamed = match uploading.await {
            Ok(streamed) => streamed,
            Err(error) => {
                // Remove what was stored, unless the store's error shows that it may be another writer's.
                attempt.give_up(error.store_error()).await;
                return Err(error);
            }
        };
        fault::point("after-data");
        // Report progress although no more bytes flow, so that the backup does not look stuck.
        progress.next_stage();
        let circumstances = self.circumstances(job, archive);
        let sampled_keys = SampledKeys::new(streamed.key_sample.clone());
        let mut manifest = manifest::build(manifest::Inputs {
            attempt: &attempt,
            archive,
            source,
            streamed,
            job,
            finished: now(),
            lock_until,
            spec: self.cluster_info.read().await.spec,
        });
        manifest.by_service = self.is_service.then_some(true).into();
        manifest::count_keys(&mut manifest, source).await;
        let (log_position, before) =
            tokio::join!(manifest::log_position(&*store, archive, &manifest), listing.finish());
        manifest.log = log_position;
        let on_progress = || progress.next_stage();
        let new = NewBackup {
            store: &store,
            archive,
            manifest: &manifest,
            sampled_keys: &sampled_keys,
            lookup: &DatabaseLookup::new(&on_progress, &self.stop),
            source,
            copy: self.copy.as_deref(),
            operator: circumstances.operator,
            is_idle: &OnceLock::new(),
        };
        // The records relate this backup to those stored before. They tell readers which etcd and which Clusters came
        // earlier, and order the backups of different UIDs without clocks.
        let records = Box::pin(new.records(before.as_ref(), &self.cluster_info)).await;
        let is_encrypted = !store.keys().is_empty();
        let logs_in = self.members.user.is_some() && manifest.auth_enabled;
        if circumstances.can_use_hash(is_encrypted, logs_in) {
            progress.next_stage();
            manifest.keys_hash = Box::pin(new.hash_if_idle()).await;
        }
        records.add_to(&mut manifest);
        let spec = self.cluster_info.read().await.spec;
        // An encrypted backup has the spec as one of its files, because its manifest omits the spec.
        let attached_spec = spec.filter(|_| attachments::include_spec(&*store));
        let files = attachments::with_spec(files, attached_spec.as_ref());
        attempt.attach(&mut manifest, &files).await?;
        // With encryption, this stores the key file for any escrow keys, and turns the manifest into that of an
        // encrypted backup.
        attempt.seal(&mut manifest).await?;
        let digest = attempt.commit(&manifest).await?;
        fault::point("after-manifest");
        Ok(Written { manifest, digest, before })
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

impl From<StreamError> for BackupError {
    fn from(error: StreamError) -> Self {
        Self::new(error.reason(), error)
    }
}
