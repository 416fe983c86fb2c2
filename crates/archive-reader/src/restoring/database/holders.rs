//! Decides which restored locks and leader keys had another holder later. A lease that merely expired does not count.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, RandomState};

use snapshot::Record;

use super::file::MovedLocks;
use crate::base::key::show_key;

/// The memory for the keys that are followed.
const MAX_BYTES: usize = 8 << 20;
/// What a key needs besides its name.
const BYTES_PER_KEY: usize = 128;
/// The names in a warning, which must fit into a pod's termination message.
const MAX_NAMES_BYTES: usize = 300;

/// The keys that have leases at the restored revision.
#[derive(Debug, Default)]
pub(super) struct Holders {
    keys: BTreeMap<Vec<u8>, Holder>,
    /// For each [`queue`] in `keys`: the position of the last client that joined it.
    last_joined: HashMap<Vec<u8>, u64>,
    /// Counts the records.
    position: u64,
    bytes: usize,
    is_incomplete: bool,
    hasher: RandomState,
}

#[derive(Debug)]
struct Holder {
    lease: i64,
    value_hash: u64,
    position: u64,
    was_deleted: bool,
    was_taken: bool,
}

impl Holders {
    /// Takes the records of the restored database, oldest first.
    pub(super) fn add_restored(&mut self, key: &[u8], value: &[u8], lease: i64) {
        let size = key.len() + BYTES_PER_KEY;
        let earlier = self.keys.remove(key);
        if earlier.is_some() {
            self.bytes -= size;
        }
        if lease == 0 || is_of_kubernetes(key, value) {
            return;
        }
        if self.bytes + size > MAX_BYTES {
            self.is_incomplete = true;
            return;
        }
        self.bytes += size;
        self.position += 1;
        let position = earlier.map_or(self.position, |earlier| earlier.position);
        let value_hash = self.hasher.hash_one(value);
        let holder = Holder { lease, value_hash, position, was_deleted: false, was_taken: false };
        self.keys.insert(key.to_vec(), holder);
    }

    /// Call this between the restored records and the later ones.
    pub(super) fn find_queues(&mut self) {
        for (key, holder) in &self.keys {
            if let Some(queue) = queue(key, holder.lease) {
                let last = self.last_joined.entry(queue.to_vec()).or_default();
                *last = holder.position.max(*last);
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Takes a change after the restored revision.
    pub(super) fn add_later(&mut self, record: &Record) {
        if let Some(holder) = self.keys.get_mut(&record.key) {
            holder.was_deleted |= record.is_deletion;
            // Some clients stay alive by writing the same value with a new lease.
            let is_renewal = !holder.was_deleted
                && self.hasher.hash_one(record.value.as_slice()) == holder.value_hash;
            holder.was_taken |= record.lease != 0 && record.lease != holder.lease && !is_renewal;
        } else if let Some(queue) = queue(&record.key, record.lease)
            && let Some(last) = self.last_joined.get_mut(queue)
        {
            *last = u64::MAX;
        }
    }

    /// `unseen_after` is the last revision that was added, if etcd is known to have had later ones.
    pub(super) fn moved(&self, unseen_after: Option<u64>) -> Option<MovedLocks> {
        let moved = self.keys.iter().filter(|(key, holder)| self.has_moved(key, holder));
        let limit = match unseen_after {
            Some(revision) => Some(format!("changes after revision {revision} were not checked")),
            None => self.is_incomplete.then(|| "there are too many to check".to_owned()),
        };
        let Some(moved) = names(moved.map(|(key, _)| key)) else {
            let text = format!(
                "restored keys with leases may have changed hands since ({}), so keep the former holder of any lock \
                 stopped until its lease expires: {}",
                limit?,
                names(self.keys.keys())?
            );
            return Some(MovedLocks { text, is_certain: false });
        };
        let others = limit.map(|limit| format!(", and perhaps others ({limit})"));
        let text = format!(
            "these keys with leases changed hands later, so restoring them revives a former leader or lock holder: {moved}{}",
            others.unwrap_or_default()
        );
        Some(MovedLocks { text, is_certain: true })
    }

    fn has_moved(&self, key: &[u8], holder: &Holder) -> bool {
        let last_joined = queue(key, holder.lease).and_then(|queue| self.last_joined.get(queue));
        let has_successor = last_joined.is_some_and(|last| *last > holder.position);
        holder.was_taken || holder.was_deleted && has_successor
    }
}

/// The name of the lock or election that a key stands in line for. Each client writes `NAME/LEASE`, and the oldest key
/// wins (etcd's `client/v3/concurrency`).
fn queue(key: &[u8], lease: i64) -> Option<&[u8]> {
    if lease == 0 {
        return None;
    }
    key.strip_suffix(format!("/{lease:x}").as_bytes())
}

/// An API server uses etcd's leases only to let objects expire, and takes another lease for each update.
fn is_of_kubernetes(key: &[u8], value: &[u8]) -> bool {
    value.starts_with(b"k8s\0")
        || value.starts_with(b"k8s:enc:")
        || key.starts_with(b"/registry/events/")
        || key.starts_with(b"/registry/masterleases/")
}

/// `None` without keys.
fn names<'a>(mut keys: impl Iterator<Item = &'a Vec<u8>>) -> Option<String> {
    let mut names = show_key(keys.next()?).into_owned();
    if names.len() > MAX_NAMES_BYTES {
        names.truncate(names.floor_char_boundary(MAX_NAMES_BYTES));
        names.push('…');
    }
    while let Some(key) = keys.next() {
        let name = show_key(key);
        if names.len() + name.len() > MAX_NAMES_BYTES {
            return Some(format!("{names} and {} more", keys.count() + 1));
        }
        names.extend([", ", &name]);
    }
    Some(names)
}
