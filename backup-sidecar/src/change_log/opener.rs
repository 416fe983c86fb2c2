//! Opens a watch on a member, and begins the run that receives its changes. [`LogStart`] decides whether that run
//! continues the log.

use std::sync::Arc;
use std::time::Duration;

use archive::formats::layout::ArchivePath;
use archive::formats::log::{Place, Position, RunId, RunInfo};
use archive::formats::manifest::EtcdId;
use archive::stores::Store;
use async_trait::async_trait;
use etcd::{ClusterId, MemberClient};
use jiff::Timestamp;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{
    follow::{Follower, Output},
    interruption::{Ending, Interruption},
    lag::Backlog,
    overload::Overloads,
    pack::Event,
    run::Run,
    snapshots::BackupRequests,
};
use crate::checks::Subject;
use crate::clock::{now, run_id::new_id};
use crate::lineage::log_start::{
    begin::{RestartReason, Written, begin_at},
    idle,
    memory::{LaterBackup, Memory},
    stored_keys::{self, later_backup},
    tail,
};
use crate::lineage::{
    Operator, Owner,
    destination::{Destination, is_superseded},
    driver::{Source, decide},
    log_end::{resend::DeliveryLimit, warn_unchecked},
    present::{Present, present},
    rules::Finding,
    rules::log_start::{Check, LogStart, Start},
};
use crate::members::source::ReachableMember;

/// Opens the watches for one archive.
pub(super) struct Opener {
    pub(super) operator: Operator,
    pub(super) owner: Owner,
    pub(super) archive: ArchivePath,
    pub(super) store: Arc<dyn Store>,
    pub(super) output: Output,
    pub(super) snapshots: BackupRequests,
    pub(super) memory: Memory,
    pub(super) overloads: Overloads,
    pub(super) allowed_lag: Duration,
    pub(super) delivery_limit: DeliveryLimit,
}

impl Opener {
    /// Reads where the stored log ends, unless that is known.
    pub(super) async fn find_end(&mut self) -> Result<(), Interruption> {
        if self.memory.end.is_none() {
            let (newest, tail) = tail::read(&*self.store, &self.archive).await?;
            self.memory.note_stored(newest, tail);
        }
        Ok(())
    }

    /// Opens a watch that continues at the end of the log, or restarts the log.
    pub(super) async fn open(
        &mut self,
        member: &ReachableMember,
    ) -> Result<Follower, Interruption> {
        let client = &member.client;
        // Read before etcd's state, so that the backup is older than that state.
        let later = Box::pin(later_backup(&*self.store, &self.archive, &self.memory)).await;
        let asked = Instant::now();
        let present = present(client).await?;
        let latency = asked.elapsed();
        self.memory.note_later_backup(later, &present);
        let rule = LogStart { operator: self.operator };
        let mut opening =
            Opening { opener: self, member, present, later, follower: None, why: None };
        let (start, keys) = decide(rule, &mut opening).await?;
        // Without another reason, the keys have differed.
        let why = opening.why.unwrap_or(RestartReason::OtherChanges);
        let mut continued = opening.follower.filter(|_| start == Start::Continue);
        if start == Start::ContinueIdleRun
            && let Some((run, written)) = idle::end(&self.memory, &present)
        {
            continued = Some(Follower::begin(client.clone(), written).await?);
            self.link_to(run, &written).await?;
            self.memory.note_opened(written);
        }
        let mut follower = match continued {
            Some(follower) => Box::pin(self.go_on(follower, &present, keys)).await,
            None => Box::pin(self.restart(client, ClusterId(present.cluster), why)).await,
        }?;
        follower.expect_latency(latency);
        Ok(follower)
    }

    /// Waits until all received changes are stored. Returns `None` if the packer has ended.
    pub(super) async fn flush(&self) -> Option<u64> {
        let (reply, answer) = oneshot::channel();
        self.output.events.send(Event::Flush(reply)).await.ok()?;
        answer.await.ok()
    }

    /// Watches from shortly before the end of the log, and compares the resent changes with it.
    async fn watch_after(
        &mut self,
        client: &MemberClient,
        written: Written,
    ) -> Result<Result<Follower, RestartReason>, Interruption> {
        let comparing = Follower::go_on(
            client.clone(),
            written,
            &self.memory.positions,
            &mut self.delivery_limit,
        );
        match Box::pin(comparing).await {
            Ok(compared) => Ok(compared),
            Err(end) => match RestartReason::after(&end) {
                Some(why) => Ok(Err(why)),
                None => Err(end.into()),
            },
        }
    }

