//! Follows one member: forwards the changes from its watch, and records a time mark twice a second.

use std::collections::VecDeque;
use std::time::Duration;

use archive::formats::log::{Mark, Position};
use etcd::{Error, MemberClient, Revision, Watch, WatchEnd};
use futures::future::{BoxFuture, FutureExt};
use tokio::sync::mpsc;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval, sleep_until};

use super::{
    jump::Jumps,
    pack::Event,
    state::{Stage, State},
};
use crate::clock::now;
use crate::lineage::log_end::resend::{DeliveryLimit, LoggedChanges, Matched, change, stored_size};
use crate::lineage::log_start::begin::{RestartReason, Written};
use recent::Recent;

mod recent;

/// How often the time is marked.
const MARK_INTERVAL: Duration = Duration::from_millis(500);
/// If the read behind a mark takes longer, and twice as long as the last one, the watcher looks for another member.
pub(super) const SLOW_READ: Duration = Duration::from_millis(500);
/// The read goes on meanwhile, because all members may be as slow.
const MARK_TIMEOUT: Duration = Duration::from_secs(5);
/// Changes go to the packer in batches of about this size, so that its channel holds little memory.
const BATCH_SIZE: usize = 1 << 20;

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
    /// The revisions from [`Written::before`] on.
    recent: Recent,
    /// Marks whose revisions the watch has not delivered yet, each with its arrival time.
    marks: VecDeque<(Mark, Instant)>,
    /// When the watch last delivered changes.
    delivered: Instant,
    /// When the member last answered.
    pub(super) answered: Instant,
    asking: Option<BoxFuture<'static, Result<Mark, Error>>>,
    /// How long a read may take before it counts as slow.
    pub(super) patience: Duration,
    interval: Interval,
}

impl Follower {
    /// Watches from the end of the log, without a comparison.
    pub(super) async fn begin(client: MemberClient, written: Written) -> Result<Self, WatchEnd> {
        let watch = client.watch(written.end.revision.saturating_add(1)).await?;
        Ok(Self::new(client, watch, Vec::new(), written, Recent::new(written.end)))
    }

    /// Watches from a position before the end. If the resent changes differ from the log, etcd has another history.
    /// `positions` are later starting points, in case etcd has compacted the first one.
    pub(super) async fn go_on(
        client: MemberClient,
        written: Written,
        positions: &[Position],
        limit: &mut DeliveryLimit,
    ) -> Result<Result<Self, RestartReason>, WatchEnd> {
        // An idle etcd is often compacted up to its last revision, which must not restart the log each time.
        let logged = LoggedChanges {
            before: written.before,
            end: written.end,
            positions,
            compares_compacted_end: true,
        };
        let Some(matched) = Box::pin(logged.compare(&client, limit)).await? else {
            return Ok(Err(RestartReason::OtherChanges));
        };
        let Matched { before, revisions, ahead, watch } = matched;
        let mut recent = Recent::new(before);
        for (after, size) in revisions {
            recent.push(after, size);
        }
        Ok(Ok(Self::new(client, watch, ahead, written, recent)))
    }

    fn new(
        client: MemberClient,
        watch: Watch,
        ahead: Vec<Revision>,
        written: Written,
        recent: Recent,
    ) -> Self {
        let mut interval = interval(MARK_INTERVAL);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (marks, asking, answered) = (VecDeque::new(), None, Instant::now());
        Self {
            client,
            watch,
            ahead,
            written: Written { before: recent.before, ..written },
            recent,
            marks,
            delivered: answered,
            answered,
            asking,
            patience: SLOW_READ,
            interval,
        }
    }

    /// The positions from [`Written::before`] on, for the next call of [`Self::go_on`].
    pub(super) fn positions(&self) -> Vec<Position> {
        self.recent.positions()
    }

    pub(super) fn expect_latency(&mut self, latency: Duration) {
        self.patience = latency.saturating_mul(2).clamp(SLOW_READ, MARK_TIMEOUT);
    }

    /// Follows until the member does not answer or the watch ends. May be called again after [`End::Unreachable`].
    pub(super) async fn run(&mut self, output: &mut Output, limit: &mut DeliveryLimit) -> End {
        let Err(end) = self.follow(output, limit).await;
        end
    }

