//! Finds the deletions among the stored versions of one key.

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Alive,
    /// It has a `deletionTimestamp`.
    Marked,
    Gone,
}

#[derive(Clone, Copy)]
pub(super) struct Version {
    pub state: State,
    /// The revision that created the key. Unlike the UID, it is known for an encrypted object too.
    pub created: u64,
    pub modified: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Deletion {
    pub began: u64,
    /// The version before it. If that is unknown, the deletion may have begun earlier.
    pub before: Option<Version>,
}

#[derive(Default)]
pub(super) struct Trail {
    pub last: Option<Version>,
    pub deletion: Option<Deletion>,
    /// When the deletion before the last one began.
    pub earlier: Option<u64>,
}

impl Trail {
    /// Call this for each version, oldest first.
    pub fn see(&mut self, version: Version) {
        let before = self.last.replace(version);
        if version.state == State::Alive || before.is_some_and(|it| it.state == State::Marked) {
            return;
        }
        let before = before.filter(|it| it.state == State::Alive);
        let earlier = self.deletion.replace(Deletion { began: version.modified, before });
        self.earlier = earlier.filter(|it| it.before.is_some()).map(|it| it.began);
    }
}
