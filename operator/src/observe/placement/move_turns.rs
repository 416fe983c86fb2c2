//! Limits how many clusters replace a member at the same time only to spread their members.
//!
//! Each such move copies a database. When a node or a zone returns, hundreds of clusters may want one.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use jiff::{SignedDuration, Timestamp};

const AT_ONCE: usize = 2;

/// A cluster that has not been reconciled for this long was deleted, and loses its turn.
const EXPIRY: SignedDuration = SignedDuration::from_mins(10);

/// When each moving cluster was last seen, by its UID.
#[derive(Debug, Default)]
pub struct MoveTurns(Mutex<HashMap<String, Timestamp>>);

/// What a cluster needs of the turns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Demand {
    /// It has no move that needs a turn.
    None,
    Begin,
    /// Its successor exists, perhaps since before the operator restarted.
    Continue,
}

impl MoveTurns {
    /// Whether the cluster has a turn from now on.
    pub fn ask(&self, uid: &str, demand: Demand, now: Timestamp) -> bool {
        let mut moving = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let was_moving = moving.remove(uid).is_some();
        moving.retain(|_, seen| now.duration_since(*seen) < EXPIRY);
        let has_turn = match demand {
            Demand::None => false,
            Demand::Begin => was_moving || moving.len() < AT_ONCE,
            Demand::Continue => true,
        };
        if has_turn {
            moving.insert(uid.to_owned(), now);
        }
        has_turn
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_third_cluster_moves_once_another_is_done_or_gone() {
        let turns = MoveTurns::default();
        let ask = |uid, demand, minute: i64| {
            turns.ask(uid, demand, Timestamp::from_second(minute * 60).unwrap())
        };
        assert!(ask("a", Demand::Continue, 0) && ask("b", Demand::Begin, 0));
        assert!(ask("b", Demand::Begin, 0) && !ask("c", Demand::Begin, 1));
        assert!(!ask("b", Demand::None, 2) && ask("c", Demand::Begin, 2));
        assert!(!ask("d", Demand::Begin, 9) && ask("d", Demand::Begin, 10));
    }
}
