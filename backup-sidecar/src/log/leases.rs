//! Notes how long leases were granted for. An event has only the ID of its lease.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use archive::log::Lease;
use etcd::MemberClient;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::pack::Event;

/// At most a hundred questions a second.
const PAUSE: Duration = Duration::from_millis(10);
/// Leases that may wait for their question. One that finds no room is asked for when it comes by again.
const WAITING: usize = 1024;
/// Leases that are remembered, one megabyte or two of them. After that all are asked for again.
const KNOWN: usize = 100_000;

/// The number of questions without an answer.
#[derive(Clone, Debug, Default)]
pub(super) struct Asked(Arc<AtomicUsize>);

impl Asked {
    pub(super) fn is_waiting(&self) -> bool {
        self.0.load(Ordering::Relaxed) > 0
    }
}

/// The leases that have come by.
#[derive(Debug)]
pub(super) struct Leases {
    known: HashSet<i64>,
    ask: mpsc::Sender<(MemberClient, i64)>,
    asked: Asked,
}

impl Leases {
    /// The leases, and a task that asks for them and ends with them.
    pub(super) fn new(events: mpsc::Sender<Event>) -> (Self, impl Future<Output = ()> + Send) {
        let (ask, questions) = mpsc::channel(WAITING);
        let asked = Asked::default();
        let leases = Self { known: HashSet::new(), ask, asked: asked.clone() };
        (leases, answer(questions, asked, events))
    }

    pub(super) fn asked(&self) -> Asked {
        self.asked.clone()
    }

    /// A key with this lease has come by.
    pub(super) fn see(&mut self, client: &MemberClient, lease: i64) {
        if lease == 0 || self.known.contains(&lease) {
            return;
        }
        if self.known.len() >= KNOWN {
            self.known.clear();
        }
        if self.ask.try_send((client.clone(), lease)).is_ok() {
            self.asked.0.fetch_add(1, Ordering::Relaxed);
            self.known.insert(lease);
        }
    }
}

async fn answer(
    mut questions: mpsc::Receiver<(MemberClient, i64)>,
    asked: Asked,
    events: mpsc::Sender<Event>,
) {
    while let Some((client, id)) = questions.recv().await {
        match client.granted_ttl(id).await {
            Ok(Some(ttl)) => drop(events.send(Event::Lease(Lease { id, ttl })).await),
            // It came and went within a moment.
            Ok(None) => {}
            Err(error) => tracing::debug!("the time of lease {id:x} cannot be read: {error}"),
        }
        asked.0.fetch_sub(1, Ordering::Relaxed);
        sleep(PAUSE).await;
    }
}
