//! Limits how many drills of all clusters run at once. The one that is overdue longest goes first.
//!
//! The pods are the record, so the limit also holds after a restart of the operator.

use std::collections::{HashMap, HashSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use jiff::{SignedDuration, Timestamp};

use crate::pace::Pace;

/// A cluster that has not asked for so many pauses at rest does not wait any more.
const PATIENCE: u32 = 3;
/// Neither does one that leaves its turn unused for this long. It may have been deleted or paused, or lost a member.
const TIME_TO_START: SignedDuration = SignedDuration::from_secs(30);
/// By then the cache has the pod of a drill that got its turn.
const CACHE_LAG: SignedDuration = SignedDuration::from_secs(10);

#[derive(Debug)]
pub struct Turns {
    limit: usize,
    queue: Mutex<Queue>,
}

/// By the UID of the cluster.
#[derive(Debug, Default)]
struct Queue {
    /// Since when the drill is due, and when the cluster loses its place unless it asks again.
    waiting: HashMap<String, (Timestamp, Timestamp)>,
    granted: HashMap<String, Timestamp>,
}

impl Turns {
    pub fn new(limit: usize) -> Self {
        Self { limit, queue: Mutex::default() }
    }

    /// Whether this cluster's drill may start now. `running` are the clusters whose drill has a pod.
    pub fn take(
        &self,
        uid: &str,
        due: Timestamp,
        mut running: HashSet<String>,
        now: Timestamp,
    ) -> bool {
        let mut queue = self.queue(now);
        running.extend(queue.granted.keys().cloned());
        running.remove(uid);
        let ahead = queue
            .waiting
            .iter()
            .filter(|(other, (since, _))| *other != uid && (*since, other.as_str()) < (due, uid));
        let is_free = running.len() + ahead.count() < self.limit;
        if is_free {
            queue.waiting.remove(uid);
            queue.granted.insert(uid.to_owned(), now);
        } else {
            let until = now.saturating_add(Pace::now().at_rest() * PATIENCE).unwrap_or(now);
            queue.waiting.insert(uid.to_owned(), (due, until));
        }
        is_free
    }

    /// The waiting clusters whose turn has come.
    pub fn next(&self, mut running: HashSet<String>, now: Timestamp) -> HashSet<String> {
        let mut queue = self.queue(now);
        running.extend(queue.granted.keys().cloned());
        let mut line: Vec<_> =
            queue.waiting.iter_mut().map(|(uid, (due, until))| (*due, uid, until)).collect();
        line.sort_unstable();
        line.truncate(self.limit.saturating_sub(running.len()));
        for (_, _, until) in &mut line {
            **until = now.saturating_add(TIME_TO_START).unwrap_or(now).min(**until);
        }
        line.into_iter().map(|(_, uid, _)| uid.clone()).collect()
    }

    /// Without what has expired.
    fn queue(&self, now: Timestamp) -> MutexGuard<'_, Queue> {
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        queue.waiting.retain(|_, (_, until)| now < *until);
        queue.granted.retain(|_, granted| now.duration_since(*granted) < CACHE_LAG);
        queue
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cluster_that_has_waited_longest_is_named_once_a_turn_is_free() {
        let at = |second: i64| Timestamp::from_second(second).unwrap();
        let set = |uids: &[&str]| uids.iter().map(ToString::to_string).collect::<HashSet<_>>();
        let turns = Turns::new(2);
        for (uid, due) in [("late", 9), ("early", 1), ("between", 5)] {
            assert!(!turns.take(uid, at(due), set(&["a", "b"]), at(100)));
        }
        assert_eq!(turns.next(set(&["a", "b"]), at(101)), set(&[]));
        assert_eq!(turns.next(set(&["a"]), at(102)), set(&["early"]));
        assert!(turns.take("early", at(1), set(&["a"]), at(102)));
        // The cache does not have its pod yet.
        assert_eq!(turns.next(set(&[]), at(103)), set(&["between"]));
        assert_eq!(turns.next(set(&[]), at(145)), set(&[]));
    }

    #[test]
    fn a_cluster_that_leaves_its_turn_unused_loses_its_place() {
        let at = |second: i64| Timestamp::from_second(second).unwrap();
        let set = |uids: &[&str]| uids.iter().map(ToString::to_string).collect::<HashSet<_>>();
        let turns = Turns::new(1);
        for (uid, due) in [("paused", 1), ("healthy", 5)] {
            assert!(!turns.take(uid, at(due), set(&["a"]), at(100)));
        }
        assert_eq!(turns.next(set(&[]), at(101)), set(&["paused"]));
        assert_eq!(turns.next(set(&[]), at(130)), set(&["paused"]));
        assert_eq!(turns.next(set(&[]), at(131)), set(&["healthy"]));
        assert!(turns.take("healthy", at(5), set(&[]), at(131)));
    }

    /// Every tenth pod stays pending until it gives up. The cache lags by three seconds, and the operator restarts
    /// regularly.
    #[test]
    fn three_hundred_clusters_take_turns_and_none_starves() {
        let at = |second: i64| Timestamp::from_second(second).unwrap();
        let (mut turns, mut pods) = (Turns::new(2), HashMap::<i64, std::ops::Range<i64>>::new());
        let mut order = Vec::new();
        for second in 1000..6000 {
            let is_settled = pods.values().all(|pod| pod.start + 3 <= second);
            if second % 1000 == 0 && is_settled {
                turns = Turns::new(2);
            }
            for cluster in (0..300).filter(|cluster| (cluster * 7 + second) % 15 == 0) {
                if pods.contains_key(&cluster) {
                    continue;
                }
                let cached =
                    pods.iter().filter(|(_, pod)| pod.start + 3 <= second && second < pod.end);
                if turns.take(
                    &cluster.to_string(),
                    at(cluster),
                    cached.map(|(it, _)| it.to_string()).collect(),
                    at(second),
                ) {
                    pods.insert(cluster, second..second + if cluster % 10 == 0 { 60 } else { 5 });
                    order.push(cluster);
                }
            }
            assert!(pods.values().filter(|pod| pod.contains(&second)).count() <= 2, "at {second}");
        }
        assert_eq!(order.len(), 300);
        // After a restart the first ones to ask may jump the queue.
        let late = order.iter().zip(0..).filter(|(cluster, place)| *place > **cluster + 20);
        assert_eq!(late.count(), 0, "{order:?}");
    }
}
