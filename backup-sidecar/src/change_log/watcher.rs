//! Keeps a watch on one member. Chooses the member, continues at the end of the log, and switches to another member if
//! the watched one is unreachable.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use archive::{
    layout::ArchivePath,
    log::{Place, Position, RunId, RunInfo},
    manifest::EtcdId,
    store::Store,
};
use etcd::{Error, MemberClient, WatchEnd};
use jiff::Timestamp;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    begin::{Present, RestartReason, Written, begin},
    follow::{End, Follower, begin_at},
    leases::Leases,
    members::{find, first_to_answer, keep_signed_in, present},
    pack::Event,
    queue::{Queue, Run},
    snapshots::Snapshots,
    state::State,
    tail,
};
use crate::clock::now;
use crate::members::Members;
use crate::members::choice::{self, Purpose};
use crate::members::cluster_info::ClusterInfoSource;
use crate::members::source::ReachableMember;

/// The pauses between attempts.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);
/// After this long without an answer, the watcher discovers the members again.
const SILENCE: Duration = Duration::from_secs(2);
/// The shortest time between restarts when etcd writes faster than a watch can follow. Each restart costs a backup.
const OVERLOAD_PAUSE: Duration = Duration::from_mins(10);

/// Follows one cluster for as long as the process runs.
pub(super) struct Watcher {
    pub(super) members: Members,
    pub(super) cluster_info: ClusterInfoSource,
    pub(super) archive: ArchivePath,
    pub(super) store: Arc<dyn Store>,
    pub(super) events: mpsc::Sender<Event>,
    pub(super) leases: Leases,
    pub(super) queue: Queue,
    pub(super) snapshots: Snapshots,
    pub(super) state: State,
    /// The member that is being watched.
    pub(super) watched: watch::Sender<Option<MemberClient>>,
    /// Where the log ends, and in which run.
    pub(super) end: Option<(RunId, Written)>,
    /// The run of this process, once it has one.
    pub(super) run: Option<RunId>,
    /// When the log last restarted because etcd was too fast.
    pub(super) overload: Option<Instant>,
}

/// The random bits among the 32 bits in a run ID. The other bits hold the millisecond.
const RANDOM_BITS: u32 = 22;

