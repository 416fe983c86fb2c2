//! What is known of the log from one watch to the next, and what follows from it for the next watch. No I/O.

use api::decisions::progress::Progress;
use archive::formats::log::{Position, RunId};
use etcd::WatchEnd;
use jiff::Timestamp;

use super::{
    begin::{RestartReason, Written, begin},
    tail::{Newest, Tail},
};
use crate::lineage::log_end::last_changes::{ENOUGH_REVISIONS, first_to_compare};
use crate::lineage::{present::Present, rules::Finding};

/// Whether a backup went beyond the end of the log while no member was watched. An etcd below such a backup has gone
/// back, although it agrees with the whole log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LaterBackup {
    None,
    AtRevision(u64),
    /// The store could not be read.
    Unknown,
}

#[derive(Debug, Default)]
pub(crate) struct Memory {
    /// Where the log ends, and in which run.
    pub(crate) end: Option<(RunId, Written)>,
    /// The positions from [`Written::before`] to the end of the log.
    pub(crate) positions: Vec<Position>,
    /// The run of this process, once it has one.
    pub(crate) run: Option<RunId>,
    /// Whether no member could be watched for a moment since the last watch was opened.
    pub(crate) was_interrupted: bool,
    /// The newest run that was in the store when this process began to write.
    pub(crate) newest_stored: Option<Newest>,
    /// The run by which a backup has begun another history while this process was writing.
    boundary: Option<RunId>,
    /// The last run by which this process has begun another history.
    history_start: Option<RunId>,
    /// The revision after which the last watch compared, if etcd could not resend the changes before it. The next watch
    /// starts there too, until enough new changes have arrived.
    shortened_to: Option<u64>,
    /// Set if no watch can continue at the end of the log. Only a restart clears it.
    broken: Option<RestartReason>,
}

impl Memory {
    pub(crate) fn note_stored(&mut self, newest: Option<Newest>, tail: Option<Tail>) {
        self.newest_stored = newest;
        if let Some(tail) = tail {
            self.end = Some((tail.run, tail.written));
            self.positions = tail.positions;
        }
    }

    /// Moves the end to what a watch has received. Only opening a watch reads a new Raft index.
    pub(crate) fn note_received(&mut self, received: Written, positions: Vec<Position>) {
        self.positions = positions;
        if let Some((_, written)) = &mut self.end {
            *written = Written { raft_index: written.raft_index, ..received };
        }
    }

    pub(crate) fn note_watch_end(&mut self, why: &WatchEnd) {
        self.broken = match RestartReason::after(why) {
            // Another watch may deliver skipped revisions. If it skips them too, only a comparison notices that.
            Some(RestartReason::Missing) if self.has_changes_to_compare() => None,
            reason => reason,
        };
    }

    pub(crate) fn note_later_backup(&mut self, later: LaterBackup, present: &Present) {
        if matches!(later, LaterBackup::AtRevision(revision) if present.progress().gone_back_from(Progress::at(revision)).is_some())
        {
            self.broken = Some(RestartReason::WentBack);
        }
    }

    /// The log must restart with a run that sorts after `boundary`.
    pub(crate) fn note_boundary(&mut self, boundary: Option<RunId>) {
        self.boundary = boundary;
    }

    /// The run of this process is the first one of another history.
    pub(crate) fn note_other_history(&mut self) {
        self.history_start = self.run;
    }

    /// A watch is open, and the run of this process goes on from `written`.
    pub(crate) fn note_opened(&mut self, written: Written) {
        let is_shortened =
            written.has_changes_to_compare() && self.has_uncompared_changes(&written);
        self.shortened_to = is_shortened.then_some(written.before.revision);
        self.end = self.run.map(|run| (run, written));
        // The watch has its own positions, and returns them when it ends.
        self.positions.clear();
        self.broken = None;
        self.was_interrupted = false;
    }

    pub(crate) fn is_broken(&self) -> bool {
        self.broken.is_some()
    }

    pub(crate) fn is_new_process(&self) -> bool {
        self.run.is_none()
    }

    /// The end of the log, if etcd went unwatched since then.
    pub(crate) fn unwatched_since(&self) -> Option<(RunId, Written)> {
        self.end.filter(|_| self.was_interrupted || self.is_new_process())
    }

