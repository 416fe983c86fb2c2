//! Steps of a hibernation.

use planner::Hibernation;

use crate::apply::step::StepRunner;
use crate::error::Error;
use crate::record::hibernation;
use crate::status::outcome::StepOutcome;

impl StepRunner<'_> {
    /// Replaces the record of the hibernation whole.
    pub(crate) async fn record_hibernation(
        &mut self,
        record: Option<&Hibernation>,
    ) -> Result<StepOutcome, Error> {
        let written = record.map(hibernation::write);
        self.update_status(|status| status.hibernation = written).await
    }

    /// Makes etcd refuse writes, or accept them again.
    pub(crate) async fn set_frozen(&self, is_frozen: bool) -> Result<StepOutcome, Error> {
        let what = if is_frozen { "freezing etcd" } else { "ending the freeze of etcd" };
        let etcd = self.reader(what)?;
        let changed = if is_frozen { etcd.freeze().await } else { etcd.unfreeze().await };
        changed.map(|()| StepOutcome::Done).map_err(|source| Error::Etcd { what, source })
    }
}
