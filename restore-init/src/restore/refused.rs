//! Remembers that a large backup is damaged, so that it is not read at each start of the container.
//!
//! Damage is often found only in the last bytes, and Kubernetes restarts a failed init container every five minutes. In
//! some days that would read terabytes for the same error. So a file beside the data directory (`<data dir>.refused`)
//! contains the error, and for some time a restart reports the same error without reading the backup. After that the
//! backup is read again, because a person may have replaced it by a good copy. If the store shows that the data was
//! rewritten since then, the backup is read at once. The file is called the note below.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use archive::base::digest::Digest;
use archive_reader::{Reader, RestorePlan};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::output;
use crate::problem::RestoreError;

/// Smaller backups are always read again.
const MIN_SIZE: u64 = 64 << 20;
/// The first pause before the backup is read again. Each further pause is twice as long, up to [`MAX_PAUSE`].
const FIRST_PAUSE: SignedDuration = SignedDuration::from_mins(10);
const MAX_PAUSE: SignedDuration = SignedDuration::from_hours(6);

/// The content of the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Refusal {
    manifest_digest: Digest,
    /// How often in a row the backup was found damaged.
    times: u32,
    last: Timestamp,
    /// The error message.
    said: String,
    /// When the data was written, by the clock of the store, if that is known.
    written: Option<Timestamp>,
}

impl Refusal {
    /// Whether the note is for this backup and the pause is not over. A note from the future does not count.
    fn applies(&self, digest: Digest, written: Option<Timestamp>, now: Timestamp) -> bool {
        let since = now.duration_since(self.last);
        self.manifest_digest == digest
            && self.written == written
            && (SignedDuration::ZERO..self.pause()).contains(&since)
    }

    fn pause(&self) -> SignedDuration {
        let doubled = 2_i32.checked_pow(self.times.saturating_sub(1));
        let pause = doubled.and_then(|times| FIRST_PAUSE.checked_mul(times));
        pause.map_or(MAX_PAUSE, |pause| pause.min(MAX_PAUSE))
    }
}

/// Fails with the earlier error during the pause.
pub(crate) async fn check(
    data_dir: &Path,
    reader: &Reader,
    backup: &RestorePlan,
) -> Result<(), RestoreError> {
    let Some(refusal) = read(data_dir) else { return Ok(()) };
    let now = now();
    if !refusal.applies(backup.digest, written(reader, backup).await, now) {
        return Ok(());
    }
    let again = refusal.last.saturating_add(refusal.pause()).unwrap_or(now);
    let Refusal { said, last, .. } = refusal;
    Err(RestoreError::KnownDamaged { said, last, again })
}

/// Writes the file if a large backup is damaged. An error is only printed: then the next run reads the backup again.
pub(crate) async fn note(
    data_dir: &Path,
    reader: &Reader,
    backup: &RestorePlan,
    problem: &RestoreError,
) {
    if backup.manifest.stored.size < MIN_SIZE || !problem.is_damage() {
        return;
    }
    let before = read(data_dir).filter(|before| before.manifest_digest == backup.digest);
    let refusal = Refusal {
        manifest_digest: backup.digest,
        times: before.map_or(0, |before| before.times).saturating_add(1),
        last: now(),
        said: problem.to_string(),
        written: written(reader, backup).await,
    };
    let written = serde_json::to_vec(&refusal).map_err(io::Error::from);
    if let Err(error) = written.and_then(|bytes| fs::write(file_of(data_dir), bytes)) {
        output::warn(format_args!("cannot write the note about the damaged backup: {error}"));
    }
}

async fn written(reader: &Reader, backup: &RestorePlan) -> Option<Timestamp> {
    reader.source().written(&backup.archive, &backup.manifest).await
}

#[expect(clippy::disallowed_methods, reason = "the note contains the time")]
fn now() -> Timestamp {
    Timestamp::now()
}

/// To be called after a successful restore.
pub(crate) fn forget(data_dir: &Path) {
    if let Err(error) = fs::remove_file(file_of(data_dir))
        && error.kind() != io::ErrorKind::NotFound
    {
        output::warn(format_args!("cannot delete the note about a damaged backup: {error}"));
    }
}

/// An invalid file counts as absent.
fn read(data_dir: &Path) -> Option<Refusal> {
    serde_json::from_slice(&fs::read(file_of(data_dir)).ok()?).ok()
}

fn file_of(data_dir: &Path) -> PathBuf {
    let mut name = data_dir.as_os_str().to_owned();
    name.push(".refused");
    name.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(minutes: i64) -> Timestamp {
        Timestamp::UNIX_EPOCH + SignedDuration::from_mins(minutes)
    }

    fn refused(times: u32) -> Refusal {
        let said = "it is damaged".to_owned();
        Refusal { manifest_digest: Digest::of(b"a"), times, last: at(100), said, written: None }
    }

    #[test]
    fn each_pause_is_twice_the_one_before_up_to_six_hours() {
        let pauses: Vec<_> =
            [1, 2, 3, 6, 7, 99].map(|times| refused(times).pause().as_mins()).into();
        assert_eq!(pauses, [10, 20, 40, 320, 360, 360]);
        let holds = |minute| refused(1).applies(Digest::of(b"a"), None, at(minute));
        assert_eq!([99, 100, 109, 110].map(holds), [false, true, true, false]);
    }

    #[test]
    fn another_backup_and_rewritten_data_are_read_at_once() {
        let refused = Refusal { written: Some(at(1)), ..refused(1) };
        let holds = |digest: &[u8], written| refused.applies(Digest::of(digest), written, at(101));
        assert!(holds(b"a", Some(at(1))));
        assert!(!holds(b"b", Some(at(1))));
        assert!(!holds(b"a", Some(at(50))));
    }
}
