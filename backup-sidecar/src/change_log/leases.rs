//! Records the granted TTL of each lease. A watch event has only the ID of its lease.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use archive::formats::log::Lease;
use etcd::MemberClient;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

/// How long a piece waits while etcd answers no request for a TTL.
pub(super) const PATIENCE: Duration = Duration::from_secs(2);
const CONCURRENT_REQUESTS: usize = 16;
/// How often a request is sent, and the pause in which etcd elects a leader, or the watcher logs in again.
const ATTEMPTS: usize = 20;
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// The most lease IDs to remember (1 to 2 MB), and to wait for. At this limit leases are requested again.
const KNOWN: usize = 100_000;

/// The leases that changes have used.
pub(super) struct Leases {
    known: HashSet<i64>,
    /// Each returns its lease, or the ID if etcd did not answer. `None` if the lease has expired or was revoked.
    requests: JoinSet<Result<Option<Lease>, i64>>,
    source: Arc<Source>,
}

struct Source {
    watched: watch::Receiver<Option<MemberClient>>,
    slots: Semaphore,
    is_retrying: AtomicBool,
}

impl Leases {
    pub(super) fn new(watched: watch::Receiver<Option<MemberClient>>) -> Self {
        let slots = Semaphore::new(CONCURRENT_REQUESTS);
        let source = Arc::new(Source { watched, slots, is_retrying: AtomicBool::new(false) });
        Self { known: HashSet::new(), requests: JoinSet::new(), source }
    }

    /// After a restore, a known ID may be granted again with another TTL.
    pub(super) fn forget(&mut self) {
        self.known.clear();
    }

    /// Requests the TTL of this lease, unless the lease is known.
    pub(super) fn see(&mut self, id: i64) {
        if self.known.len() >= KNOWN {
            self.forget();
        }
        if self.requests.len() < KNOWN && self.known.insert(id) {
            self.requests.spawn(self.source.clone().lease(id));
        }
    }

    pub(super) fn is_retrying(&self) -> bool {
        self.source.is_retrying.load(Ordering::Relaxed)
    }

    /// Waits for the requested leases as long as etcd answers. Later answers are left for the next call.
    pub(super) async fn answers(&mut self) -> Vec<Lease> {
        let (mut leases, mut deadline) = (Vec::new(), Instant::now() + PATIENCE);
        while let Ok(Some(Ok(answer))) = timeout_at(deadline, self.requests.join_next()).await {
            match answer {
                Ok(lease) => {
                    leases.extend(lease);
                    deadline = Instant::now() + PATIENCE;
                }
                Err(id) => _ = self.known.remove(&id),
            }
        }
        leases
    }
}

impl Source {
    /// A watch outlives its token, but other calls do not. So each attempt uses the connection of the latest login.
    async fn lease(self: Arc<Self>, id: i64) -> Result<Option<Lease>, i64> {
        let _slot = self.slots.acquire().await;
        for attempt in 1..=ATTEMPTS {
            let client = self.watched.borrow().clone().ok_or(id)?;
            let answer = Box::pin(client.granted_ttl(id)).await;
            self.is_retrying.store(answer.is_err() && attempt < ATTEMPTS, Ordering::Relaxed);
            match answer {
                Ok(ttl) => return Ok(ttl.map(|ttl| Lease { id, ttl })),
                Err(error) => tracing::debug!("cannot read the TTL of lease {id:x}: {error}"),
            }
            sleep(RETRY_PAUSE).await;
        }
        Err(id)
    }
}
