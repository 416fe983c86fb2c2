//! Keeps a watch on one member. Chooses the member, switches to another if it is unreachable, and retries after a failure.

use std::time::Duration;

use etcd::{Error, MemberClient, WatchEnd};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::{
    follow::{End, Follower},
    interruption::{Ending, Interruption},
    members::{find, first_to_answer, keep_signed_in},
    opener::Opener,
    queue::Queue,
    state::Stage,
};
use crate::clock::now;
use crate::error::BackupError;
use crate::lineage::log_start::begin::RestartReason;
use crate::members::EtcdConnection;
use crate::members::choice::{self, Purpose};
use crate::members::cluster_info::ClusterInfoSource;
use crate::members::source::{self, ReachableMember};

/// The pauses between attempts.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);
/// After this long without an answer, the watcher discovers the members again.
const SILENCE: Duration = Duration::from_secs(2);

/// Follows one cluster and writes into one archive.
pub(super) struct Watcher {
    pub(super) members: EtcdConnection,
    pub(super) cluster_info: ClusterInfoSource,
    pub(super) opener: Opener,
    pub(super) queue: Queue,
    /// The member that is being watched.
    pub(super) watched: watch::Sender<Option<MemberClient>>,
}

impl Watcher {
    pub(super) async fn run(&mut self) -> Ending {
        let mut pause = FIRST_PAUSE;
        loop {
            let since = Instant::now();
            let replaced = self.cluster_info.announced().next();
            let Err(interruption) = Box::pin(self.watch()).await;
            // A login that has worked before may work again, for instance after the user is recreated.
            let is_first_login =
                !self.opener.operator.runs_process && self.opener.memory.is_new_process();
            match interruption.refusal() {
                Some(refusal) if is_first_login => return Ending::Failed(refusal),
                // Has the state of the users read at once.
                Some(_) => self.watched.send_modify(|_| ()),
                None => {}
            }
            match interruption {
                Interruption::End(ending) => {
                    return self.opener.flush().await.map_or(Ending::Crashed, |_| ending);
                }
                Interruption::Full => {
                    self.opener.output.state.broke("StoreAway");
                    self.fails(interruption.to_string());
                    self.queue.empty().await;
                }
                Interruption::Overload(why, pause) => self.pause(why, pause).await,
                // A JWT expires even while it is in use. If the next login fails, that is reported.
                Interruption::Expired => {
                    tracing::debug!("logging in again: {interruption}");
                    pause = FIRST_PAUSE;
                }
                other => {
                    self.opener.memory.was_interrupted = true;
                    self.fails(other.to_string());
                }
            }
            if since.elapsed() > LONGEST_PAUSE {
                pause = FIRST_PAUSE;
            }
            tokio::select! {
                () = sleep(pause) => pause = LONGEST_PAUSE.min(pause * 2),
                () = replaced => pause = FIRST_PAUSE,
            }
        }
    }

    fn fails(&self, problem: String) {
        let state = &self.opener.output.state;
        if state.is_new_cause(Stage::Watch, &problem) {
            tracing::warn!("the change log is not being written: {problem}");
        }
        state.fails(Stage::Watch, problem);
    }

    /// Orders a backup of what the log has missed, and then leaves etcd alone.
    async fn pause(&self, why: RestartReason, pause: Duration) {
        self.opener.snapshots.order_now("overload");
        let until = now().saturating_add(pause).unwrap_or_else(|_| now());
        self.fails(format!(
            "{why}, at least three times in a row; taking a backup now, and pausing the change log until {until:.0} \
             to reduce the load on etcd"
        ));
        sleep(pause).await;
    }

    async fn watch(&mut self) -> Result<!, Interruption> {
        self.opener.find_end().await?;
        let members = find(&self.members, &self.cluster_info).await?;
        let chosen = choice::choose(&members, Purpose::Regular, None);
        let mut chosen = chosen.map_err(BackupError::from)?.clone();
        loop {
            let mut follower = Box::pin(self.opener.open(&chosen)).await?;
            tracing::info!(
                member = chosen.name(),
                after = follower.written.end.revision,
                "following etcd's changes"
            );
            self.watched.send_replace(Some(chosen.client.clone()));
            chosen = self.follow(&mut follower, &members, &chosen).await?;
        }
    }

    /// Follows a member until the watch must be opened again. Returns the member to watch next.
    async fn follow(
        &mut self,
        follower: &mut Follower,
        members: &[ReachableMember],
        chosen: &ReachableMember,
    ) -> Result<ReachableMember, Interruption> {
        let mut boundary = self.opener.output.state.boundary.subscribe();
        loop {
            let own_run = self.opener.memory.run;
            let is_superseded =
                async { boundary.wait_for(|run| *run > own_run).await.map(|run| *run) };
            let end = tokio::select! {
                Ok(boundary) = is_superseded => {
                    self.opener.memory.note_boundary(boundary);
                    return Ok(chosen.clone());
                }
                end = follower.run(&mut self.opener.output, &mut self.opener.delivery_limit) => Some(end),
                () = self.queue.full() => None,
                never = keep_signed_in(members) => match never {},
            };
            self.opener.memory.note_received(follower.written, follower.positions());
            let (why, is_unreachable) = match end {
                None => return Err(Interruption::Full),
                Some(End::Closed) => return Err(Interruption::End(Ending::Crashed)),
                Some(End::Unreachable(error)) => (WatchEnd::Failed(error), true),
                Some(End::Watch(end)) => (end, false),
            };
            if matches!(&why, WatchEnd::Failed(error) if source::has_expired(error)) {
                return Err(Interruption::Expired);
            }
            self.opener.memory.note_watch_end(&why);
            if self.opener.memory.is_broken() {
                // Opening the next watch restarts the log, for which this member will do.
                return Ok(chosen.clone());
            }
            if let Some(other) = first_to_answer(members, chosen).await {
                self.opener.output.state.broke(why.reason());
                tracing::warn!(
                    member = chosen.name(),
                    other = other.name(),
                    "switching the watch to another member: {why}"
                );
                return Ok(other.clone());
            }
            // Waiting is usually safe: etcd acknowledges no writes while no member answers. But the membership may have
            // changed.
            let is_refused = matches!(why, WatchEnd::Failed(Error::AuthRequired(_)));
            if !is_unreachable
                || is_refused
                || follower.answered.elapsed() > SILENCE.max(follower.patience * 2)
            {
                return Err(why.into());
            }
        }
    }
}
