//! The environment of the scheduler in tests.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ::archive::base::digest::Digest;
use ::archive::deleting::retention;
use ::archive::formats::layout::{ArchivePath, BackupId, DATA};
use ::archive::formats::manifest::{
    Cluster, Counts, EtcdId, FORMAT, Field, GZIP, Manifest, Raw, Reason, Source, Stored,
};
use ::archive::stores::objects::Objects;
use ::archive::stores::{Put, Store};
use api::decisions::recoverability::{Case, Facts, Gap, Members, Recoverability, Writer, judge};
use api::resources::spec::BackupPolicy;
use api::sidecar_protocol::evidence::StoreCheck;
use api::sidecar_protocol::{BackupOrder, BackupRequest, Report, SidecarStatus};
use async_trait::async_trait;
use bytes::Bytes;
use futures::TryStreamExt;
use jiff::{SignedDuration, Timestamp};
use prometheus_client::registry::Registry;
use schedule::{Cron, Schedule};
use serde_json::Map;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::failing_store::{FailingStore, Faults};
use crate::backup::job::{BackupJob, BackupOutcome, BackupRunner, Progress};
use crate::checks::Checks;
use crate::clock::Clock;
use crate::cluster_archive::both::CopyArchive;
use crate::error::BackupError;
use crate::metrics::Metrics;
use crate::scheduler::{
    Command, Open, Refusal, Scheduler, SchedulerContext, SharedLog, SharedState,
};

/// `plums` in gzip.
pub(crate) const GZIPPED: &[u8] = b"\x1f\x8b\x08\x00\x00\x00\x00\x00\x02\x03\x2b\xc8\x29\xcd\x2d\
    \x06\x00\xbe\xc0\x65\x05\x05\x00\x00\x00";

pub(crate) const START: &str = "2026-11-24T10:00:00Z";

/// The result of an attempt.
#[derive(Clone, Debug)]
pub(crate) enum Act {
    /// Stores a backup after this time with progress.
    Store(Duration),
    /// Finds no change.
    Unchanged,
    Fail(BackupError),
    /// Never ends and makes no progress.
    Hang,
}

/// Takes backups with the prepared results, one after the other, and repeats the last.
#[derive(Debug)]
pub(crate) struct FakeRunner {
    pub(crate) acts: Mutex<VecDeque<Act>>,
    /// The attempts so far, with their start by the wall clock.
    pub(crate) taken: Mutex<Vec<(Timestamp, BackupJob)>>,
    /// That of the last attempt.
    pub(crate) progress: Mutex<Arc<Progress>>,
    at_once: AtomicU64,
    pub(crate) most_at_once: AtomicU64,
    /// Of the next backup.
    pub(crate) revision: AtomicU64,
    /// The number of keys in the next backup.
    pub(crate) keys: AtomicU64,
    archive: ArchivePath,
    clock: Clock,
}

/// Counts running attempts, also if they are dropped.
struct AtOnce<'a>(&'a AtomicU64);

impl Drop for AtOnce<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

#[async_trait]
impl BackupRunner for FakeRunner {
    async fn run(
        &self,
        store: Arc<dyn Store>,
        job: BackupJob,
        progress: Arc<Progress>,
    ) -> Result<BackupOutcome, BackupError> {
        let now = self.at_once.fetch_add(1, Ordering::SeqCst) + 1;
        let _at_once = AtOnce(&self.at_once);
        self.most_at_once.fetch_max(now, Ordering::SeqCst);
        self.taken.lock().unwrap().push((self.clock.now(), job.clone()));
        *self.progress.lock().unwrap() = progress.clone();
        let act = {
            let mut acts = self.acts.lock().unwrap();
            if acts.len() > 1 { acts.pop_front().unwrap() } else { acts[0].clone() }
        };
        match act {
            Act::Store(time) => self.store(&*store, job, &progress, time).await,
            Act::Unchanged => Ok(BackupOutcome::Unchanged),
            Act::Fail(problem) => Err(problem),
            Act::Hang => std::future::pending().await,
        }
    }
}

