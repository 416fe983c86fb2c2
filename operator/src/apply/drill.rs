//! Creates the pods of restore drills, records their results, and deletes them.
//!
//! A pod is deleted only after the status has its result, and everything before that can be repeated. So the operator
//! may be killed at any point.

mod create;
pub mod turns;

use std::collections::HashSet;
use std::time::Duration;

use api::init_protocol::drill::{DrillReport, FIRST};
use api::names::{annotations, labels, objects};
use api::resources::status::DrillStatus;
use api::sidecar_protocol::{BackupOrder, store_identity};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use planner::Phase;
use turns::Turns;

use crate::apply::corrupt_members;
use crate::apply::sidecar::BackupContext;
use crate::clock::now;
use crate::error::Error;
use crate::k8s::objects::Objects;
use crate::k8s::watches::Caches;
use crate::k8s::{is_unacceptable, message};
use crate::observe::backups::drill;
use crate::observe::state::ClusterState;
use crate::resources::compute::MEMBER;
use crate::resources::drill::{DrillRun, memory_needed, pod, with_disk_space};
use crate::sidecar::log_size;
use crate::sidecar::state::{BackupState, DesiredBackup};
use crate::spec::backup::ValidatedBackup;
use crate::spec::drill::{Drills, validate};
use crate::status::drills::{DrillState, Ended, due, moved_stores, record};

/// The UIDs of the clusters whose drill runs.
pub fn running(caches: &Caches) -> HashSet<String> {
    let pods = caches.pods.anywhere(|head| head.is_component(labels::COMPONENT_DRILL));
    let running = pods.iter().filter(|pod| drill::is_running(pod));
    running.filter_map(|pod| pod.labels().get(labels::CLUSTER_UID).cloned()).collect()
}

fn addresses(backup: &ValidatedBackup) -> Vec<String> {
    let copy = backup.copy.iter().map(|copy| &copy.store);
    std::iter::once(&backup.store).chain(copy).map(|url| store_identity(url)).collect()
}

pub struct DrillRunner<'a> {
    pub at: &'a BackupContext<'a>,
    pub current: &'a ClusterState,
    pub backups: &'a BackupState,
    pub turns: &'a Turns,
    pub init_image: &'a str,
}

