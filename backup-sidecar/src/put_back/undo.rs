//! Decides from the versions of one key what `--revert` does with it. No I/O.

use anyhow::Context;
use archive_reader::{KeyRow, ValueHasher};
use snapshot::Record;

use super::kubernetes::Kubernetes;
use super::live::LiveKey;
use super::revisions::Revisions;
use super::trail::{self, State};

const STATES: [State; 4] = [State::Alive, State::Unreadable, State::Marked, State::Gone];

/// One change of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Version {
    /// The revision and the sub-revision.
    row: [u64; 2],
    created: u64,
    lease: i64,
    state: State,
    digest: [u8; 32],
}

impl Version {
    pub fn stored(
        record: &Record,
        kubernetes: &Kubernetes,
        hasher: &ValueHasher,
    ) -> archive_reader::Result<Self> {
        let is_object = kube_objects::is_object(&record.value);
        let metadata = is_object.then(|| kubernetes.metadata(&record.key, &record.value)).flatten();
        let state = match trail::Version::new(record, metadata.as_ref()).state {
            State::Unreadable if !is_object => State::Alive,
            state => state,
        };
        Ok(Self { state, digest: hasher.digest(&record.value)?, ..Self::later(record) })
    }

    /// A write whose value does not matter.
    pub fn later(record: &Record) -> Self {
        let (row, created) = ([record.mod_revision, record.sub_revision], record.create_revision);
        Self { row, created, lease: record.lease, state: State::Alive, digest: [0; 32] }
    }

    pub fn is_going(&self) -> bool {
        matches!(self.state, State::Marked | State::Gone)
    }

    pub fn row(&self) -> KeyRow {
        let Self { row: [mod_revision, sub_revision], created: create_revision, lease, .. } = *self;
        let record =
            Record { create_revision, mod_revision, sub_revision, lease, ..Record::default() };
        KeyRow { record, digest: Some(self.digest) }
    }

    /// For a temporary file, in which the versions of a key sort by age.
    pub fn encode(&self) -> Vec<u8> {
        let numbers = [self.row[0], self.row[1], self.created, self.lease.cast_unsigned()];
        let state = STATES.map(|state| u8::from(state == self.state));
        [numbers.map(u64::to_be_bytes).as_flattened(), &state, &self.digest].concat()
    }

    pub fn decode(bytes: &[u8]) -> anyhow::Result<Self> {
        let decode = || {
            let (numbers, rest) = bytes.split_first_chunk::<32>()?;
            let [revision, sub, created, lease] =
                numbers.as_chunks().0.first_chunk()?.map(u64::from_be_bytes);
            let (state, _) = STATES.into_iter().zip(rest).find(|(_, is_set)| **is_set == 1)?;
            let (lease, digest) = (lease.cast_signed(), *rest.last_chunk()?);
            Some(Self { row: [revision, sub], created, lease, state, digest })
        };
        decode().context("a temporary file is damaged")
    }
}

/// What the reverted revisions did to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Undo {
    /// What it returns to; `None` if it did not exist.
    pub wanted: Option<Version>,
    /// The last reverted change.
    left: Version,
    /// Whether that change removed the key, or is part of an object's deletion that began in those revisions.
    is_deleted: bool,
    is_created_again: bool,
}

impl Undo {
    /// Whether a client has written the key after the reverted changes. Finishing an object's deletion does not count.
    pub fn is_overtaken(&self, now: Option<&LiveKey>) -> bool {
        let Some(now) = now else { return !self.is_deleted || self.is_created_again };
        let is_same_key = now.create_revision.cast_unsigned() == self.left.created;
        let is_unchanged =
            now.mod_revision.cast_unsigned() == self.left.row[0] && now.digest == self.left.digest;
        !(is_unchanged || self.is_deleted && is_same_key && now.is_terminating)
    }

    pub fn may_return_terminating(&self) -> bool {
        self.is_deleted && self.wanted.is_some_and(|it| it.state == State::Unreadable)
    }
}

pub(super) struct Walk {
    revisions: Revisions,
    only_deletions: bool,
    /// The last version from before any deletion began. If that is not stored, the first terminating one.
    alive: Option<Version>,
    /// The revision that set the `deletionTimestamp`.
    marked: Option<u64>,
    /// `None` if no change of the key is reverted.
    pub undo: Option<Undo>,
}

impl Walk {
    pub fn new(revisions: Revisions, only_deletions: bool) -> Self {
        Self { revisions, only_deletions, alive: None, marked: None, undo: None }
    }

