//! A store in memory with faults.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use ::archive::formats::layout::DATA;
use ::archive::stores::Entry;
use ::archive::{Error, Result};
use jiff::{SignedDuration, Timestamp};

use super::hooked::{Call, Hook, Hooked};

/// The present faults.
#[derive(Debug, Default)]
pub(crate) struct Faults {
    pub(crate) no_lists: AtomicBool,
    pub(crate) no_writes: AtomicBool,
    /// Reading the data of backups fails.
    pub(crate) no_data: AtomicBool,
    /// With 1, only the next call fails. With 0, none does.
    pub(crate) calls_until_failure: AtomicUsize,
    pub(crate) no_deletions: AtomicBool,
    /// Listing unfinished uploads fails.
    pub(crate) no_unfinished: AtomicBool,
    /// Deletions never end.
    pub(crate) endless_deletions: AtomicBool,
    /// Listed objects look two days older than they are.
    pub(crate) is_old: AtomicBool,
    /// No small object can be written, not even an empty one.
    pub(crate) is_full: AtomicBool,
    /// Objects whose key contains one of these texts are in an archive tier.
    pub(crate) archived: Mutex<Vec<String>>,
    /// The number of listings, reads and heads so far.
    pub(crate) reads: AtomicUsize,
    /// The number of listings so far, also of unfinished uploads.
    pub(crate) listings: AtomicUsize,
}

const TWO_DAYS: SignedDuration = SignedDuration::from_hours(48);

pub(crate) type FailingStore = Hooked<Faults>;

fn check(fails: &AtomicBool) -> Result<()> {
    if fails.load(Ordering::SeqCst) {
        return Err(Error::Unavailable("connection refused".into()));
    }
    Ok(())
}

impl Hook for Faults {
    fn before(&self, call: Call<'_>) -> Result<()> {
        if matches!(call, Call::Get(_) | Call::Head | Call::List) {
            self.reads.fetch_add(1, Ordering::SeqCst);
        }
        if matches!(call, Call::List | Call::Unfinished) {
            self.listings.fetch_add(1, Ordering::SeqCst);
        }
        if self
            .calls_until_failure
            .try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1))
            == Ok(1)
        {
            return Err(Error::Other { what: "a call".into(), detail: "internal error".into() });
        }
        let is_archived =
            |key: &str| self.archived.lock().unwrap().iter().any(|text| key.contains(text));
        match call {
            Call::Put(..) if self.is_full.load(Ordering::SeqCst) => {
                Err(Error::Full("no space left".into()))
            }
            Call::Get(key) if is_archived(key.as_str()) => {
                Err(Error::archived(key, "InvalidObjectState"))
            }
            Call::Get(key) if key.as_str().ends_with(DATA) => check(&self.no_data),
            Call::Put(..) => check(&self.no_writes),
            Call::List => check(&self.no_lists),
            Call::Delete(_) => check(&self.no_deletions),
            Call::Unfinished => check(&self.no_unfinished),
            _ => Ok(()),
        }
    }

    fn stalls_deletions(&self) -> bool {
        self.endless_deletions.load(Ordering::SeqCst)
    }

    fn modified(&self, entry: &Entry) -> Timestamp {
        if self.is_old.load(Ordering::SeqCst) { entry.modified - TWO_DAYS } else { entry.modified }
    }
}
