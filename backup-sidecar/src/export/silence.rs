//! Whether the lost cluster has stopped, and every cluster that was rebuilt from it. Two clusters with the same data and
//! credentials would split their clients.

use std::fmt;

use anyhow::{Context, bail};
use api::internal::survey::{SHUTDOWN, STOPPED_AFTER};
use archive::{catalogue, layout::ArchivePath, manifest::Reason};
use jiff::{SignedDuration, Timestamp};

use super::choice::Chosen;
use crate::clock;

/// The ages are by the clock of the store.
pub(super) struct Silence {
    uid: String,
    /// The age of the last backup or piece of any related cluster.
    stored: SignedDuration,
    /// The age of the last piece of the change log.
    logged: Option<SignedDuration>,
    /// Whether the cluster has ended with a backup for its deletion or hibernation.
    has_ended: bool,
}

impl Silence {
    /// Of a related cluster that may be running, or else of the one that has stored last.
    pub(super) async fn of(chosen: &Chosen) -> anyhow::Result<Self> {
        let probe = chosen.plan.archive.folder()?.join("clock")?;
        // A folder has no clock that can be read without writing.
        let now = chosen.store.now(&probe).await?.unwrap_or_else(clock::now);
        let mut all = Vec::new();
        for archive in &chosen.namesakes.related {
            all.extend(Box::pin(Self::of_archive(chosen, archive, now)).await);
        }
        let stored = all.iter().map(|it| it.stored).min();
        let first = all.into_iter().min_by_key(|it| (it.running().is_none(), it.stored));
        let (first, stored) = first.zip(stored).context("the store has no backup")?;
        Ok(Self { stored, ..first })
    }

    /// `None` if it has neither a backup nor a piece.
    async fn of_archive(chosen: &Chosen, archive: &ArchivePath, now: Timestamp) -> Option<Self> {
        let Chosen { store, listing, plan, .. } = chosen;
        let age = |time| now.duration_since(time).max(SignedDuration::ZERO);
        let runs = listing.archives.get(archive).into_iter().flat_map(|contents| &contents.runs);
        let pieces: Vec<_> = runs.flat_map(|stored| &stored.run.pieces).collect();
        let backups: Vec<_> = listing.backups.iter().filter(|it| it.archive == *archive).collect();
        let logged = pieces.iter().map(|piece| piece.modified).max();
        let stored = backups.iter().map(|one| one.committed).chain(logged).max()?;
        let newest = match backups.first() {
            None => None,
            Some(one) if one.id != plan.manifest.id || *archive != plan.archive => {
                catalogue::read(&**store, archive, one.id).await.ok().map(|it| it.manifest)
            }
            Some(_) => Some(plan.manifest.clone()),
        };
        let has_ended = newest.is_some_and(|last| {
            matches!(last.reason, Reason::Final | Reason::BeforeHibernation)
                && pieces.iter().all(|it| it.name.time.duration_since(last.finished) <= SHUTDOWN)
        });
        let uid = archive.uid().to_owned();
        Some(Self { uid, stored: age(stored), logged: logged.map(age), has_ended })
    }

    /// The age of the last piece, if the cluster may still be running.
    fn running(&self) -> Option<SignedDuration> {
        self.logged.filter(|age| *age < STOPPED_AFTER && !self.has_ended)
    }

    pub(super) fn check(&self, allows_running: bool) -> anyhow::Result<()> {
        match self.running() {
            Some(age) if !allows_running => bail!(
                "the cluster with UID {} may still be running, because its change log was written {} seconds ago; if \
                 you have just rebuilt it and want to keep it, do nothing; otherwise stop it and wait {} seconds, or \
                 pass --allow-running-source",
                self.uid,
                age.as_secs(),
                STOPPED_AFTER.as_secs() - age.as_secs()
            ),
            _ => Ok(()),
        }
    }

    pub(super) fn caveat(&self) -> Option<String> {
        let why = match self.logged {
            _ if self.has_ended => return None,
            None => "without a change log, the store does not show that",
            Some(age) if age < STOPPED_AFTER => {
                "its change log was written in the last three minutes"
            }
            Some(_) => "it may only be cut off from the store",
        };
        Some(format!("make sure that the old cluster is stopped: {why}"))
    }
}

impl fmt::Display for Silence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (number, unit) = match self.stored.as_secs() {
            seconds @ ..120 => (seconds, 's'),
            120..7200 => (self.stored.as_mins(), 'm'),
            _ => (self.stored.as_hours(), 'h'),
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
            Silence { uid: "u-1".to_owned(), stored: age, logged: Some(age), has_ended }
        };
        let refusal = silence(179, false).check(false).unwrap_err().to_string();
        assert!(refusal.contains("wait 1 seconds"), "{refusal}");
        assert!(silence(55, false).caveat().unwrap().ends_with("in the last three minutes"));
        assert!(silence(180, false).check(false).is_ok());
        assert!(silence(0, true).check(false).is_ok() && silence(0, true).caveat().is_none());
        assert_eq!(silence(1600, false).to_string(), "nothing has been stored for 26m");
    }
}