    /// Call this for each version, oldest first.
    pub fn see(&mut self, version: Version) {
        let (revision, is_gone) = (version.row[0], version.state == State::Gone);
        self.marked = (version.state == State::Marked).then(|| self.marked.unwrap_or(revision));
        if self.revisions.contains(revision) && (is_gone || !self.only_deletions) {
            let earlier = self.undo.filter(|_| !self.only_deletions);
            self.undo = Some(Undo {
                wanted: earlier.map_or(self.alive, |undo| undo.wanted),
                left: version,
                is_deleted: is_gone || self.marked.is_some_and(|it| self.revisions.contains(it)),
                is_created_again: false,
            });
        } else if let Some(undo) = &mut self.undo {
            undo.is_created_again = true;
        }
        self.alive = match version.state {
            State::Gone => None,
            State::Marked => self.alive.or(Some(version)),
            State::Alive | State::Unreadable => Some(version),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is a revision of one key, from 1: `w` writes it, `m` sets its `deletionTimestamp`, `d` deletes it,
    /// and `.` leaves it alone. Returns the revision that it returns to, or 0, and whether it is left alone.
    fn reverted(history: &str, revisions: &str, only_deletions: bool) -> Option<(u64, bool)> {
        let revisions: Revisions = revisions.parse().unwrap();
        let (mut walk, mut now) = (Walk::new(revisions, only_deletions), None::<LiveKey>);
        for (letter, revision) in history.chars().zip(1_u64..).filter(|it| it.0 != '.') {
            let state = match letter {
                'w' => State::Alive,
                'm' => State::Marked,
                _ => State::Gone,
            };
            let create_revision =
                now.as_ref().map_or(revision.cast_signed(), |it| it.create_revision);
            let created = if state == State::Gone { 0 } else { create_revision.cast_unsigned() };
            let version =
                Version { row: [revision, 0], created, lease: -7, state, digest: [1; 32] };
            assert_eq!(Version::decode(&version.encode()).unwrap(), version);
            if revision <= revisions.last || created == revision {
                walk.see(version);
            }
            now = (state != State::Gone).then(|| LiveKey {
                key: Vec::new(),
                digest: version.digest,
                create_revision,
                mod_revision: revision.cast_signed(),
                lease: 0,
                is_object: false,
                is_terminating: state == State::Marked,
            });
        }
        walk.undo.map(|it| (it.wanted.map_or(0, |it| it.row[0]), it.is_overtaken(now.as_ref())))
    }

    #[test]
    fn a_key_returns_to_its_version_before_the_revisions_unless_it_was_written_since() {
        for (history, revisions, expected) in [
            ("wwd", "3", Some((2, false))),
            ("wwwd", "2-4", Some((1, false))),
            ("wdw", "2-3", Some((1, false))),
            (".ww", "2-3", Some((0, false))),
            ("w.w", "2", None),
            ("www", "2", Some((1, true))),
            ("wwd", "2", Some((1, true))),
            ("wdw", "2", Some((1, true))),
            ("wdwd", "2", Some((1, true))),
        ] {
            assert_eq!(reverted(history, revisions, false), expected, "{history} {revisions}");
        }
    }

    #[test]
    fn with_only_deletions_a_key_returns_to_its_version_before_its_last_deletion() {
        for (history, revisions, expected) in [
            ("wwwd", "2-4", Some((3, false))),
            (".wd", "1-3", Some((2, false))),
            ("wdwd", "2-4", Some((3, false))),
            ("wdw", "2-3", Some((1, true))),
            ("ww", "2", None),
            ("wm", "2", None),
        ] {
            assert_eq!(reverted(history, revisions, true), expected, "{history} {revisions}");
        }
    }

    #[test]
    fn an_object_returns_as_it_was_before_its_deletion_began() {
        for (history, revisions, expected) in [
            ("wwmmd", "5", Some((2, false))),
            ("wmmd", "2", Some((1, false))),
            ("wmm", "2", Some((1, false))),
            ("wmdw", "2", Some((1, true))),
            ("wmw", "2", Some((1, true))),
            ("wmmd", "3", Some((1, true))),
            ("mmd", "3", Some((1, false))),
        ] {
            assert_eq!(reverted(history, revisions, false), expected, "{history} {revisions}");
        }
        assert_eq!(reverted("wwmmd", "2-5", true), Some((2, false)));
    }
}
