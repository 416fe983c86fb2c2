//! Finds the revision that a restored etcd must exceed, so that no client sees a known revision with other content.

use archive::formats::manifest::Follows;
use archive::{Error, Result};

use crate::base::cluster_name::has_same_name;
use crate::listing::reader::Reader;
use crate::planning::restore_plan::RestorePlan;

/// No etcd gets this far. Names in a store are not signed, and following such a one would leave etcd few revisions.
const HIGHEST_PLAUSIBLE: u64 = 1 << 62;

impl Reader {
    /// The highest revision in the backups and change logs of all UIDs with the plan's name, including those outside
    /// the scope. An earlier restore may have raised the revisions of another UID. A sidecar names only its backups.
    /// The result is at least the plan's revision, and at most 2⁶².
    pub async fn highest_revision(&self, plan: &RestorePlan) -> Result<u64> {
        let what = || "finding the highest stored revision".to_owned();
        let stored = self.ends_of_name(plan).await?;
        if let Some(folder) = self.source.skipped_folders().first() {
            let detail = format!("the folder {folder} cannot be read");
            return Err(Error::Other { what: what(), detail });
        }
        // The manifest also knows the archives that have expired since, or that this store never had.
        let ends = [stored, plan.manifest.follows.valid().cloned().unwrap_or_default()];
        let highest = ends.iter().filter_map(Follows::highest_revision);
        let highest = highest.fold(plan.revision, u64::max);
        if highest > HIGHEST_PLAUSIBLE {
            return Err(Error::Other { what: what(), detail: format!("{highest} is implausible") });
        }
        Ok(highest)
    }

    async fn ends_of_name(&self, plan: &RestorePlan) -> Result<Follows> {
        if let Some(mut listing) = self.source.names().await? {
            listing.backups.retain(|one| has_same_name(&one.archive, &plan.archive));
            listing.archives.retain(|archive, _| has_same_name(archive, &plan.archive));
            return Ok(Follows::of(&listing));
        }
        let mut ends = Follows::default();
        for row in self.source.list().await? {
            ends.add_backup(row.archive(), row.id());
        }
        for backup in self.source.namesakes().await? {
            ends.add_backup(&backup.archive, backup.id);
        }
        Ok(ends)
    }
}
