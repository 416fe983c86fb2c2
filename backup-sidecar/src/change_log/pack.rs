//! Packs the events of the watch into pieces.

use std::sync::Arc;
use std::time::Duration;

use archive::formats::log::{
    Auth, CLOCK_TOLERANCE, Change, Entry, Mark, Position, Writer, compress,
};
use jiff::Timestamp;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use super::{
    leases::{self, Leases},
    queue::{Queue, QueuedPiece},
    run::Run,
};
use crate::clock::now;

/// A piece is closed at this uncompressed size.
const LARGEST: usize = 8 << 20;
/// How often a piece is written while nothing changes.
pub(super) const IDLE: Duration = Duration::from_mins(1);

/// The input of the packer, in order.
#[derive(Debug)]
pub(super) enum Event {
    /// The next changes are the first of this run.
    Begin {
        run: Arc<Run>,
        at: Position,
    },
    /// Revisions, each with the IDs of the leases that it uses.
    Changes(Vec<(Change, Vec<i64>)>),
    Mark(Mark),
    Auth(Auth),
    /// Store all events so far, and reply with the last stored revision.
    Flush(oneshot::Sender<u64>),
}

/// The piece that is being written.
#[derive(Debug)]
struct Open {
    run: Arc<Run>,
    writer: Writer,
    begun: Instant,
    changed: Option<Instant>,
    time: Timestamp,
    /// The revision of its last mark.
    marked: Option<u64>,
    /// How long the piece stays open if nothing changes.
    idle: Duration,
    /// The time of the previous piece.
    last: Timestamp,
    /// Whether the previous piece has changes, so that an empty piece of the same second has another name.
    follows_changes: bool,
    /// Whether it says that authentication is on. If that has locked the log out, no later mark comes.
    has_passwords: bool,
}

impl Open {
    fn new(run: Arc<Run>, at: Position, time: Timestamp, idle: Duration) -> Self {
        let writer = Writer::new(run.info.run, run.info.cluster.etcd_cluster_id.0, at, time);
        Self {
            run,
            writer,
            begun: Instant::now(),
            changed: None,
            time,
            marked: None,
            idle,
            last: time,
            follows_changes: false,
            has_passwords: false,
        }
    }

    fn add(&mut self, entry: &Entry) -> archive::formats::log::Result<()> {
        match entry {
            Entry::Change(_) => _ = self.changed.get_or_insert_with(Instant::now),
            Entry::Mark(mark) => {
                (self.time, self.marked) = (self.time.max(mark.answered), Some(mark.revision));
            }
            Entry::Auth(auth) => self.has_passwords = auth.enabled,
            Entry::Lease(_) => {}
        }
        self.writer.add(entry)
    }

    /// The time at which the piece is closed, unless the piece fills up earlier.
    fn due(&self, pace: Duration) -> Instant {
        self.changed.map_or_else(|| self.begun + self.idle, |changed| changed + pace)
    }

    /// Whether the piece is worth writing, and gets another name than the previous piece.
    fn has_news(&self) -> bool {
        self.writer.has_changes()
            || self.time.as_second() > self.last.as_second()
            || self.follows_changes && self.has_passwords
    }
}

/// Packs until the events end.
pub(super) struct Packer {
    pub(super) events: mpsc::Receiver<Event>,
    pub(super) queue: Queue,
    /// How long a piece is open after its first change.
    pub(super) pace: Duration,
    pub(super) leases: Leases,
    /// Whether the store locks the log, which limits the length of a run.
    pub(super) is_locked: bool,
}