    async fn go_on(
        &mut self,
        follower: Follower,
        present: &Present,
        keys: Finding,
    ) -> Result<Follower, Interruption> {
        let written = Written { raft_index: present.raft_index, ..follower.written };
        // The operator's restores change the cluster ID, so its clusters need no such check.
        let is_unchecked =
            !self.operator.runs_process && self.memory.is_unchecked(&written, present, keys);
        if let Some((earlier, _)) = self.memory.end
            && self.memory.is_new_process()
        {
            self.link_to(earlier, &written).await?;
        }
        // A restart would be safe from a mix of two etcds, but would cost a healthy one the writes of each outage.
        if keys == Finding::Unknown && self.memory.is_cut_short(&written) {
            let obstacle = "etcd has compacted them, and their keys could not be compared";
            warn_unchecked(&*self.store, &self.archive, obstacle, written.end.revision);
        }
        if is_unchecked {
            self.output.state.unchecked.notify_one();
        }
        if present.revision > written.end.revision {
            self.note_backlog(present.revision);
        }
        self.memory.note_opened(written);
        Ok(follower)
    }

    /// The changes up to `revision` may be as old as the end of the stored log.
    fn note_backlog(&self, revision: u64) {
        let state = &self.output.state;
        let until = self.stored_until();
        let age: Duration =
            until.and_then(|it| now().duration_since(it).try_into().ok()).unwrap_or_default();
        let mut lag = state.lag();
        lag.backlog.get_or_insert(Backlog { revision, found: Instant::now(), age });
        if age > self.allowed_lag {
            state.checks.begin(Subject::Backlog);
        }
    }

    /// Each process writes its own run.
    async fn link_to(&mut self, earlier: RunId, written: &Written) -> Result<(), Interruption> {
        let needs_backup = is_superseded(&self.owner, &self.store, &self.archive).await?;
        let run = new_id(now(), self.memory.newest_run());
        let continues = Some(Place::new(earlier, &written.end));
        self.begin_run(RunInfo { continues, ..self.run_info(run, written) }, written.end).await?;
        if needs_backup {
            self.snapshots.ask(run);
        }
        Ok(())
    }

    /// Begins a run at etcd's present revision, and orders the backup that it builds on.
    async fn restart(
        &mut self,
        client: &MemberClient,
        cluster: ClusterId,
        found: RestartReason,
    ) -> Result<Follower, Interruption> {
        let (present, destination) = self.present_in_archive(client, cluster).await?;
        let why = self.memory.reason_to_restart(found, &present);
        if why.is_overload()
            && let Some(pause) = self.overloads.pause()
        {
            return Err(Interruption::Overload(why, pause));
        }
        let is_restored = destination.as_ref().is_some_and(|it| it.is_other_history(&present));
        let is_other_history = is_restored || why.is_other_history();
        let unchecked = self.memory.uncompared_end(why).filter(|end| {
            !is_other_history && destination.as_ref().is_some_and(|it| !it.has_backup_of(*end))
        });

        let run = new_id(now(), self.memory.newest_run());
        let at = Position::begin(run, present.revision);
        let written = begin_at(at, present.cluster, present.raft_index);
        let follower = Follower::begin(client.clone(), written).await?;
        self.warn_of_restart(why, is_other_history);
        if let Some(end) = unchecked {
            warn_unchecked(&*self.store, &self.archive, why, end);
        }
        let mut info = self.run_info(run, &written);
        info.is_other_history = is_other_history;
        self.begin_run(info, at).await?;
        self.memory.note_opened(written);
        self.note_restart(run, why);

        if is_other_history {
            self.memory.note_other_history();
            // A manifest names the newest stored run, which must not be one of the earlier history.
            self.flush().await;
            self.output.state.forget_revisions_before(run);
        }
        self.snapshots.ask(run);
        Ok(follower)
    }

