//! Reads the [`Sample`] of a stored state.

use std::path::Path;

use crate::base::error::{Error, Result};
use crate::base::key::Selection;
use crate::base::revision_jump::shows_restore;
use crate::inventory::succession::Sample;
use crate::listing::reader::Reader;
use crate::planning::restore_plan::RestorePlan;
use crate::queries::keyspace::Keyspace;
use crate::restoring::database::destination::Destination;

impl Reader {
    /// Downloads the plan's database into an empty folder, which the caller removes. Pins nothing.
    pub async fn sample(&self, plan: &mut RestorePlan, folder: &Path) -> Result<Sample> {
        let mut to = Destination::new(folder, true, &|_, _| {});
        to.pins = false;
        let file = Box::pin(self.write_database(plan, &to)).await?;
        let manifest = &plan.manifest;
        let mut sample = Sample::default();
        sample.was_restored = shows_restore(manifest.revision, manifest.raft_applied_index);
        sample.etcd_revision = plan.revision;
        let reading = tokio::task::spawn_blocking(move || {
            let all = Selection::new(Vec::new(), vec![Vec::new()]);
            let rows = Keyspace::open(&file)?.rows_seeing(&all, false, |it| sample.add(it))?;
            for row in rows {
                let record = row?.record;
                sample.keys += u64::from(!record.is_deletion && !record.key.is_empty());
                sample.leased_keys += u64::from(record.lease != 0);
            }
            Ok(sample)
        });
        reading.await.map_err(|error| Error::Stopped(error.to_string()))?
    }
}