impl FakeRunner {
    async fn store(
        &self,
        store: &dyn Store,
        job: BackupJob,
        progress: &Progress,
        time: Duration,
    ) -> Result<BackupOutcome, BackupError> {
        let started = self.clock.now();
        let end = Instant::now() + time;
        while Instant::now() < end {
            let left = end - Instant::now();
            tokio::time::sleep(left.min(Duration::from_secs(10))).await;
            progress.add_received(1);
        }
        let revision = self.revision.fetch_add(1, Ordering::SeqCst);
        let mut manifest = manifest(&self.archive, revision, started, self.clock.now());
        manifest.reason = job.reason;
        manifest.counts.live_keys = Some(self.keys.load(Ordering::SeqCst));
        let is_read_back = job.reason == Reason::BeforeUpgrade;
        manifest.request = job.request;
        let digest = put(store, &self.archive, &manifest, Bytes::from_static(GZIPPED)).await;
        let verified = is_read_back.then(|| self.clock.now());
        Ok(BackupOutcome::Stored { manifest: Box::new(manifest), digest, verified, key_drop: None })
    }
}

/// Stores a backup with these compressed bytes.
pub(crate) async fn put(
    store: &dyn Store,
    archive: &ArchivePath,
    manifest: &Manifest,
    data: Bytes,
) -> Digest {
    let mut upload = store.begin_upload(&archive.data(manifest.id).unwrap(), None).await.unwrap();
    upload.write(data).await.unwrap();
    upload.finish().await.unwrap();
    let bytes = manifest.to_bytes().unwrap();
    let key = archive.manifest(manifest.id).unwrap();
    assert_eq!(store.put_if_absent(&key, bytes.clone(), None).await.unwrap(), Put::Created);
    Digest::of(&bytes)
}

pub(crate) fn manifest(
    archive: &ArchivePath,
    revision: u64,
    started: Timestamp,
    finished: Timestamp,
) -> Manifest {
    let unknown = Map::new;
    Manifest {
        format: FORMAT,
        id: BackupId::new(revision, started),
        cluster: Cluster {
            namespace: archive.namespace().into(),
            name: archive.cluster().into(),
            uid: archive.uid().into(),
            etcd_cluster_id: EtcdId(0xcdf81),
            unknown: unknown(),
        },
        source: Source {
            member: "kv-0001".into(),
            member_id: EtcdId(0x8e9e),
            etcd_version: "3.5.15".into(),
            cluster_version: Some("3.5.0".into()),
            storage_version: None,
            unknown: unknown(),
        },
        revision,
        compact_revision: 1,
        raft_applied_index: revision + 40,
        started,
        finished,
        raw: Raw { size: 5, sha256: Digest::of(b"plums"), unknown: unknown() },
        stored: Stored {
            object: DATA.into(),
            size: 25,
            sha256: Digest::of(GZIPPED),
            encodings: vec![GZIP.into()],
            unknown: unknown(),
        },
        counts: Counts::default(),
        members: Vec::new(),
        reason: Reason::Scheduled,
        request: None,
        keys_hash: None,
        log: None,
        auth_enabled: false,
        locked_until: None,
        spec: None,
        ancestry: Field::default(),
        attachments: Field::default(),
        auth_revision: Field::default(),
        by_service: Field::default(),
        encryption: Field::default(),
        file: Field::default(),
        fingerprints: Field::default(),
        follows: Field::default(),
        lineage: Field::default(),
        unknown: unknown(),
    }
}

