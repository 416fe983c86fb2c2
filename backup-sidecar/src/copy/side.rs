//! A store as the source or the target of a copy.

use archive::formats::keyed::Keyed;
use archive_reader::Reader;
use jiff::{SignedDuration, Timestamp};

use crate::clock::Clock;

/// One of the two stores.
#[derive(Clone, Debug)]
pub(crate) struct Side {
    pub(crate) store: Keyed,
    /// Of the archive.
    pub(crate) reader: Reader,
    /// For how long the store locks objects.
    pub(crate) lock: Option<SignedDuration>,
    pub(crate) clock: Clock,
}

impl Side {
    /// The end of the lock of an object from this time, unless that is over.
    pub(super) fn lock_until(&self, from: Timestamp) -> Option<Timestamp> {
        from.checked_add(self.lock?).ok().filter(|until| *until > self.clock.now())
    }

    /// The end of the lock of an object that is written now.
    pub(super) fn new_lock(&self) -> Option<Timestamp> {
        self.lock_until(self.clock.now())
    }
}
