//! Steps of a hibernation.

use api::resources::Cluster;
use kube::{Api, ResourceExt};
use planner::Hibernation;

use crate::apply::step::{StepRunner, in_place};
use crate::error::Error;
use crate::k8s::with_timeout;
use crate::record::hibernation;
use crate::status::outcome::StepOutcome;

impl StepRunner<'_> {
    /// Replaces the record of the hibernation whole. The last backup before a restore in place is kept first.
    pub(crate) async fn record_hibernation(
        &mut self,
        record: Option<&Hibernation>,
    ) -> Result<StepOutcome, Error> {
        let written = record.map(hibernation::write);
        let is_in_place = crate::spec::in_place::running(&self.current.cluster).is_some();
        let undo = written.as_ref().and_then(|it| it.backup.clone()).filter(|_| is_in_place);
        if let Some(undo) = &undo {
            let Some(sidecar) = &self.sidecar else {
                return Ok(StepOutcome::NotYet("the backup sidecar has no address".into()));
            };
            let what = "protecting the backup from retention";
            let kept = sidecar.set_kept(&undo.id, None, true).await;
            kept.map_err(Error::sidecar(what))?;
        }
        self.update_status(|status| {
            status.hibernation = written;
            if let Some(row) = in_place::running(status).filter(|_| undo.is_some()) {
                row.undo = undo;
            }
        })
        .await
    }

    pub(crate) async fn set_frozen(&self, is_frozen: bool) -> Result<StepOutcome, Error> {
        let what = if is_frozen { "freezing etcd" } else { "ending the freeze of etcd" };
        let etcd = self.reader(what)?;
        if !is_frozen {
            self.confirm_unchanged(what).await?;
        }
        let changed = if is_frozen { etcd.freeze().await } else { etcd.unfreeze().await };
        changed.map(|()| StepOutcome::Done).map_err(Error::etcd(what))
    }

    /// Fails if the Cluster has changed since it was read. The status is read before etcd, so an operator that was
    /// suspended in between may have seen a freeze that its successor needs. etcd's call has no precondition.
    async fn confirm_unchanged(&self, what: &'static str) -> Result<(), Error> {
        let name = &self.current.name;
        let api: Api<Cluster> = Api::namespaced(self.client.clone(), &name.namespace);
        let latest = with_timeout(what, api.get(&name.name)).await?;
        if latest.resource_version() == self.object.resource_version() {
            Ok(())
        } else {
            Err(Error::Conflict { what })
        }
    }
}
