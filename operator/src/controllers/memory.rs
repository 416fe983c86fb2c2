//! What the operator remembers of each cluster between reconciles. A restart loses all of it.
//!
//! A reconcile locks this memory from its start to its end. So two caches stay in the context, since other tasks read them
//! meanwhile: certificates, for the messages to pods that wait, and the sidecars' clients and reports, for Backups.

use std::collections::HashMap;
use std::sync::{Arc, Mutex as StdMutex, PoisonError};
use std::time::Instant;

use tokio::sync::Mutex;

use crate::controllers::backoff::Backoff;
use crate::observe::history::History;

#[derive(Default)]
pub struct ClusterMemory {
    pub requeue: Backoff,
    /// When the timer of a cluster at rest starts the next reconcile.
    pub routine_at: Option<Instant>,
    /// Whether this replica has looked at the cluster.
    pub is_known: bool,
    pub history: History,
}

/// The memory of each cluster, by its UID.
#[derive(Default)]
pub struct Memories(StdMutex<HashMap<String, Arc<Mutex<ClusterMemory>>>>);

impl Memories {
    /// The memory of this cluster. kube never reconciles a cluster twice at the same time, so its lock is free.
    pub fn of(&self, uid: &str) -> Arc<Mutex<ClusterMemory>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(all.entry(uid.to_owned()).or_default())
    }

    /// Forgets all clusters but these.
    pub fn retain(&self, is_there: impl Fn(&str) -> bool) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|uid, _| is_there(uid));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_cluster_that_is_gone_is_forgotten_and_others_are_not() {
        let memories = Memories::default();
        for uid in ["gone", "there"] {
            memories.of(uid).lock().await.requeue.unchanged = 7;
        }
        memories.retain(|uid| uid == "there");
        assert_eq!(memories.of("there").lock().await.requeue.unchanged, 7);
        assert_eq!(memories.of("gone").lock().await.requeue.unchanged, 0);
    }
}