/// The world, with a scheduler in it.
pub(crate) struct World {
    pub(crate) runner: Arc<FakeRunner>,
    pub(crate) store: Arc<Objects>,
    /// The faults of the scheduler's store; `store` has none.
    pub(crate) faults: Arc<Faults>,
    pub(crate) archive: ArchivePath,
    pub(crate) clock: Clock,
    /// Seconds by which the wall clock is ahead of the uptime.
    pub(crate) jump: Arc<AtomicI64>,
    pub(crate) shared: SharedState,
    pub(crate) copy: Option<Arc<CopyArchive>>,
    pub(crate) log: SharedLog,
    pub(crate) keys: encryption::Keys,
    /// How often opening the store still fails.
    pub(crate) closed: Arc<AtomicU64>,
    pub(crate) schedule: Schedule,
    pub(crate) is_suspended: bool,
    pub(crate) max_backups: u32,
    pub(crate) is_read_only: bool,
    pub(crate) commands: mpsc::Sender<Command>,
    stop: CancellationToken,
    scheduler: Option<JoinHandle<()>>,
}

impl World {
    /// Backups are due every half hour and take a second. There are none so far, and the scheduler does not run yet.
    pub(crate) fn new() -> Self {
        let archive = ArchivePath::new("shop", "kv", "0e1f-77").unwrap();
        let jump = Arc::new(AtomicI64::new(0));
        let (begin, start, ahead) =
            (Instant::now(), START.parse::<Timestamp>().unwrap(), jump.clone());
        let clock = Clock::new(move || {
            let uptime = SignedDuration::try_from(begin.elapsed()).unwrap();
            start + uptime + SignedDuration::from_secs(ahead.load(Ordering::SeqCst))
        });
        let runner = Arc::new(FakeRunner {
            acts: Mutex::new([Act::Store(Duration::from_secs(1))].into()),
            taken: Mutex::default(),
            progress: Mutex::default(),
            at_once: AtomicU64::new(0),
            most_at_once: AtomicU64::new(0),
            revision: AtomicU64::new(100),
            keys: AtomicU64::new(0),
            archive: archive.clone(),
            clock: clock.clone(),
        });
        Self {
            runner,
            store: Arc::new(Objects::memory()),
            faults: Arc::default(),
            archive,
            shared: SharedState::new(clock.now()),
            copy: None,
            log: SharedLog::default(),
            keys: encryption::Keys::default(),
            clock,
            jump,
            closed: Arc::new(AtomicU64::new(0)),
            schedule: Schedule::Interval(SignedDuration::from_mins(30)),
            is_suspended: false,
            max_backups: 0,
            is_read_only: false,
            commands: mpsc::channel(1).0,
            stop: CancellationToken::new(),
            scheduler: None,
        }
    }

    pub(crate) fn cron(mut self, text: &str) -> Self {
        self.schedule = Schedule::Cron(Cron::new(text, "UTC").unwrap());
        self
    }

    pub(crate) fn acts(self, acts: impl IntoIterator<Item = Act>) -> Self {
        *self.runner.acts.lock().unwrap() = acts.into_iter().collect();
        self
    }

    /// Starts a scheduler that knows nothing but what is in the store.
    pub(crate) fn start(&mut self) {
        if let Some(scheduler) = self.scheduler.take() {
            scheduler.abort();
        }
        self.shared = SharedState::new(self.clock.now());
        self.shared.checks = Checks::new(self.clock.clone());
        self.shared.copy.clone_from(&self.copy);
        self.shared.log = self.log.clone();
        self.stop = CancellationToken::new();
        let (send, commands) = mpsc::channel(64);
        self.commands = send;
        let policy = retention::Policy {
            max_backups: Some(self.max_backups),
            ..retention::Policy::default()
        };
        let context = SchedulerContext {
            keys: self.keys.clone(),
            schedule: self.schedule.clone(),
            spread: crate::scheduler::Spread::default(),
            is_suspended: self.is_suspended,
            retention: policy,
            archive: self.archive.clone(),
            url: "s3://bucket/prefix?region=eu".into(),
            open: self.opener(),
            runner: (!self.is_read_only).then(|| self.runner.clone() as Arc<dyn BackupRunner>),
            clock: self.clock.clone(),
            metrics: Metrics::register(&mut Registry::default()),
        };
        let scheduler = Scheduler::new(context, self.shared.clone(), commands, self.stop.clone());
        self.scheduler = Some(tokio::spawn(scheduler.run()));
    }