    async fn follow(&mut self, output: &mut Output, limit: &mut DeliveryLimit) -> Result<!, End> {
        let ahead = std::mem::take(&mut self.ahead);
        self.forward(ahead, output).await?;
        let mut slow_at = Instant::now() + self.patience;
        loop {
            tokio::select! {
                revisions = self.watch.next() => {
                    self.forward(revisions.map_err(End::Watch)?, output).await?;
                }
                _ = self.interval.tick(), if self.asking.is_none() => {
                    self.asking = Some(mark(self.client.clone()).boxed());
                    slow_at = Instant::now() + self.patience;
                }
                () = sleep_until(slow_at), if self.asking.is_some() => {
                    return Err(End::Unreachable(Error::Timeout("etcd is not answering reads".to_owned())));
                }
                answer = answer(&mut self.asking) => {
                    self.asking = None;
                    let mark = answer.map_err(End::Unreachable)?;
                    self.answered = Instant::now();
                    self.expect_latency(mark.answered.duration_since(mark.asked).unsigned_abs());
                    self.marks.push_back((output.jumps.check(mark), self.answered));
                }
            }
            self.forward_marks(output, limit).await?;
        }
    }

    async fn forward(&mut self, revisions: Vec<Revision>, output: &mut Output) -> Result<(), End> {
        let start = Instant::now();
        let (mut changes, mut size, mut end) = (Vec::new(), 0, self.written.end);
        let mut unsent = Vec::new();
        let (mut revisions, mut is_large) = (revisions.into_iter().peekable(), false);
        while let Some(revision) = revisions.next() {
            let leases = revision.changes.iter().map(|it| it.lease).filter(|id| *id != 0);
            size += stored_size(&revision);
            let change = change(&revision);
            // The watch has already checked that the revisions are consecutive.
            end = end.after(&change).unwrap_or(end);
            unsent.push((end, stored_size(&revision)));
            changes.push((change, leases.collect()));
            is_large |= size >= BATCH_SIZE;
            if size >= BATCH_SIZE || revisions.peek().is_none() {
                let batch = Event::Changes(std::mem::take(&mut changes));
                output.events.send(batch).await.map_err(|_| End::Closed)?;
                // This future may be dropped while it sends, so only now do the revisions count as written.
                for (position, bytes) in unsent.drain(..) {
                    self.recent.push(position, bytes);
                }
                self.written = Written { before: self.recent.before, end, ..self.written };
                size = 0;
            }
        }
        if is_large {
            // A single value keeps its whole answer in memory, so the packer gets all of them before the next answer.
            drop(output.events.reserve_many(output.events.max_capacity()).await);
        }
        self.delivered = Instant::now();
        // The wait for the packer does not count against the member.
        if start.elapsed() > SLOW_READ / 2 {
            (self.asking, self.answered) = (None, self.delivered);
        }
        Ok(())
    }

    /// Forwards each mark after the changes up to its revision. If these changes do not arrive, the watch has lost
    /// them.
    async fn forward_marks(
        &mut self,
        output: &Output,
        limit: &mut DeliveryLimit,
    ) -> Result<(), End> {
        while let Some((mark, came)) = self.marks.front().copied() {
            if mark.revision > self.written.end.revision {
                if came.max(self.delivered).elapsed() <= limit.duration() {
                    return Ok(());
                }
                let what = format!("the watch did not deliver revision {}", mark.revision);
                return Err(End::Watch(limit.exceeded(what)));
            }
            output.events.send(Event::Mark(mark)).await.map_err(|_| End::Closed)?;
            self.marks.pop_front();
            // An open watch proves nothing. Only now has it caught up.
            output.state.works(Stage::Watch);
            *limit = DeliveryLimit::default();
        }
        Ok(())
    }
}

/// The receivers of what the watch delivers.
pub(super) struct Output {
    pub(super) events: mpsc::Sender<Event>,
    pub(super) state: State,
    pub(super) jumps: Jumps,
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

#[cfg(test)]
mod tests;
