//! Records the granted TTL of each lease. A watch event has only the ID of its lease.

use std::collections::HashSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use archive::formats::log::Lease;
use etcd::MemberClient;
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use super::pack::{Asked, Event};

/// Limits the TTL requests to a hundred per second.
const PAUSE: Duration = Duration::from_millis(10);
/// How often a request with an expired token is retried, and the pause in which the watcher logs in again.
const RETRIES: usize = 20;
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// Capacity of the request queue. A lease that does not fit is requested when a change uses the lease again.
const WAITING: usize = 1024;
/// The most lease IDs to remember (1 to 2 MB). At this limit the set is cleared, and leases are requested again.
const KNOWN: usize = 100_000;

/// The leases that the watch has seen.
#[derive(Debug)]
pub(super) struct Leases {
    known: HashSet<i64>,
    ask: mpsc::Sender<(MemberClient, i64)>,
    asked: Asked,
}

impl Leases {
    /// Creates the set and the task that requests the TTLs. The task ends when the set is dropped.
    pub(super) fn new(
        events: mpsc::Sender<Event>,
        watched: watch::Receiver<Option<MemberClient>>,
    ) -> (Self, impl Future<Output = ()> + Send) {
        let (ask, questions) = mpsc::channel(WAITING);
        let asked = Asked::default();
        let leases = Self { known: HashSet::new(), ask, asked: asked.clone() };
        (leases, answer(questions, asked, events, watched))
    }

    pub(super) fn asked(&self) -> Asked {
        self.asked.clone()
    }

    /// After a restore, a known ID may be granted again with another TTL.
    pub(super) fn forget(&mut self) {
        self.known.clear();
    }

    /// Requests the TTL of this lease, unless the lease is known.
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
    watched: watch::Receiver<Option<MemberClient>>,
) {
    while let Some((client, id)) = questions.recv().await {
        match Box::pin(granted_ttl(client, id, &watched)).await {
            Ok(Some(ttl)) => drop(events.send(Event::Lease(Lease { id, ttl })).await),
            // The lease has already expired or been revoked.
            Ok(None) => {}
            Err(error) => tracing::debug!("cannot read the TTL of lease {id:x}: {error}"),
        }
        asked.0.fetch_sub(1, Ordering::Relaxed);
        sleep(PAUSE).await;
    }
}

/// A watch outlives its token, but other calls do not. Those are retried with the connection of the next login.
async fn granted_ttl(
    client: MemberClient,
    id: i64,
    watched: &watch::Receiver<Option<MemberClient>>,
) -> Result<Option<i64>, etcd::Error> {
    let mut answer = client.granted_ttl(id).await;
    for retry in 0..RETRIES {
        if !matches!(answer, Err(etcd::Error::AuthRequired(_))) {
            break;
        }
        if retry > 0 {
            sleep(RETRY_PAUSE).await;
        }
        let Some(latest) = watched.borrow().clone() else { break };
        answer = latest.granted_ttl(id).await;
    }
    answer
}
