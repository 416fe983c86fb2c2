//! Names a new run of the change log after the time at which it begins.

use archive::formats::log::RunId;
use jiff::{SignedDuration, Timestamp};

/// The random bits among the 32 bits in a run ID. The other bits hold the millisecond.
const RANDOM_BITS: u32 = 22;

/// Creates a run ID. IDs must sort by age, but their time has whole seconds, so the suffix starts with the millisecond.
/// It sorts after `newest` even if one of the two clocks is wrong, because that order tells histories apart.
pub(crate) fn new_id(start: Timestamp, newest: Option<RunId>) -> RunId {
    let millisecond = start.subsec_millisecond().unsigned_abs();
    let digits = millisecond << RANDOM_BITS | fastrand::u32(..1 << RANDOM_BITS);
    let id = RunId::new(start, digits);
    let Some(newest) = newest.filter(|newest| *newest >= id) else { return id };
    RunId::new(newest.start().checked_add(SignedDuration::from_secs(1)).unwrap_or(start), digits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_of_one_second_are_listed_in_their_order() {
        let at = |millisecond: i64| {
            new_id(Timestamp::from_millisecond(5000 + millisecond).unwrap(), None)
        };
        assert!((0..=1000).map(at).is_sorted());
    }

    #[test]
    fn a_run_sorts_after_one_whose_clock_was_ahead() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let ahead = new_id(at(7200), None);
        assert!(new_id(at(10), Some(ahead)) > ahead);
        assert_eq!(new_id(at(9000), Some(ahead)).start(), at(9000));
    }
}
