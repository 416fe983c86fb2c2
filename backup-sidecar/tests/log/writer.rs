//! A client that notes each acknowledged write.

use std::{
    sync::{Arc, Mutex},
    time::Instant,
};

use etcd::MemberClient;
use testbed::until;
use tokio::task::JoinHandle;

/// When each revision was acknowledged.
pub type Acknowledged = Vec<(u64, Instant)>;

/// Writes until it is stopped.
pub struct Writer {
    acknowledged: Arc<Mutex<Acknowledged>>,
    tasks: Vec<JoinHandle<()>>,
}

impl Writer {
    /// Writes through each of these members at once. A write that fails is made again.
    pub fn start(clients: Vec<MemberClient>) -> Self {
        let acknowledged = Arc::<Mutex<Acknowledged>>::default();
        let write = |(place, client): (usize, MemberClient)| {
            let acknowledged = acknowledged.clone();
            tokio::spawn(async move {
                for number in 0_u64.. {
                    let key = format!("/fig/{place}/{}", number % 100);
                    if let Ok(revision) = client.put(key.as_bytes(), &number.to_be_bytes()).await {
                        let revision = u64::try_from(revision).unwrap();
                        acknowledged.lock().unwrap().push((revision, Instant::now()));
                    }
                }
            })
        };
        let tasks = clients.into_iter().enumerate().map(write).collect();
        Self { acknowledged, tasks }
    }

    /// Waits until `more` additional writes are acknowledged.
    pub async fn wait(&self, more: usize) {
        let count = || self.acknowledged.lock().unwrap().len();
        let before = count();
        until("writes are acknowledged", async || (count() >= before + more).then_some(())).await;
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
