//! Remembers where members have answered, for the time when no endpoint does.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use etcd::ClusterId;

use super::source::ReachableMember;

/// Beyond this number, the addresses that did not answer last time are forgotten.
const MAX_URLS: usize = 16;

/// Clones share what they know.
#[derive(Clone, Debug, Default)]
pub(crate) struct KnownMembers(Arc<Mutex<Option<Known>>>);

#[derive(Clone, Debug)]
pub(super) struct Known {
    pub(super) cluster: ClusterId,
    pub(super) urls: BTreeSet<String>,
}

impl KnownMembers {
    /// A member that is down now stays known, because it may be the one that answers later.
    pub(super) fn remember(&self, found: &[ReachableMember]) {
        let Some(cluster) = found.first().map(|one| one.status.cluster_id) else { return };
        let mut known = self.lock();
        let earlier = known.take().filter(|it| it.cluster == cluster && it.urls.len() < MAX_URLS);
        let mut urls = earlier.map_or_default(|it| it.urls);
        urls.extend(found.iter().map(|one| one.url.clone()));
        *known = Some(Known { cluster, urls });
    }

    pub(super) fn last(&self) -> Option<Known> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, Option<Known>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
