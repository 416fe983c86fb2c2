//! What happens to the Cluster while the client writes.

use std::time::{Duration, Instant};

use anyhow::Result;
use serde_json::json;
use tests::scenario::{Poll, SIDECARS, until};

use super::{
    Run,
    answers::User,
    plan::{Outage, Step},
};
use crate::{
    kubernetes::{
        faults::kill_members,
        objects::{CLUSTER, Objects, POD, text},
        plan::{Resource, Store, Wish},
        requests::DELETION,
        settle::LIMIT,
        view::View,
        world::Fault,
    },
    rules::Rule,
};

/// Longer than `maxLoss`, so that each step has writes which the log must hold and no backup does.
const WRITING: Duration = Duration::from_secs(4);

impl Run<'_, '_> {
    pub async fn install(&mut self) -> Result<()> {
        self.world.apply().await?;
        self.await_service(User::Installing).await
    }

    pub async fn take(&mut self, step: Step) -> Result<()> {
        match step {
            Step::KillPods => self.kill_pods().await,
            Step::Reapply { outage, wish } => self.reapply(outage, wish).await,
            Step::RestoreAs { deletes_first } => self.restore_as(deletes_first).await,
        }
    }

    async fn keep_writing(&mut self) -> Result<()> {
        self.write_during(async {
            tokio::time::sleep(WRITING).await;
            Ok(())
        })
        .await
    }

    async fn kill_pods(&mut self) -> Result<()> {
        self.keep_writing().await?;
        let (sandbox, objects) = (self.world.sandbox, self.world.objects.clone());
        let members = objects.members(&self.world.uid).await?;
        let sidecar = async {
            sandbox.kill_process(SIDECARS).await?;
            for pod in objects.list(POD, SIDECARS).await? {
                objects.delete(POD, text(&pod["metadata"]["name"])).await?;
            }
            anyhow::Ok(())
        };
        let killing = async { tokio::try_join!(sidecar, kill_members(sandbox, &members)) };
        self.write_during(killing).await?;
        self.await_service(User::Absent).await
    }

    async fn reapply(&mut self, outage: Outage, wish: Wish) -> Result<()> {
        if outage != Outage::Never && !self.world.hang() {
            self.world.quota(Resource::Claims, true).await?;
            self.world.remove(Store::First).await?;
        }
        self.keep_writing().await?;
        let uid = self.world.uid.clone();
        self.delete(self.world.objects.clone(), &uid).await?;
        // The new members need volumes too.
        self.world.lift_quota().await?;
        if outage == Outage::UntilDeleted {
            self.repair_store().await;
        }
        self.world.apply().await?;
        self.await_service(User::Answering(wish, &uid)).await
    }

    async fn restore_as(&mut self, deletes_first: bool) -> Result<()> {
        self.await_backups().await?;
        self.keep_writing().await?;
        let (source, uid) = (self.world.objects.clone(), self.world.uid.clone());
        let start = Instant::now();
        if deletes_first {
            self.delete(source.clone(), &uid).await?;
        }
        self.may_lose = self.unlogged_at(start);
        self.world.spec["restore"] = json!({"backupClusterName": source.cluster});
        self.world.objects.cluster = self.world.name("restored");
        self.world.apply().await?;
        self.await_service(User::Answering(Wish::Data, &uid)).await?;
        if deletes_first { Ok(()) } else { self.delete(source, &uid).await }
    }

    /// Nobody can expect a restore from a store before the status says that the backups work.
    async fn await_backups(&mut self) -> Result<()> {
        let objects = self.world.objects.clone();
        let waiting = until("healthy backups", LIMIT, async || {
            let cluster = objects.get(CLUSTER, &objects.cluster).await?;
            let view = View { cluster, members: Vec::new() };
            let is_healthy = view.condition("BackupHealthy")["status"] == "True";
            Ok(Poll::ready_if(is_healthy && view.backed_up_revision() > 0, || view.summary()))
        });
        let waited = self.write_during(async { Ok(waiting.await) }).await?;
        waited.or_else(|error| self.world.fail(Rule::Recovers, "backups", &format!("{error:#}")))
    }

    /// The client writes until the last member has ended, which may be after its Cluster.
    async fn delete(&mut self, objects: Objects, uid: &str) -> Result<()> {
        let deleting = async {
            objects.delete(CLUSTER, &objects.cluster).await?;
            let waiting = until("the deletion", DELETION, async || {
                let cluster = objects.get(CLUSTER, &objects.cluster).await?;
                let is_gone = cluster.is_null() && objects.members(uid).await?.is_empty();
                Ok(Poll::ready_if(is_gone, || cluster["metadata"]["finalizers"].to_string()))
            });
            Ok(waiting.await)
        };
        let waited = self.write_during(deleting).await?;
        waited.or_else(|error| self.world.fail(Rule::Recovers, "deletion", &format!("{error:#}")))
    }

    pub async fn repair_store(&mut self) {
        if std::mem::take(&mut self.world.faults).contains(&Fault::Hang) {
            self.world.sandbox.say("    the bucket answers again");
            self.world.server().await.signal("CONT");
        }
    }
}
