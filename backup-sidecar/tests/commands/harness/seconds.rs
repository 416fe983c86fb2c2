//! Keeps the backups of one test in distinct seconds.
//!
//! A backup's folder is named after the second of its start. The program avoids the names in its own store, but cannot
//! know those in other stores. If two backups get the same name, a copy refuses the later one.

use std::{
    cell::RefCell,
    path::{Path, PathBuf},
    time::Duration,
};

use jiff::{SignedDuration, Timestamp, civil::DateTime, tz::TimeZone};

/// The commands that may take a backup.
const TAKING: [&str; 4] = ["once", "follow", "serve", "import"];
/// Backups in quick succession are named ahead of the clock. A name that is further ahead comes from a fixture.
const MAX_LEAD: SignedDuration = SignedDuration::from_secs(10);
const SECOND: SignedDuration = SignedDuration::from_secs(1);

// Each test has a thread of its own.
thread_local! {
    static FOLDERS: RefCell<Vec<PathBuf>> = const { RefCell::new(Vec::new()) };
    /// The URL of the store that the last command of [`TAKING`] got.
    static LAST_STORE: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Includes this folder in the search for backups.
pub(super) fn register(folder: &Path) {
    FOLDERS.with_borrow_mut(|folders| folders.push(folder.to_owned()));
}

/// Blocks while this command could give a backup a name that is taken in another store. That is rare and short.
#[expect(clippy::disallowed_methods, reason = "the program names backups by the real clock")]
pub(super) fn wait_for_free_name(words: &[&str], url: &str, folder: &Path) {
    if !words.first().is_some_and(|command| TAKING.contains(command)) {
        return;
    }
    let now = Timestamp::now();
    // The harness cannot list a bucket, so it assumes that the bucket has a backup from this second.
    let last = LAST_STORE.replace(url.to_owned());
    let in_bucket = (last != url && last.starts_with("s3:")).then_some(now);
    let taken = starts_outside(folder).into_iter().chain(in_bucket);
    let Some(latest) = taken.filter(|start| *start <= now + MAX_LEAD).max() else { return };
    let free = Timestamp::from_second(latest.as_second()).unwrap() + SECOND;
    while let Ok(rest) = Duration::try_from(free.duration_since(Timestamp::now())) {
        std::thread::sleep(rest);
    }
}

/// The starts of the backups that the store in this folder lacks.
fn starts_outside(folder: &Path) -> Vec<Timestamp> {
    let own = starts_below(&folder.join("v1"));
    let all = FOLDERS.with_borrow(Clone::clone).into_iter().flat_map(|it| starts_below(&it));
    all.filter(|start| !own.contains(start)).collect()
}

fn starts_below(folder: &Path) -> Vec<Timestamp> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    if folder.ends_with("snapshots") {
        folders.filter_map(|entry| start_of(entry.file_name().to_str()?)).collect()
    } else {
        folders.flat_map(|entry| starts_below(&entry.path())).collect()
    }
}

fn start_of(name: &str) -> Option<Timestamp> {
    TimeZone::UTC.to_timestamp(DateTime::strptime("%Y%m%dT%H%M%SZ", name).ok()?).ok()
}