impl Packer {
    /// Fails only if changes come in a wrong order.
    pub(super) async fn run(mut self) -> archive::formats::log::Result<()> {
        let mut open: Option<Open> = None;
        loop {
            let due = open.as_ref().map(|open| self.due(open));
            let closing = async {
                match due {
                    Some(due) => sleep_until(due).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                event = self.events.recv() => match event {
                    Some(event) => self.take(&mut open, event).await?,
                    None => return self.close(&mut open).await,
                },
                () = closing => self.close(&mut open).await?,
            }
        }
    }

    fn due(&self, open: &Open) -> Instant {
        let due = open.due(self.pace);
        // The request may need a new login, for which the watcher must not be blocked by `close`.
        if self.leases.is_retrying() { due + leases::PATIENCE } else { due }
    }

    async fn take(
        &mut self,
        open: &mut Option<Open>,
        event: Event,
    ) -> archive::formats::log::Result<()> {
        let entry = match event {
            Event::Begin { run, at } => {
                self.close(open).await?;
                self.leases.forget();
                self.queue.begin(run.clone());
                // The ID is later than the clock if an earlier run has a later one.
                let start = run.info.run.start().min(now());
                *open = Some(Open::new(run, at, start, IDLE.min(self.pace)));
                return Ok(());
            }
            Event::Flush(reply) => {
                self.close(open).await?;
                self.queue.flush(reply);
                return Ok(());
            }
            Event::Changes(changes) => return self.changes(open, changes).await,
            Event::Mark(mark) => {
                self.follow_clock(open, mark.answered).await?;
                Entry::Mark(mark)
            }
            Event::Auth(auth) => Entry::Auth(auth),
        };
        open.as_mut().map_or(Ok(()), |open| open.add(&entry))
    }

    /// Begins a new piece if the clock has gone back. A piece is named after its latest mark, which would hide that.
    async fn follow_clock(
        &mut self,
        open: &mut Option<Open>,
        time: Timestamp,
    ) -> archive::formats::log::Result<()> {
        if open.as_ref().is_none_or(|open| open.time.duration_since(time) <= CLOCK_TOLERANCE) {
            return Ok(());
        }
        self.close(open).await?;
        if let Some(next) = open {
            *next = Open::new(next.run.clone(), next.writer.last(), time, IDLE.min(self.pace));
        }
        Ok(())
    }

    async fn changes(
        &mut self,
        open: &mut Option<Open>,
        changes: Vec<(Change, Vec<i64>)>,
    ) -> archive::formats::log::Result<()> {
        for (Change { revision, rows, .. }, leases) in changes {
            let Some(writing) = open.as_mut() else { return Ok(()) };
            for id in leases {
                self.leases.see(id);
            }
            for part in Change::cut(revision, rows) {
                writing.add(&Entry::Change(part))?;
            }
            if writing.writer.size() >= LARGEST {
                self.close(open).await?;
            }
        }
        Ok(())
    }

    /// Hands the piece to the queue and begins the next one. Never waits for the store.
    async fn close(&mut self, open: &mut Option<Open>) -> archive::formats::log::Result<()> {
        let Some(closed) = open.take() else { return Ok(()) };
        if !closed.has_news() {
            let begun = Instant::now();
            *open = Some(Open { begun, ..closed });
            return Ok(());
        }
        let Open { run, mut writer, time, marked, changed, .. } = closed;
        // A restore reads no piece after that of its revision, so a TTL must be in the piece that first uses it.
        if writer.has_changes() {
            for lease in self.leases.answers().await {
                writer.add(&Entry::Lease(lease))?;
            }
        }
        let piece = writer.finish()?;
        // Close the next piece soon if the last change has no mark yet: a restore by time needs that mark.
        let idle = if marked == Some(piece.end.revision) { IDLE } else { IDLE.min(self.pace) };
        let successor = self.is_locked.then(|| run.successor(&piece.end)).flatten().map(Arc::new);
        let next = Open::new(successor.unwrap_or_else(|| run.clone()), piece.end, time, idle);
        *open = Some(Open { follows_changes: !piece.name.is_empty(), ..next });
        let bytes = compress(piece.raw).await?;
        self.queue.push(QueuedPiece { run, name: piece.name, until: time, changed, bytes }).await;
        Ok(())
    }
}
