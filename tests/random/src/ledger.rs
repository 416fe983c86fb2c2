//! Every state that etcd has had, as etcd itself returned it. There is one writer, so the states have one order.

use std::collections::BTreeMap;

use serde::Serialize;

/// A state's place in the ledger. A later state has a higher ID, whatever its revision and the clocks say.
pub type StateId = usize;

pub type Data = BTreeMap<String, Entry>;

/// The manual allows two seconds between a time and the log's last sight of etcd. The third is for rounding.
const TOLERANCE_MS: i64 = 3000;

#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Entry {
    /// See [`as_text`].
    pub value: String,
    pub created: i64,
    pub modified: i64,
    pub version: i64,
    pub lease: i64,
}

/// One character for each byte, so that any value can be compared and saved as JSON.
pub fn as_text(value: &[u8]) -> String {
    value.iter().copied().map(char::from).collect()
}

/// The reverse of [`as_text`].
pub fn as_bytes(text: &str) -> Vec<u8> {
    text.chars().filter_map(|it| u8::try_from(it).ok()).collect()
}

/// An instant, in milliseconds since 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Time {
    pub right: i64,
    /// By the clock of the programs.
    pub shown: i64,
}

#[derive(Clone, Debug, Serialize)]
pub struct State {
    pub revision: i64,
    pub data: Data,
    /// etcd got the state between these two times. They are far apart on a slow machine, or after a long command.
    pub earliest: Time,
    pub since: Time,
    pub origin: Origin,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub enum Origin {
    /// A new etcd.
    Empty,
    Written(StateId),
    /// Another etcd took over with the data of this state.
    Continued(StateId),
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct Ledger {
    states: Vec<State>,
}

impl std::ops::Index<StateId> for Ledger {
    type Output = State;

    fn index(&self, id: StateId) -> &State {
        &self.states[id]
    }
}

impl Ledger {
    pub fn record(&mut self, state: State) {
        self.states.push(state);
    }

    pub fn current(&self) -> StateId {
        self.states.len().saturating_sub(1)
    }

    /// The states that match, oldest first.
    pub fn find(&self, matches: impl Fn(&State) -> bool) -> Vec<StateId> {
        (0..self.states.len()).filter(|&id| matches(&self[id])).collect()
    }

    /// The first state of the etcd that had this one.
    pub fn branch(&self, mut id: StateId) -> StateId {
        while let Origin::Written(before) = self[id].origin {
            id = before;
        }
        id
    }

    /// A state and those that have led to it, newest first.
    pub fn lineage(&self, last: StateId) -> Vec<StateId> {
        let before = |id: &StateId| match self[*id].origin {
            Origin::Empty => None,
            Origin::Written(before) | Origin::Continued(before) => Some(before),
        };
        std::iter::successors(Some(last), before).collect()
    }

    /// Whether the running etcd has descended from a state, so that no restore has undone it.
    pub fn leads_to_present(&self, earlier: StateId) -> bool {
        let mut states = self.lineage(self.current()).into_iter();
        let earlier = &self[earlier];
        states.any(|id| self[id].revision == earlier.revision && self[id].data == earlier.data)
    }

    /// The earliest time at which another etcd took the place of the one that had this state.
    pub fn replaced(&self, id: StateId) -> Option<Time> {
        let mut later = self.states.iter().skip(id + 1);
        later.find(|it| !matches!(it.origin, Origin::Written(_))).map(|it| it.earliest)
    }

    /// Whether different states have this revision.
    pub fn is_ambiguous(&self, revision: i64) -> bool {
        let found = self.find(|it| it.revision == revision);
        found.windows(2).any(|pair| self.original(pair[0]) != self.original(pair[1]))
    }

    /// The first state with this one's data and revision, from which it was continued.
    pub fn original(&self, id: StateId) -> StateId {
        match self[id].origin {
            Origin::Continued(from) if self[from].revision == self[id].revision => {
                self.original(from)
            }
            _ => id,
        }
    }

    /// The writes from revision `first` up to a state, oldest first, each as the original states before and after it.
    pub fn writes(&self, first: i64, last: StateId) -> Vec<(StateId, StateId)> {
        let mut writes = Vec::new();
        let mut after = self.original(last);
        while let Origin::Written(before) = self[after].origin
            && self[after].revision >= first
        {
            writes.push((self.original(before), after));
            after = self.original(before);
        }
        writes.reverse();
        writes
    }

    /// The middle of the time during which etcd had this state.
    pub fn middle(&self, id: StateId, now: Time) -> i64 {
        let end = self.states.get(id + 1).map_or(now, |next| next.since);
        self[id].since.right.midpoint(end.right)
    }

    /// Whether a state is the right answer for a time. Another etcd's states count only if they were stored.
    pub fn was_current(
        &self,
        id: StateId,
        time: i64,
        clock: fn(Time) -> i64,
        is_stored: impl Fn(StateId) -> bool,
    ) -> bool {
        let replaces = |later: StateId| {
            let is_next = self[later].origin == Origin::Written(id);
            let is_earlier = clock(self[later].since) < time - TOLERANCE_MS;
            is_earlier && self[later].data != self[id].data && (is_next || is_stored(later))
        };
        clock(self[id].earliest) <= time + TOLERANCE_MS
            && !(id + 1..self.states.len()).any(replaces)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Revisions 1 to 3, a restore of 2 that keeps revisions and writes another 3, and a restore of that with a jump.
    /// The states are a minute apart.
    fn ledger() -> Ledger {
        let mut ledger = Ledger::default();
        let states = [
            (1, "", Origin::Empty),
            (2, "a", Origin::Written(0)),
            (3, "b", Origin::Written(1)),
            (2, "a", Origin::Continued(1)),
            (3, "c", Origin::Written(3)),
            (1003, "c", Origin::Continued(4)),
            (1004, "d", Origin::Written(5)),
        ];
        for (minute, (revision, key, origin)) in (0..).zip(states) {
            let since = Time { right: minute * 60_000, shown: 0 };
            let data = Data::from([(key.to_owned(), Entry::default())]);
            ledger.record(State { revision, data, earliest: since, since, origin });
        }
        ledger
    }

    #[test]
    fn a_restore_that_keeps_revisions_continues_its_source() {
        let ledger = ledger();
        assert_eq!((ledger.original(3), ledger.original(5)), (1, 5));
        assert_eq!(ledger.writes(2, 4), [(0, 1), (1, 4)]);
        assert_eq!(ledger.writes(3, 4), [(1, 4)]);
        assert_eq!([2, 4, 6].map(|id| ledger.branch(id)), [0, 3, 5]);
    }

    #[test]
    fn a_restore_undoes_the_states_after_its_source() {
        let ledger = ledger();
        let undone: Vec<_> = (0..7).filter(|&id| !ledger.leads_to_present(id)).collect();
        assert_eq!(undone, [2]);
        assert_eq!(ledger.replaced(1), Some(ledger[3].earliest));
        assert_eq!(ledger.replaced(5), None);
    }

    #[test]
    fn no_write_crosses_a_jump() {
        assert_eq!(ledger().writes(1, 6), [(5, 6)]);
    }

    #[test]
    fn only_a_revision_that_was_written_twice_is_ambiguous() {
        assert!(ledger().is_ambiguous(3));
        assert!(!ledger().is_ambiguous(2));
    }

    #[test]
    fn a_time_has_the_state_that_was_current() {
        let ledger = ledger();
        let current = |time, stored: bool| -> Vec<_> {
            (0..7).filter(|&id| ledger.was_current(id, time, |it| it.right, |_| stored)).collect()
        };
        assert_eq!(current(ledger.middle(1, Time::default()), true), [1]);
        assert_eq!(current(121_000, true), [1, 2]);
        assert_eq!(current(270_000, true), [4]);
        assert_eq!(current(270_000, false), [2, 4]);
    }

    #[test]
    fn a_state_that_was_recorded_late_fits_any_time_since_its_operation_began() {
        let mut ledger = ledger();
        ledger.states[2].earliest.right = 100_000;
        let is_current = |id, time| ledger.was_current(id, time, |it| it.right, |_| true);
        assert!(is_current(1, 110_000) && is_current(2, 110_000));
        assert!(!is_current(2, 90_000));
    }
}