    /// Whether a backup that started at this `time` is from an earlier history than the log's.
    pub(crate) fn has_begun_history_since(&self, time: Timestamp) -> bool {
        self.history_start.is_some_and(|run| run.start() > time)
    }

    /// The log's last revision, if it restarts for a reason that has prevented the comparison with an unwatched etcd.
    pub(crate) fn uncompared_end(&self, why: RestartReason) -> Option<u64> {
        let (_, written) = self.unwatched_since().filter(|_| why.prevents_comparison())?;
        written.has_changes_to_compare().then_some(written.end.revision)
    }

    /// A new run must sort after this one.
    pub(crate) fn newest_run(&self) -> Option<RunId> {
        let stored = self.newest_stored.as_ref().map(|newest| newest.run);
        self.run.max(stored).max(self.boundary)
    }

    /// Where a watch can continue. The caller must still compare the resent changes.
    pub(crate) fn continuation(&self, present: &Present) -> Result<Written, RestartReason> {
        if self.boundary > self.run {
            return Err(RestartReason::OtherChanges);
        }
        let end = self.end.map(|(_, written)| {
            let before = first_to_compare(&self.positions, present.revision);
            Written { before: before.unwrap_or(written.before), ..written }
        });
        let written = begin(end.as_ref(), present)?;
        self.broken.map_or(Ok(written), Err)
    }

    /// Whether only a backup can show that the etcd which continues from `written` is still the same.
    pub(crate) fn is_unchecked(&self, written: &Written, present: &Present, keys: Finding) -> bool {
        if keys == Finding::Unknown {
            return true;
        }
        let may_be_replaced = self.was_interrupted || present.revision > written.end.revision;
        may_be_replaced && !written.has_changes_to_compare() && !self.is_new_process()
    }

    /// Whether etcd has resent only the later ones of the log's last changes, as after a compaction.
    pub(crate) fn has_uncompared_changes(&self, compared: &Written) -> bool {
        let start = compared.before.revision;
        self.shortened_to == Some(start)
            || self.end.is_some_and(|(_, remembered)| remembered.before.revision < start)
    }

    /// Whether a compaction has left too few of the log's last changes to show that etcd is still the same.
    pub(crate) fn is_cut_short(&self, compared: &Written) -> bool {
        let revisions = compared.end.revision.saturating_sub(compared.before.revision);
        self.has_uncompared_changes(compared) && revisions < ENOUGH_REVISIONS
    }

    /// A stored log without changes has no end, but the start of its run can still show a restore.
    pub(crate) fn reason_to_restart(
        &self,
        found: RestartReason,
        present: &Present,
    ) -> RestartReason {
        let has_gone_back =
            self.newest_stored.as_ref().is_some_and(|newest| newest.is_ahead_of(present));
        match found {
            RestartReason::First if has_gone_back => RestartReason::WentBack,
            other => other,
        }
    }

    fn has_changes_to_compare(&self) -> bool {
        self.end.is_some_and(|(_, written)| written.has_changes_to_compare())
    }
}

#[cfg(test)]
mod tests {
    use archive::base::digest::Digest;

    use super::*;
    use crate::clock::run_id::new_id;

    /// A log that ends at revision 100 with so many changes.
    fn written(changes: u64) -> Written {
        let position = |revision| Position { revision, chain: Digest::of(b"") };
        Written { before: position(100 - changes), end: position(100), cluster: 7, raft_index: 500 }
    }

    fn watching(written: Written) -> Memory {
        let mut memory =
            Memory { run: Some(new_id(Timestamp::UNIX_EPOCH, None)), ..Memory::default() };
        memory.note_opened(written);
        memory
    }

    fn at(revision: u64) -> Present {
        Present { revision, cluster: 7, raft_index: 600 }
    }

    #[test]
    fn an_etcd_below_a_later_backup_has_gone_back_even_after_it_has_caught_up() {
        let mut memory = watching(written(10));
        memory.note_later_backup(LaterBackup::AtRevision(120), &at(120));
        assert_eq!(memory.continuation(&at(120)), Ok(written(10)));
        memory.note_later_backup(LaterBackup::AtRevision(120), &at(119));
        memory.note_later_backup(LaterBackup::AtRevision(120), &at(130));
        assert_eq!(memory.continuation(&at(130)), Err(RestartReason::WentBack));
        memory.note_opened(written(0));
        assert_eq!(memory.continuation(&at(130)), Ok(written(0)));
    }

