//! Decides on the one revision from which several deleted objects return, and what is doubtful about it. No I/O.

use super::beginning::Beginning;
use super::trail::State;

/// The last deletion of one named object.
#[derive(Clone, Copy)]
pub(super) struct Deleted {
    pub beginning: Beginning,
    /// Such an object always gets a `deletionTimestamp` first, but that version was not recognized.
    pub lacks_mark: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Risk {
    /// The object does not exist yet at the moment.
    CreatedLater,
    /// It returns without its last change.
    ChangedLater,
    /// It cannot be read, so its deletion may have begun earlier.
    Unreadable,
    /// It cannot be read, and its deletion must have begun earlier.
    Dying,
}

/// The revision before the earliest of the deletions.
pub(super) fn before_all(deleted: &[Deleted]) -> u64 {
    let earliest = deleted.iter().map(|object| object.beginning.revision).min();
    earliest.unwrap_or_default().saturating_sub(1)
}

impl Deleted {
    pub fn risks_at(&self, moment: u64) -> Vec<Risk> {
        let last = self.beginning.before;
        if last.created > moment {
            return vec![Risk::CreatedLater];
        }
        let mut risks = Vec::new();
        let is_changed_later = last.modified > moment;
        if is_changed_later {
            risks.push(Risk::ChangedLater);
        }
        if last.state == State::Unreadable {
            let returns_marked = self.lacks_mark && !is_changed_later;
            risks.push(if returns_marked { Risk::Dying } else { Risk::Unreadable });
        }
        risks
    }
}

#[cfg(test)]
mod tests {
    use super::{Risk::*, *};
    use crate::put_back::trail::Version;

    #[test]
    fn an_object_is_judged_at_the_revision_before_the_first_deletion() {
        for (situation, state, created, modified, lacks_mark, expected) in [
            ("unchanged", State::Alive, 49, 49, false, vec![]),
            ("created afterwards", State::Alive, 50, 50, false, vec![CreatedLater]),
            ("changed afterwards", State::Alive, 5, 50, false, vec![ChangedLater]),
            ("an encrypted Secret", State::Unreadable, 5, 40, false, vec![Unreadable]),
            ("an encrypted Namespace", State::Unreadable, 5, 40, true, vec![Dying]),
            (
                "one that was marked afterwards",
                State::Unreadable,
                5,
                60,
                true,
                vec![ChangedLater, Unreadable],
            ),
        ] {
            let before = Version { state, created, modified };
            let at = |revision| Deleted {
                beginning: Beginning { revision, before, earlier: None },
                lacks_mark,
            };
            let moment = before_all(&[at(70), at(50)]);
            assert_eq!((moment, at(70).risks_at(moment)), (49, expected), "{situation}");
        }
    }
}
