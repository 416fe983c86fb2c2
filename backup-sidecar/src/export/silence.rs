//! Keeps `export` from rebuilding a cluster that may still be running. Two clusters with the same data and credentials
//! would split their clients.
//!
//! The check covers all *related* clusters: the chosen cluster, and those of its name that the same keys open, such as
//! an earlier rebuild. [`Activity`] judges each of them by its archive.

use std::fmt;

use anyhow::{Context, bail};
use api::sidecar_protocol::survey::STOPPED_AFTER;
use archive::formats::layout::ArchivePath;
use archive::listing::catalogue;
use archive_reader::reason_name;
use jiff::{SignedDuration, Timestamp};

use super::choice::ChosenData;
use crate::clock;
use crate::cluster_archive::activity::{Activity, InStore, LastBackup};

/// How long the related clusters have stored nothing, by the clock of the store.
pub(super) struct Silence {
    /// The age of the last backup or piece of any related cluster.
    since_last_write: SignedDuration,
    /// The related cluster that is most likely to be running.
    uid: String,
    /// The activity of that cluster.
    activity: Activity,
}

impl Silence {
    /// Returns how long the related clusters have stored nothing. The result names a cluster that may be running, or
    /// else the cluster that has written last.
    pub(super) async fn of(chosen: &ChosenData) -> anyhow::Result<Self> {
        // A bucket tells its time when it is asked for a missing object. For a folder, the local clock is used.
        let missing_object = chosen.plan.archive.folder()?.join("clock")?;
        let now = chosen.store.now(&missing_object).await?.unwrap_or_else(clock::now);
        let mut clusters = Vec::new();
        for archive in &chosen.same_name.related {
            clusters.extend(Box::pin(Self::of_archive(chosen, archive, now)).await);
        }
        clusters.sort_by_key(|cluster| cluster.since_last_write);
        let last_writer = clusters.first().context("the store has no backup")?;
        let running = clusters.iter().find(|cluster| cluster.log_age_if_running().is_some());
        let named = running.unwrap_or(last_writer);
        Ok(Self {
            since_last_write: last_writer.since_last_write,
            uid: named.uid.clone(),
            activity: named.activity,
        })
    }

    /// Returns the silence of one cluster, or `None` if it has neither a backup nor a piece.
    async fn of_archive(
        chosen: &ChosenData,
        archive: &ArchivePath,
        now: Timestamp,
    ) -> Option<Self> {
        let ChosenData { store, listing, plan, .. } = chosen;
        let contents = listing.archives.get(archive)?;
        let pieces = contents.runs.iter().flat_map(|stored| &stored.run.pieces);
        let backups: Vec<_> =
            listing.backups.iter().filter(|backup| backup.archive == *archive).collect();
        // `committed` and `modified` are when the manifest and the piece were written, by the clock of the store.
        let backup_times = backups.iter().map(|backup| backup.committed);
        let last_write = backup_times.chain(pieces.map(|piece| piece.modified)).max()?;
        // The backup with the highest revision comes first. Its manifest shows whether the cluster was deleted or
        // hibernated.
        let manifest = match backups.first() {
            None => None,
            // The plan has already read this manifest.
            Some(newest) if newest.id == plan.manifest.id && *archive == plan.archive => {
                Some(plan.manifest.clone())
            }
            // If the manifest cannot be read, the change log alone decides.
            Some(newest) => {
                catalogue::read(&**store, archive, newest.id).await.ok().map(|read| read.manifest)
            }
        };
        let last_backup = manifest.map(|manifest| LastBackup {
            reason: reason_name(manifest.reason),
            finished: manifest.finished,
        });
        Some(Self {
            // A write that is dated after `now` counts as just made.
            since_last_write: now.duration_since(last_write).max(SignedDuration::ZERO),
            uid: archive.uid().to_owned(),
            activity: Activity::of(&[InStore { contents, now }], last_backup),
        })
    }

    /// Returns the age of the last piece, if it is so recent that the cluster may still be running.
    /// `None` also if there is no change log, or if the last backup shows that the cluster has stopped.
    fn log_age_if_running(&self) -> Option<SignedDuration> {
        self.activity.silence().filter(|age| *age < STOPPED_AFTER)
    }

    /// Fails if the cluster may still be running.
    pub(super) fn ensure_stopped(&self) -> anyhow::Result<()> {
        match self.log_age_if_running() {
            Some(age) => bail!(
                "the cluster with UID {} may still be running, because its change log was written {} seconds ago; if \
                 you have just rebuilt it and want to keep it, do nothing; otherwise stop it and wait {} seconds, or \
                 pass --allow-running-source",
                self.uid,
                age.as_secs(),
                STOPPED_AFTER.as_secs() - age.as_secs()
            ),
            None => Ok(()),
        }
    }

    /// Returns a note that asks the user to make sure that the cluster has stopped, unless its last backup proves that.
    pub(super) fn caveat(&self) -> Option<String> {
        let why = match self.activity {
            Activity::Deleted | Activity::Hibernated => return None,
            Activity::Unknown => "without a change log, the store does not show that",
            Activity::SilentFor(_) if self.log_age_if_running().is_some() => {
                "its change log was written in the last three minutes"
            }
            Activity::SilentFor(_) => "it may only be cut off from the store",
        };
        Some(format!("make sure that the old cluster is stopped: {why}"))
    }
}

impl fmt::Display for Silence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (number, unit) = match self.since_last_write.as_secs() {
            seconds @ ..120 => (seconds, 's'),
            120..7200 => (self.since_last_write.as_mins(), 'm'),
            _ => (self.since_last_write.as_hours(), 'h'),
        };
        write!(f, "nothing has been stored for {number}{unit}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_counts_as_stopped_after_three_minutes_or_its_last_backup() {
        let silence = |seconds, has_ended| {
            let age = SignedDuration::from_secs(seconds);
            let activity = if has_ended { Activity::Deleted } else { Activity::SilentFor(age) };
            Silence { uid: "u-1".to_owned(), since_last_write: age, activity }
        };
        let refusal = silence(179, false).ensure_stopped().unwrap_err().to_string();
        assert!(refusal.contains("wait 1 seconds"), "{refusal}");
        assert!(silence(55, false).caveat().unwrap().ends_with("in the last three minutes"));
        assert!(silence(180, false).ensure_stopped().is_ok());
        assert!(silence(0, true).ensure_stopped().is_ok() && silence(0, true).caveat().is_none());
        assert_eq!(silence(1600, false).to_string(), "nothing has been stored for 26m");
    }
}