    #[test]
    fn the_compared_changes_hardly_count_towards_how_far_etcd_may_be_ahead() {
        let position = |revision| Position { revision, chain: Digest::of(b"") };
        let received = Written { before: position(1000), end: position(2000), ..written(0) };
        let mut memory = watching(written(0));
        memory.note_received(received, (1000..=2000).map(position).collect());
        let start = |present| memory.continuation(&at(present)).map(|it| it.before.revision);
        assert_eq!(start(2000), Ok(1000));
        assert_eq!(start(11_900), Ok(1900));
        assert_eq!(start(11_901), Err(RestartReason::TooFar));
    }

    #[test]
    fn backups_from_before_another_history_are_not_compared_with_etcd() {
        let second = |second| Timestamp::from_second(second).unwrap();
        let mut memory = Memory { run: Some(new_id(second(10), None)), ..Memory::default() };
        assert!(!memory.has_begun_history_since(second(9)));
        memory.note_other_history();
        assert_eq!([9, 10].map(|it| memory.has_begun_history_since(second(it))), [true, false]);
    }

    /// A log that ends at revision 2000 with so many changes.
    fn long(changes: u64) -> Written {
        let position = |revision| Position { revision, chain: Digest::of(b"") };
        Written { before: position(2000 - changes), end: position(2000), ..written(0) }
    }

    #[test]
    fn a_comparison_is_cut_short_if_a_compaction_has_left_few_changes() {
        let is_cut_short =
            |(remembered, compared)| watching(long(remembered)).is_cut_short(&long(compared));
        assert_eq!([(1000, 100), (99, 99), (1000, 99)].map(is_cut_short), [false, false, true]);
    }

    #[test]
    fn compacted_changes_stay_uncompared_until_new_ones_replace_them() {
        let mut memory = watching(long(1000));
        for _ in 0..2 {
            memory.note_opened(long(200));
            assert!(memory.has_uncompared_changes(&long(200)));
        }
        memory.note_received(long(199), Vec::new());
        assert!(!memory.has_uncompared_changes(&long(199)));
        memory.note_opened(long(0));
        assert!(!memory.has_uncompared_changes(&long(0)));
    }

    #[test]
    fn the_end_of_a_watch_restarts_the_log_only_if_another_watch_cannot_help() {
        let skipped = || WatchEnd::Missing { expected: 101, came: 103 };
        for (situation, changes, end, expected) in [
            ("an election", 10, WatchEnd::Failed(etcd::Error::NoLeader), None),
            (
                "a compaction",
                10,
                WatchEnd::Compacted { oldest: 105 },
                Some(RestartReason::Compacted),
            ),
            ("skipped revisions after changes", 10, skipped(), None),
            ("skipped revisions in an empty run", 0, skipped(), Some(RestartReason::Missing)),
        ] {
            let mut memory = watching(written(changes));
            memory.note_watch_end(&end);
            assert_eq!(memory.continuation(&at(110)).err(), expected, "{situation}");
        }
    }

    #[test]
    fn a_backup_checks_what_neither_the_log_nor_the_store_can_show() {
        use Finding::{Agrees, Unknown};
        for (situation, changes, was_interrupted, revision, keys, expected) in [
            ("an idle etcd, and another member", 0, false, 100, Agrees, false),
            ("an outage, with changes to compare", 10, true, 110, Agrees, false),
            ("an outage of etcd and the store", 10, true, 110, Unknown, true),
            ("an outage during an empty run", 0, true, 100, Agrees, true),
            ("unseen writes during an empty run", 0, false, 101, Agrees, true),
        ] {
            let memory = Memory { was_interrupted, ..watching(written(changes)) };
            assert_eq!(
                memory.is_unchecked(&written(changes), &at(revision), keys),
                expected,
                "{situation}"
            );
        }
    }

    #[test]
    fn etcd_went_unwatched_during_an_outage_and_between_two_processes() {
        let memory = || watching(written(10));
        assert_eq!(memory().unwatched_since(), None);
        assert_eq!(
            Memory { was_interrupted: true, ..memory() }.unwatched_since().unwrap().1,
            written(10)
        );
        assert_eq!(Memory { run: None, ..memory() }.unwatched_since().unwrap().1, written(10));
    }
}
