//! Reads a change log on a separate thread while the caller builds a database from the entries.

use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use snapshot::build::{Entry, LogError};
use tokio::runtime::Handle;

use crate::formats::{gzip::Threads, log};

/// The bytes of values after which a batch is handed over. One batch waits, and each of the two threads has one.
const BATCH: usize = 256 << 10;
/// The bytes counted for an entry in addition to its value.
const OVERHEAD: usize = 64;

type Item = Result<Entry, LogError>;

/// The entries from the reading thread. Dropping this value ends the thread.
pub(super) struct Entries {
    batch: std::vec::IntoIter<Item>,
    /// `None` after the last batch, which is empty.
    batches: Option<Receiver<Vec<Item>>>,
}

/// Why the reading thread stops before the end of the log.
pub(super) enum Stop {
    /// The caller gets this error after the entries so far.
    Failed(LogError),
    /// The caller has dropped its [`Entries`].
    Cancelled,
}

impl From<log::Error> for Stop {
    fn from(error: log::Error) -> Self {
        Self::Failed(error.into())
    }
}

/// Runs `read` on a new thread, and returns the entries that it pushes.
pub(super) fn prefetch(
    read: impl FnOnce(Threads, &mut Outbox) -> Result<(), Stop> + Send + 'static,
) -> Entries {
    let (send, batches) = sync_channel(1);
    let thread = std::thread::Builder::new().name("log".into());
    let runtime = Handle::try_current().ok();
    let run = move || {
        let entered = runtime.as_ref().map(Handle::enter);
        let threads = if entered.is_some() { Threads::Several } else { Threads::One };
        let mut outbox = Outbox { batch: Vec::new(), size: 0, send };
        match read(threads, &mut outbox) {
            Ok(()) => {}
            Err(Stop::Failed(error)) => outbox.batch.push(Err(error)),
            Err(Stop::Cancelled) => return Err(Stop::Cancelled),
        }
        outbox.close()
    };
    match thread.spawn(run) {
        Ok(_) => Entries { batch: Vec::new().into_iter(), batches: Some(batches) },
        Err(error) => Entries { batch: vec![Err(error.into())].into_iter(), batches: None },
    }
}

/// Collects the reading thread's entries, and hands them over in batches.
pub(super) struct Outbox {
    batch: Vec<Item>,
    /// The bytes counted for `batch`.
    size: usize,
    send: SyncSender<Vec<Item>>,
}

impl Outbox {
    /// Blocks while the caller is behind.
    pub(super) fn push(&mut self, entry: Entry) -> Result<(), Stop> {
        self.size += OVERHEAD;
        if let Entry::Change(change) = &entry {
            self.size += change.value.len();
        }
        self.batch.push(Ok(entry));
        if self.size >= BATCH {
            self.hand_over()?;
        }
        Ok(())
    }

    fn hand_over(&mut self) -> Result<(), Stop> {
        self.size = 0;
        self.send.send(std::mem::take(&mut self.batch)).map_err(|_| Stop::Cancelled)
    }

    fn close(mut self) -> Result<(), Stop> {
        if !self.batch.is_empty() {
            self.hand_over()?;
        }
        // An empty batch marks the end.
        self.hand_over()
    }
}

impl Iterator for Entries {
    type Item = Item;

    fn next(&mut self) -> Option<Item> {
        if let Some(entry) = self.batch.next() {
            return Some(entry);
        }
        let batches = self.batches.take()?;
        let Ok(batch) = batches.recv() else {
            return Some(
                Err("reading it stopped unexpectedly; please report this as a bug".into()),
            );
        };
        self.batches = (!batch.is_empty()).then_some(batches);
        self.batch = batch.into_iter();
        self.batch.next()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leases(count: i64) -> impl Iterator<Item = Entry> {
        (0..count).map(|id| Entry::Lease { id, ttl: 1 })
    }

    #[test]
    fn all_entries_come_in_their_order_up_to_the_first_error() {
        for count in [0, 1, 4096, 10_000] {
            let entries =
                prefetch(move |_, outbox| leases(count).try_for_each(|lease| outbox.push(lease)));
            assert!(entries.map(Result::unwrap).eq(leases(count)));
        }
        let failing = prefetch(|_, outbox| {
            leases(2).try_for_each(|lease| outbox.push(lease))?;
            Err(Stop::Failed("damaged".into()))
        });
        assert!(failing.map(|entry| entry.is_ok()).eq([true, true, false]));
    }

    #[test]
    fn a_thread_that_ends_early_is_no_end_of_the_log() {
        let mut entries = prefetch(|_, _| panic!("on purpose"));
        assert!(entries.next().unwrap().is_err());
    }
}