/// Why there is no watch now.
#[derive(Debug, thiserror::Error)]
enum Interruption {
    #[error("{0}")]
    Problem(#[from] crate::error::Problem),
    #[error(transparent)]
    Etcd(#[from] Error),
    #[error(transparent)]
    Watch(#[from] WatchEnd),
    #[error(transparent)]
    Log(#[from] archive::log::Error),
    #[error("the queue for the store is full; the watch is closed until the queue is empty")]
    Full,
    #[error("the change log ends")]
    Closed,
}

impl Watcher {
    /// Returns when the packer has ended.
    pub(super) async fn run(mut self) {
        let mut pause = FIRST_PAUSE;
        loop {
            let since = Instant::now();
            let Err(interruption) = Box::pin(self.watch()).await;
            match interruption {
                Interruption::Closed => return,
                Interruption::Full => {
                    tracing::warn!("the change log is interrupted: {interruption}");
                    self.state.broke("StoreAway");
                    self.state.fails(interruption.to_string());
                    self.queue.empty().await;
                }
                // A JWT expires even while it is in use. If the next login fails, that is reported.
                Interruption::Watch(WatchEnd::Failed(Error::AuthRequired(why)))
                    if since.elapsed() > LONGEST_PAUSE =>
                {
                    tracing::debug!("logging in again: {why}");
                }
                other => {
                    tracing::warn!("the change log is not written: {other}");
                    self.state.fails(other.to_string());
                }
            }
            if since.elapsed() > LONGEST_PAUSE {
                pause = FIRST_PAUSE;
            }
            sleep(pause).await;
            pause = LONGEST_PAUSE.min(pause * 2);
        }
    }

    async fn watch(&mut self) -> Result<Infallible, Interruption> {
        if self.end.is_none() {
            self.end = tail::read(&*self.store, &self.archive).await?;
        }
        let members = find(&self.members, &self.cluster_info).await?;
        let chosen = choice::choose(&members, Purpose::Regular, None);
        let mut chosen = chosen.map_err(crate::error::Problem::from)?.clone();
        loop {
            let mut follower = Box::pin(self.open(&chosen.client)).await?;
            tracing::info!(
                member = chosen.name(),
                after = follower.written.end.revision,
                "following etcd's changes"
            );
            self.state.works();
            self.watched.send_replace(Some(chosen.client.clone()));
            chosen = self.follow(&mut follower, &members, &chosen).await?;
        }
    }

    /// Follows a member until the watch must move. Returns the member to watch next.
    async fn follow(
        &mut self,
        follower: &mut Follower,
        members: &[ReachableMember],
        chosen: &ReachableMember,
    ) -> Result<ReachableMember, Interruption> {
        loop {
            let (queue, events) = (self.queue.clone(), self.events.clone());
            let end = tokio::select! {
                end = follower.run(&events, &mut self.leases) => Some(end),
                () = queue.full() => None,
                never = keep_signed_in(members) => match never {},
            };
            if let Some((_, written)) = &mut self.end {
                *written = Written { raft_index: written.raft_index, ..follower.written };
            }
            let (why, is_unreachable) = match end {
                None => return Err(Interruption::Full),
                Some(End::Closed) => return Err(Interruption::Closed),
                Some(End::Unreachable(error)) => (WatchEnd::Failed(error), true),
                Some(End::Watch(end)) => (end, false),
            };
            if let Some(other) = first_to_answer(members, chosen).await {
                self.state.broke(why.reason());
                tracing::warn!(
                    member = chosen.name(),
                    other = other.name(),
                    "another member is watched: {why}"
                );
                return Ok(other.clone());
            }
            // Waiting is usually safe: etcd acknowledges no writes while no member answers. But the membership may have
            // changed.
            let has_expired = matches!(why, WatchEnd::Failed(Error::AuthRequired(_)));
            if !is_unreachable || has_expired || follower.answered.elapsed() > SILENCE {
                return Err(why.into());
            }
        }
    }

    /// Opens a watch that continues at the end of the log, or restarts the log.
    async fn open(&mut self, client: &MemberClient) -> Result<Follower, Interruption> {
        let present = present(client).await?;
        let begun = begin(self.end.as_ref().map(|(_, written)| written), &present);
        let restart = match begun {
            Ok(written) => match Follower::go_on(client.clone(), written).await {
                Ok(Ok(follower)) => return Box::pin(self.go_on(follower, &present)).await,
                Ok(Err(restart)) => restart,
                Err(end) => RestartReason::after(&end).ok_or(end)?,
            },
            Err(restart) => restart,
        };
        self.restart(client, restart).await
    }

    /// Continues the log. A new process starts a new run that links to the earlier run.
    async fn go_on(
        &mut self,
        follower: Follower,
        present: &Present,
    ) -> Result<Follower, Interruption> {
        let written = Written { raft_index: present.raft_index, ..follower.written };
        let earlier = self.end.as_ref().map(|(run, _)| *run);
        if let (None, Some(earlier)) = (self.run, earlier) {
            let from = Place::new(earlier, &written.end);
            self.begin_run(new_run(now()), &written, Some(from)).await?;
        }
        self.end = self.end.map(|(run, _)| (self.run.unwrap_or(run), written));
        Ok(follower)
    }

    async fn restart(
        &mut self,
        client: &MemberClient,
        why: RestartReason,
    ) -> Result<Follower, Interruption> {
        if why.is_overload() {
            if let Some(last) = self.overload {
                sleep_until(last + OVERLOAD_PAUSE).await;
            }
            self.overload = Some(Instant::now());
        }
        let (run, present) = (new_run(now()), present(client).await?);
        let at = Position::begin(run, present.revision);
        let written = begin_at(at, present.cluster, present.raft_index);
        let follower = Follower::begin(client.clone(), written).await?;
        self.begin_run(run, &written, None).await?;
        self.end = Some((run, written));
        self.state.restart();
        if why != RestartReason::First {
            tracing::warn!("the change log restarts, and a backup is taken: {why}");
            self.state.broke(why.reason());
        }
        self.snapshots.ask(run);
        Ok(follower)
    }

    async fn begin_run(
        &mut self,
        id: RunId,
        written: &Written,
        continues: Option<Place>,
    ) -> Result<(), Interruption> {
        let info = RunInfo {
            raft_index: written.raft_index,
            writer: std::env::var("HOSTNAME").unwrap_or_default(),
            after: Some(written.end.revision),
            continues,
            ..RunInfo::new(id, &self.archive, EtcdId(written.cluster))
        };
        let run = Arc::new(Run { info, is_stored: AtomicBool::new(false) });
        let begin = Event::Begin { run, at: written.end };
        self.events.send(begin).await.map_err(|_| Interruption::Closed)?;
        self.run = Some(id);
        Ok(())
    }
}

/// Creates a run ID. IDs must sort by age, but their time has whole seconds, so the suffix starts with the millisecond.
fn new_run(start: Timestamp) -> RunId {
    let millisecond = start.subsec_millisecond().unsigned_abs();
    RunId::new(start, millisecond << RANDOM_BITS | fastrand::u32(..1 << RANDOM_BITS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_of_one_second_are_listed_in_their_order() {
        let at =
            |millisecond: i64| new_run(Timestamp::from_millisecond(5000 + millisecond).unwrap());
        assert!((0..=1000).map(at).is_sorted());
    }
}