    fn opener(&self) -> Open {
        let store = Arc::new(FailingStore { store: self.store.clone(), hook: self.faults.clone() });
        let closed = self.closed.clone();
        Box::new(move || {
            let left = closed.load(Ordering::SeqCst);
            closed.store(left.saturating_sub(1), Ordering::SeqCst);
            let store = store.clone() as Arc<dyn Store>;
            let opened = if left == 0 {
                Ok(store)
            } else {
                Err(::archive::Error::Unavailable("connection refused".into()))
            };
            Box::pin(async { opened })
        })
    }

    pub(crate) async fn pass(&self, time: Duration) {
        tokio::time::sleep(time).await;
    }

    pub(crate) async fn minutes(&self, minutes: u64) {
        self.pass(Duration::from_secs(60 * minutes)).await;
    }

    /// The start times of attempts: `10:00:01`.
    pub(crate) fn times(&self) -> Vec<String> {
        let taken = self.runner.taken.lock().unwrap();
        taken.iter().map(|(time, _)| time.strftime("%H:%M:%S").to_string()).collect()
    }

    pub(crate) fn attempts(&self) -> usize {
        self.runner.taken.lock().unwrap().len()
    }

    pub(crate) fn status(&self) -> SidecarStatus {
        self.shared.status.current()
    }

    /// What the operator makes of the status. `before` is the reason that it has reported until now.
    pub(crate) fn verdict(&self, members: Members, before: Option<&str>) -> Recoverability {
        let case = Case {
            report: &Report::from(self.status()),
            policy: &BackupPolicy::default(),
            facts: Facts { is_suspended: self.is_suspended, ..Facts::default() },
            writer: Writer::Sidecar(members),
            last_success: None,
            deadline: None,
            before,
        };
        judge(case, self.clock.now())
    }

    /// The problems, and then those that are still within their delay.
    pub(crate) fn gaps(&self) -> Vec<Gap> {
        let verdict = self.verdict(Members::Running, None);
        [verdict.problems, verdict.pending].concat()
    }

    pub(crate) fn store_check(&self) -> StoreCheck {
        self.status().protection.unwrap().evidence.unwrap().store.unwrap()
    }

    pub(crate) async fn order(&self, id: &str, reason: &str) -> Result<BackupRequest, Refusal> {
        let order = BackupOrder { reason: reason.into(), ..BackupOrder::default() };
        let (reply, answer) = oneshot::channel();
        self.commands
            .send(Command::Order { id: id.into(), order, needed_for: None, reply })
            .await
            .unwrap();
        answer.await.unwrap()
    }

    pub(crate) async fn now(&self) -> Result<BackupId, Refusal> {
        let (reply, answer) = oneshot::channel();
        self.commands.send(Command::BackupNow { reply }).await.unwrap();
        answer.await.unwrap()
    }

    pub(crate) async fn erase(&self) -> Result<(), Refusal> {
        let (reply, answer) = oneshot::channel();
        self.commands.send(Command::DeleteArchive { reply }).await.unwrap();
        answer.await.unwrap()
    }

    /// Sends the stop signal.
    pub(crate) fn stop(&self) {
        self.stop.cancel();
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.scheduler.as_ref().unwrap().is_finished()
    }

    /// The names of the notes that protect the backup for a reader.
    pub(crate) async fn notes(&self, id: BackupId) -> Vec<String> {
        let folder = self.archive.backup(id.start()).unwrap();
        let all: Vec<_> = self.store.list(&folder).try_collect().await.unwrap();
        let names = all.into_iter().map(|entry| entry.key.to_string());
        names.filter(|name| name.contains("/wanted-")).collect()
    }

    pub(crate) async fn stored(&self) -> usize {
        ::archive::listing::catalogue::list(&*self.store, &self.archive).await.unwrap().len()
    }
}
