//! The age of a difference between what is live and what the newest backup has. Pure.

use jiff::{SignedDuration, Timestamp};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Difference {
    #[default]
    NotCompared,
    Equal,
    /// The time of the oldest change that is not stored.
    Since(Timestamp),
}

impl Difference {
    /// Records the result of a comparison with the backup that started at `backup`.
    pub(crate) fn update(&mut self, differs: bool, backup: Timestamp, now: Timestamp) {
        // The start has whole seconds, and the judge takes a change of that second for stored.
        let earliest = backup.checked_add(SignedDuration::from_secs(1)).unwrap_or(backup);
        *self = match *self {
            _ if !differs => Self::Equal,
            // Nothing shows when it changed, and a restart must not make it look new.
            Self::NotCompared => Self::Since(earliest),
            Self::Equal => Self::Since(now.max(earliest)),
            Self::Since(since) => Self::Since(since.max(earliest)),
        };
    }

    pub(crate) fn since(self) -> Option<Timestamp> {
        match self {
            Self::Since(since) => Some(since),
            Self::NotCompared | Self::Equal => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_backup_makes_a_difference_younger() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let mut difference = Difference::default();
        for (step, differs, backup, now, since) in [
            ("found after a restart", true, 10, 500, Some(11)),
            ("stored", false, 510, 520, None),
            ("changed", true, 510, 600, Some(600)),
            ("changed again", true, 510, 700, Some(600)),
            ("changed during a backup", true, 800, 820, Some(801)),
        ] {
            difference.update(differs, at(backup), at(now));
            assert_eq!(difference.since(), since.map(at), "{step}");
        }
    }
}
