//! Follows one member: forwards the changes from its watch, and records a time mark twice a second.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::time::Duration;

use archive::log::{Change, Mark, Position, Row};
use etcd::{Error, MemberClient, Revision, Watch, WatchEnd};
use futures::future::{BoxFuture, FutureExt};
use tokio::sync::mpsc;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval, timeout};

use super::{
    begin::{RestartReason, Written},
    leases::Leases,
    pack::Event,
};
use crate::clock::now;

/// How often the time is marked.
const MARK_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout for the read behind a mark. After a timeout the watcher looks for another member.
pub(super) const MARK_TIMEOUT: Duration = Duration::from_millis(500);
/// How long the watch may take to deliver a revision that a read has seen.
const LATE: Duration = Duration::from_secs(5);
/// Timeout for etcd to resend the changes that are compared.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(10);

/// Why following a member has stopped or paused.
#[derive(Debug)]
pub(super) enum End {
    /// The member did not answer the read for a mark. The watch is still open.
    Unreachable(Error),
    /// The watch has ended or stalled.
    Watch(WatchEnd),
    /// The packer has ended.
    Closed,
}

/// A watch that delivers the changes after [`Written::end`].
pub(super) struct Follower {
    client: MemberClient,
    watch: Watch,
    /// New revisions that arrived during the comparison.
    ahead: Vec<Revision>,
    pub(super) written: Written,
    /// Marks whose revisions the watch has not delivered yet, each with its arrival time.
    marks: VecDeque<(Mark, Instant)>,
    /// When the member last answered.
    pub(super) answered: Instant,
    asking: Option<BoxFuture<'static, Result<Mark, Error>>>,
    interval: Interval,
}

impl Follower {
    /// Watches from the end of the log, without a comparison.
    pub(super) async fn begin(client: MemberClient, written: Written) -> Result<Self, WatchEnd> {
        let watch = client.watch(written.end.revision.saturating_add(1)).await?;
        Ok(Self::new(client, watch, Vec::new(), written))
    }

    /// Watches from a position before the end. If the resent changes differ from the log, etcd has another history.
    pub(super) async fn go_on(
        client: MemberClient,
        written: Written,
    ) -> Result<Result<Self, RestartReason>, WatchEnd> {
        let mut at = written.before;
        let mut watch = client.watch(at.revision.saturating_add(1)).await?;
        let mut ahead = Vec::new();
        while at.revision < written.end.revision {
            let next = timeout(COMPARE_TIMEOUT, watch.next()).await;
            let late = || Error::Timeout("the watch does not bring what the log has".to_owned());
            for revision in next.map_err(|_| late())?? {
                if revision.revision > written.end.revision {
                    ahead.push(revision);
                    continue;
                }
                let Some(next) = at.after(&change(&revision)) else {
                    return Ok(Err(RestartReason::Missing));
                };
                at = next;
            }
        }
        if at != written.end {
            return Ok(Err(RestartReason::OtherChanges));
        }
        Ok(Ok(Self::new(client, watch, ahead, written)))
    }

    fn new(client: MemberClient, watch: Watch, ahead: Vec<Revision>, written: Written) -> Self {
        let mut interval = interval(MARK_INTERVAL);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (marks, asking, answered) = (VecDeque::new(), None, Instant::now());
        Self { client, watch, ahead, written, marks, answered, asking, interval }
    }

    /// Follows until the member does not answer or the watch ends. May be called again after [`End::Unreachable`].
    pub(super) async fn run(&mut self, events: &mpsc::Sender<Event>, leases: &mut Leases) -> End {
        let Err(end) = self.follow(events, leases).await;
        end
    }

    async fn follow(
        &mut self,
        events: &mpsc::Sender<Event>,
        leases: &mut Leases,
    ) -> Result<Infallible, End> {
        let ahead = std::mem::take(&mut self.ahead);
        self.forward(ahead, events, leases).await?;
        loop {
            tokio::select! {
                revisions = self.watch.next() => {
                    self.forward(revisions.map_err(End::Watch)?, events, leases).await?;
                }
                _ = self.interval.tick(), if self.asking.is_none() => {
                    self.asking = Some(mark(self.client.clone()).boxed());
                }
                answer = answer(&mut self.asking) => {
                    self.asking = None;
                    let mark = answer.map_err(End::Unreachable)?;
                    self.answered = Instant::now();
                    self.marks.push_back((mark, self.answered));
                }
            }
            self.forward_marks(events).await?;
        }
    }

    async fn forward(
        &mut self,
        revisions: Vec<Revision>,
        events: &mpsc::Sender<Event>,
        leases: &mut Leases,
    ) -> Result<(), End> {
        let (mut changes, mut written) = (Vec::with_capacity(revisions.len()), self.written);
        for revision in revisions {
            revision.changes.iter().for_each(|change| leases.see(&self.client, change.lease));
            let change = change(&revision);
            written.before = written.end;
            // The watch has already checked that the revisions are consecutive.
            written.end = written.end.after(&change).unwrap_or(written.end);
            changes.push(change);
        }
        if changes.is_empty() {
            return Ok(());
        }
        events.send(Event::Changes(changes)).await.map_err(|_| End::Closed)?;
        self.written = written;
        Ok(())
    }

    /// Forwards each mark after the changes up to its revision. If these changes do not arrive, the watch has lost
    /// them.
    async fn forward_marks(&mut self, events: &mpsc::Sender<Event>) -> Result<(), End> {
        while let Some((mark, came)) = self.marks.front().copied() {
            if mark.revision > self.written.end.revision {
                let late = || Error::Timeout(format!("revision {} does not come", mark.revision));
                return if came.elapsed() > LATE { Err(End::Watch(late().into())) } else { Ok(()) };
            }
            events.send(Event::Mark(mark)).await.map_err(|_| End::Closed)?;
            self.marks.pop_front();
        }
        Ok(())
    }
}

/// Waits for the pending request. Never returns if there is none.
async fn answer<T>(asking: &mut Option<BoxFuture<'static, T>>) -> T {
    match asking {
        Some(asking) => asking.await,
        None => std::future::pending().await,
    }
}

async fn mark(client: MemberClient) -> Result<Mark, Error> {
    let asked = now();
    let moment = client.moment(MARK_TIMEOUT).await?;
    Ok(Mark { asked, answered: now(), revision: moment.revision })
}

/// Converts a revision without copying its values.
fn change(revision: &Revision) -> Change {
    let rows = revision.changes.iter();
    let rows = rows.map(|change| Row { deletes: change.deletes, value: change.stored.clone() });
    Change { revision: revision.revision, rows: rows.collect(), more: false }
}

/// The initial state of a new run that starts after the complete revision at `end`.
pub(super) fn begin_at(end: Position, cluster: u64, raft_index: u64) -> Written {
    Written { before: end, end, cluster, raft_index }
}

#[cfg(test)]
mod tests;
