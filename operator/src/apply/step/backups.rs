//! Orders backups before an upgrade, before a recovery and before all members stop.

use std::time::Duration;

use api::sidecar_protocol::BackupOrder;

use crate::apply::step::StepRunner;
use crate::error::Error;
use crate::status::outcome::StepOutcome;

impl StepRunner<'_> {
    /// Lets the sidecar store a backup: before a recovery the data of this survivor, otherwise of any member.
    pub async fn order_backup(
        &self,
        id: &str,
        survivor: Option<u32>,
    ) -> Result<StepOutcome, Error> {
        let Some(sidecar) = &self.sidecar else {
            return Ok(StepOutcome::NotYet("the backup sidecar has no address".into()));
        };
        let status = self.current.cluster.status.as_ref();
        let hibernates = self.current.observed.record.hibernation.is_some();
        let reason = match survivor {
            Some(_) => "before-recovery",
            None if crate::spec::in_place::running(&self.current.cluster).is_some() => {
                "before-restore"
            }
            None if hibernates => "before-hibernation",
            None => "before-upgrade",
        };
        let order = BackupOrder {
            reason: reason.into(),
            member: survivor.map(|number| self.cluster.client_url(number)),
            etcd_cluster_id: status.and_then(|status| status.cluster_id.clone()),
        };
        let ordered = sidecar.order(id, &order, Duration::ZERO).await;
        ordered.map(|_| StepOutcome::Done).map_err(Error::sidecar("requesting a backup"))
    }
}