    fn warn_of_restart(&self, why: RestartReason, is_other_history: bool) {
        if let Some(from) = self.stored_until()
            && why.prevents_comparison()
            && !is_other_history
        {
            tracing::warn!(
                "the change log has a gap from {from:.0} to {:.0}, because {why}; a backup is being taken, and the log \
                 continues from it",
                now()
            );
        } else if why != RestartReason::First {
            tracing::warn!("the change log restarts, and a backup is being taken: {why}");
        }
    }

    /// The last time that the stored log covers.
    fn stored_until(&self) -> Option<Timestamp> {
        self.output.state.status().until.or_else(|| self.memory.newest_stored.as_ref()?.until)
    }

    fn note_restart(&mut self, run: RunId, why: RestartReason) {
        if why.is_overload() {
            self.overloads.record();
        }
        self.output.state.restart(run);
        if why != RestartReason::First {
            self.output.state.broke(why.reason());
        }
    }

    /// Reads etcd's state and, without an operator, the archive's newest backup. Ends the log if etcd does not belong
    /// into this archive.
    async fn present_in_archive(
        &self,
        client: &MemberClient,
        cluster: ClusterId,
    ) -> Result<(Present, Option<Destination>), Interruption> {
        if self.operator.runs_process {
            return Ok((present(client).await?, None));
        }
        let owner = &self.owner;
        let destination =
            Destination::read(owner, &*self.store, cluster, Some(&self.archive)).await?;
        let present = present(client).await?;
        match destination.archive(owner, &present) {
            Ok(archive) if archive == self.archive => Ok((present, Some(destination))),
            Ok(archive) => Err(Interruption::End(Ending::Moved(archive, cluster))),
            Err(problem) if problem.is_final => Err(Interruption::End(Ending::Failed(problem))),
            Err(problem) => Err(problem.into()),
        }
    }

    fn run_info(&self, id: RunId, written: &Written) -> RunInfo {
        RunInfo {
            raft_index: written.raft_index,
            writer: std::env::var("HOSTNAME").unwrap_or_default(),
            after: Some(written.end.revision),
            ..RunInfo::new(id, &self.archive, EtcdId(written.cluster))
        }
    }

    async fn begin_run(&mut self, info: RunInfo, at: Position) -> Result<(), Interruption> {
        let id = info.run;
        let begin = Event::Begin { run: Arc::new(Run::new(info)), at };
        self.output.events.send(begin).await.map_err(|_| Interruption::End(Ending::Crashed))?;
        self.memory.run = Some(id);
        Ok(())
    }
}

/// The checks before one watch.
struct Opening<'a> {
    opener: &'a mut Opener,
    member: &'a ReachableMember,
    present: Present,
    later: LaterBackup,
    /// The watch that has resent the log's last changes.
    follower: Option<Follower>,
    /// Why no watch can do that.
    why: Option<RestartReason>,
}

#[async_trait]
impl Source for Opening<'_> {
    type Check = Check;
    type Error = Interruption;

    async fn fetch(&mut self, check: Check) -> Result<Finding, Interruption> {
        let Self { member, present, .. } = *self;
        let Opener { operator, store, archive, memory, .. } = &*self.opener;
        Ok(match check {
            // The store has just failed, so do not wait for it again.
            Check::BackupKeys if self.later == LaterBackup::Unknown => Finding::Unknown,
            Check::BackupKeys => {
                stored_keys::compare_with_backup(&**store, archive, member, memory).await
            }
            Check::Position => {
                self.why = memory.continuation(&present).err();
                Finding::agrees_if(self.why.is_none())
            }
            Check::Resent => {
                if let Ok(written) = memory.continuation(&present) {
                    match self.opener.watch_after(&member.client, written).await? {
                        Ok(follower) => self.follower = Some(follower),
                        Err(why) => self.why = Some(why),
                    }
                }
                Finding::agrees_if(self.follower.is_some())
            }
            Check::LoggedKeys => match self.follower.as_ref().map(|it| it.written) {
                Some(compared) if memory.has_uncompared_changes(&compared) => {
                    let (client, end, flush) = (&member.client, compared.end, self.opener.flush());
                    stored_keys::compare_with_log(&**store, archive, client, memory, end, flush)
                        .await
                }
                _ => Finding::Agrees,
            },
            Check::IdleRun => Finding::agrees_if(
                idle::end(memory, &present).is_some()
                    && idle::is_backed_up(&**store, archive, *operator, member, &present).await,
            ),
        })
    }
}
