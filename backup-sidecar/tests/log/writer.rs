//! A client that notes each acknowledged write.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use etcd::MemberClient;
use testbed::until;
use tokio::task::JoinHandle;

/// When each revision was acknowledged.
pub type Acknowledged = Vec<(u64, Instant)>;

/// The pause between writes that no test waits for. At full speed they would keep a core busy.
const PAUSE: Duration = Duration::from_millis(20);

/// Writes until it is stopped.
pub struct Writer {
    acknowledged: Arc<Mutex<Acknowledged>>,
    /// The number of acknowledged writes that a test waits for.
    awaited: Arc<AtomicUsize>,
    tasks: Vec<JoinHandle<()>>,
}

impl Writer {
    /// Writes through each of these members at once. A write that fails is made again.
    pub fn start(clients: Vec<MemberClient>) -> Self {
        let acknowledged = Arc::<Mutex<Acknowledged>>::default();
        let awaited = Arc::<AtomicUsize>::default();
        let write = |(place, client): (usize, MemberClient)| {
            let (acknowledged, awaited) = (acknowledged.clone(), awaited.clone());
            tokio::spawn(async move {
                for number in 0_u64..=u64::MAX {
                    let key = format!("/fig/{place}/{}", number % 100);
                    if let Ok(revision) = client.put(key.as_bytes(), &number.to_be_bytes()).await {
                        let revision = u64::try_from(revision).unwrap();
                        acknowledged.lock().unwrap().push((revision, Instant::now()));
                    }
                    if acknowledged.lock().unwrap().len() >= awaited.load(Ordering::Relaxed) {
                        tokio::time::sleep(PAUSE).await;
                    }
                }
            })
        };
        let tasks = clients.into_iter().enumerate().map(write).collect();
        Self { acknowledged, awaited, tasks }
    }

    /// Waits until `more` additional writes are acknowledged.
    pub async fn wait(&self, more: usize) {
        let count = || self.acknowledged.lock().unwrap().len();
        let awaited = count() + more;
        self.awaited.store(awaited, Ordering::Relaxed);
        until("writes are acknowledged", async || (count() >= awaited).then_some(())).await;
    }

    /// The last revision that was acknowledged.
    pub fn last(&self) -> u64 {
        self.acknowledged.lock().unwrap().iter().map(|(revision, _)| *revision).max().unwrap()
    }

    pub fn stop(self) -> Acknowledged {
        self.tasks.iter().for_each(JoinHandle::abort);
        self.acknowledged.lock().unwrap().clone()
    }
}