impl DrillRunner<'_> {
    /// Takes the next step of the drills. A failure does not end the reconcile: the next one retries, and the condition
    /// reports drills that stay overdue.
    pub async fn apply(&self, phase: Phase) -> DrillState {
        let wanted = validate(&self.current.cluster);
        let mut rows = self.current.cluster.status.as_ref().map_or_default(|it| it.drills.clone());
        let drills = wanted.as_ref().and_then(|wanted| wanted.as_ref().ok());
        rows.retain(|row| {
            wanted.is_some() && drills.is_none_or(|it| it.stores.contains(&row.store.as_str()))
        });
        let there = self.at.cached(&self.at.caches.pods, &objects::drill(&self.current.name.name));
        let recorded =
            self.current.cluster.status.as_ref().map_or_default(|it| it.records().drilled_stores);
        let mut addresses = match &self.backups.wanted {
            _ if wanted.is_none() => Vec::new(),
            DesiredBackup::Valid(backup) => addresses(backup),
            DesiredBackup::Nothing | DesiredBackup::Invalid(_) => recorded.clone(),
        };
        let has_moved = !moved_stores(&recorded, &addresses).is_empty();
        if has_moved && there.as_ref().is_some_and(|pod| pod.metadata.deletion_timestamp.is_none())
        {
            // The pod may have read the previous store, so it is deleted first.
            addresses = recorded;
        }
        let done = match (there, drills.filter(|_| phase == Phase::Running && !has_moved)) {
            (Some(pod), _) if pod.metadata.deletion_timestamp.is_some() => Ok(()),
            (Some(pod), Some(drills)) => Box::pin(self.finish(&pod, drills, &mut rows)).await,
            // The pod must not hold quota that a member needs.
            (Some(pod), None) => self.delete(&pod).await,
            (None, Some(drills)) => Box::pin(self.start(drills, &mut rows)).await,
            (None, None) => Ok(()),
        };
        match done {
            Ok(()) | Err(Error::Conflict { .. }) => {}
            Err(error) => {
                let name = &self.current.name;
                tracing::warn!(
                    namespace = name.namespace,
                    name = name.name,
                    error = error.message(),
                    "the drill is delayed"
                );
            }
        }
        DrillState { wanted, rows, addresses }
    }

    async fn finish(
        &self,
        pod: &Pod,
        drills: &Drills,
        rows: &mut Vec<DrillStatus>,
    ) -> Result<(), Error> {
        let (store, time) =
            (pod.annotations().get(annotations::DRILL_STORE), pod.creation_timestamp());
        let Some((store, time)) = store.filter(|it| drills.stores.contains(&it.as_str())).zip(time)
        else {
            return self.delete(pod).await;
        };
        if rows.iter().any(|row| row.store == *store && row.time.as_ref() == Some(&time)) {
            return self.delete(pod).await;
        }
        let Some(report) = drill::report(pod, now()) else { return Ok(()) };
        corrupt_members::note(self.at.client, &self.current.cluster, &report.outvoted).await?;
        let request = pod.annotations().get(annotations::DRILL).cloned();
        self.record(Ended { store: store.clone(), time: time.0, request, report }, rows).await
    }

    async fn record(&self, ended: Ended, rows: &mut Vec<DrillStatus>) -> Result<(), Error> {
        let (row, verdicts) = record(rows.iter().find(|row| row.store == ended.store), ended);
        for (id, verdict) in verdicts {
            let Some(sidecar) = self.at.sidecar().await? else { return Ok(()) };
            let recorded =
                sidecar.as_ref().clone().in_store(&row.store).record_drill(&id, &verdict).await;
            recorded.map_err(Error::sidecar("recording a drill"))?;
        }
        fault::point("after-drill-verdict");
        rows.retain(|other| other.store != row.store);
        rows.insert(if row.store == FIRST { 0 } else { rows.len() }, row);
        Ok(())
    }

    async fn start(&self, drills: &Drills, rows: &mut Vec<DrillStatus>) -> Result<(), Error> {
        let DesiredBackup::Valid(backup) = &self.backups.wanted else { return Ok(()) };
        self.order_backups(rows).await?;
        let due_in = |store: &&'static str| {
            let row = rows.iter().find(|row| row.store == *store);
            Some((due(drills, row, self.newest(store)?)?, *store))
        };
        let next = drills.stores.iter().filter_map(due_in).min_by_key(|(due, _)| *due);
        let Some((due, store)) = next.filter(|(due, _)| *due <= now()) else { return Ok(()) };
        if !self.turns.take(&self.at.cluster.uid, due, running(self.at.caches), now()) {
            return Ok(());
        }
        let run =
            DrillRun { store, request: drills.request.as_deref(), init_image: self.init_image };
        fault::point("before-drill");
        let Some(report) = Box::pin(self.create(backup, &run)).await? else { return Ok(()) };
        let (store, request) = (store.to_owned(), drills.request.clone());
        self.record(Ended { store, time: now(), request, report }, rows).await
    }

    /// Orders the fresh backup that a failed drill waits for. The same ID gives the same backup.
    async fn order_backups(&self, rows: &[DrillStatus]) -> Result<(), Error> {
        let failed = rows.iter().filter_map(|row| row.retry_after.as_deref()).max();
        let Some(failed) = failed.filter(|failed| self.newest(FIRST) <= Some(failed)) else {
            return Ok(());
        };
        let Some(sidecar) = self.at.sidecar().await? else { return Ok(()) };
        let order = BackupOrder { reason: "on-demand".into(), ..BackupOrder::default() };
        let ordered = sidecar.order(&format!("drill-{failed}"), &order, Duration::ZERO).await;
        ordered.map(drop).map_err(Error::sidecar("ordering a backup after a failed drill"))
    }

    /// The newest backup in a store. `None` while the sidecar cannot serve a drill, also because it is being replaced.
    fn newest(&self, store: &str) -> Option<&str> {
        let seen = &self.backups.seen;
        let status = seen.status.as_deref().filter(|_| seen.unreachable.is_none())?;
        let name = objects::backup_sidecar(&self.current.name.name);
        let sidecar = self.at.cached(&self.at.caches.deployments, &name)?;
        let generation = sidecar.metadata.generation;
        let rollout = sidecar.status.as_ref().filter(|it| it.observed_generation == generation)?;
        if [rollout.replicas, rollout.updated_replicas, rollout.available_replicas] != [Some(1); 3]
        {
            return None;
        }
        // After a recovery, the newest backup is still that of the lost etcd for a moment.
        let cluster_id = self.current.cluster.status.as_ref()?.cluster_id.as_deref();
        let id = match store {
            FIRST => &status.recent_backup.as_ref()?.id,
            _ => status.copied_backups()?.first()?,
        };
        let stored = self.backups.seen.backups.as_ref()?.backups.iter().find(|it| it.id == *id)?;
        let number = crate::record::restore::number;
        (stored.etcd_cluster_id.as_deref().and_then(number) == cluster_id.and_then(number))
            .then_some(id)
    }

    /// Returns a report if Kubernetes refuses the pod.
    async fn create(
        &self,
        backup: &ValidatedBackup,
        run: &DrillRun<'_>,
    ) -> Result<Option<DrillReport>, Error> {
        let members = self.current.cluster.status.iter().flat_map(|it| &it.member_statuses);
        let database =
            members.filter_map(|it| it.db_size_bytes).max().unwrap_or_default().unsigned_abs();
        let log = self.log_size(backup, run.store).await.unwrap_or_default();
        let (pods, pod) = (self.pods(), pod(self.at.cluster, backup, run));
        let sized = with_disk_space(MEMBER.add_to(&pod), backup, database, log);
        let created =
            Box::pin(create::first_accepted(&pods, &sized, &pod, memory_needed(database, log)))
                .await;
        fault::point("after-drill");
        match created {
            Err(error) if is_unacceptable(&error) => Ok(Some(drill::undecided(format!(
                "Kubernetes refuses the drill's pod: {}",
                message(&error)
            )))),
            created => created.map(|()| None),
        }
    }

    /// The stored bytes of the change log that a drill from this store would read.
    async fn log_size(&self, backup: &ValidatedBackup, store: &str) -> Option<u64> {
        backup.policy.change_log()?;
        let sidecar = self.at.sidecar().await.ok()??;
        log_size::after(&sidecar.as_ref().clone().in_store(store), self.newest(store)?).await
    }

    async fn delete(&self, pod: &Pod) -> Result<(), Error> {
        fault::point("before-end-drill");
        self.pods().delete(pod, "deleting the pod of a drill").await
    }

    fn pods(&self) -> Objects<Pod> {
        Objects::new(self.at.client, &self.current.name.namespace)
    }
}
