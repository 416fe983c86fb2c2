//! Carries out one step of a plan. The planner has decided it on a fresh read.
//!
//! Every step can be repeated: what is there already counts as done. A refusal of etcd that means
//! "not yet" is an outcome, not an error.

pub mod adoption;
pub mod backups;
pub mod corruption;
pub mod hibernation;
pub mod in_place;
pub mod maintenance;
pub mod members;
pub mod pods;
pub mod raft_snapshot;
pub mod restore;
pub mod rollout;
#[cfg(test)]
pub(crate) mod tests;
pub mod volumes;

use std::collections::BTreeSet;
use std::sync::Arc;

use api::names::annotations;
use api::resources::{Cluster, status::ClusterStatus};
use kube::{Client, ResourceExt};
use planner::{PodData, RecordChange, Step};

use crate::apply::{fault_points, objects};
use crate::error::Error;
use crate::k8s::cluster_status;
use crate::observe::answers::Answers;
use crate::observe::members::maintenance_tasks::MaintenanceTasks;
use crate::observe::members::raft_snapshots::RaftSnapshots;
use crate::observe::state::ClusterState;
use crate::sidecar::client::SidecarClient;
use crate::spec::Effective;
use crate::status::outcome::StepOutcome;

pub struct StepRunner<'a> {
    pub client: &'a Client,
    pub init_image: &'a str,
    pub cluster: &'a Effective,
    pub maintenance: &'a mut MaintenanceTasks,
    /// The Raft index after which members need a snapshot for an upgrade.
    pub raft_snapshots: &'a mut RaftSnapshots,
    pub sidecar: Option<Arc<SidecarClient>>,
    pub current: &'a ClusterState,
    pub answers: &'a Answers,
    /// The Cluster object: at first as it was read, then as the last write of this step returned it.
    pub object: Arc<Cluster>,
}

impl StepRunner<'_> {
    /// Takes one step. Returns the Cluster object after it, since a step that fails may have written it.
    pub async fn act(mut self, step: &Step) -> (Result<StepOutcome, Error>, Arc<Cluster>) {
        fault_points::before(step);
        let outcome = Box::pin(self.take(step)).await;
        fault_points::after(step);
        (outcome, self.object)
    }

    async fn take(&mut self, step: &Step) -> Result<StepOutcome, Error> {
        if let Some(waiting) = Box::pin(self.wait_for_raft_snapshot(step)).await? {
            return Ok(waiting);
        }
        match step {
            Step::CreatePod { number, data } => self.create_member(*number, data).await,
            Step::MarkHasData { number } => self.mark_has_data(*number).await,
            Step::SaveRecord(change) => Box::pin(self.save_record(change)).await,
            Step::FinishRestore { cluster_id, number } => {
                self.finish_restore(*cluster_id, *number).await?;
                // Clients must reach the member even if the cluster is paused from now on.
                objects::add_service_labels(self.client, &self.object, &self.current.pods)
                    .await
                    .map(|()| StepOutcome::Done)
            }
            Step::OrderBackup { id, member } => self.order_backup(id, *member).await,
            Step::DeletePod { number } => self.delete_pod(*number).await,
            Step::RecreatePod { number, image } => self.recreate_pod(*number, image.as_ref()).await,
            Step::DeleteVolume { number } => self.delete_volume(*number).await,
            Step::AddLearner { number } => self.add_learner(*number).await,
            Step::PromoteLearner { id, .. } => self.promote(*id).await,
            Step::RemoveMember { id, number } => self.remove_member(*id, *number).await,
            Step::RemoveOldMember { id } => self.remove_old_member(*id).await,
            Step::MoveLeader { to, .. } => self.move_leader(*to).await,
            Step::SetImage { number, image, again } => self.set_image(*number, image, *again).await,
            Step::ConfirmImage { number } => self.confirm_image(*number).await,
            Step::Compact { revision } => self.compact(*revision),
            Step::Defragment { number } => Ok(self.defragment(*number)),
            Step::ClearAlarm(alarm) => self.clear_alarm(*alarm).await,
            Step::SetFrozen(is_frozen) => self.set_frozen(*is_frozen).await,
            Step::SetSourceFrozen(is_frozen) => Box::pin(self.set_source_frozen(*is_frozen)).await,
        }
    }

    async fn create_member(&mut self, number: u32, data: &PodData) -> Result<StepOutcome, Error> {
        let list = |members: &BTreeSet<u32>| members.iter().copied().collect();
        match data {
            PodData::Empty => self.create_seed(number).await,
            PodData::Backup(backup) => self.create_restored(number, backup).await,
            PodData::Members { initial, instead_of } => {
                self.create_joiner(number, list(initial), *instead_of).await
            }
            PodData::Volume { initial, marked } => {
                self.return_member(number, list(initial), *marked).await
            }
        }
    }

    async fn save_record(&mut self, change: &RecordChange) -> Result<StepOutcome, Error> {
        match change {
            RecordChange::Served(cluster_id) => self.record_served(*cluster_id).await,
            RecordChange::Adoption(running) => self.record_adoption(running).await,
            RecordChange::AdoptionFinished => self.finish_adoption().await,
            RecordChange::Restore(restore) => Box::pin(self.record_restore(restore)).await,
            RecordChange::Hibernation(record) => {
                Box::pin(self.record_hibernation(record.as_ref())).await
            }
            RecordChange::InPlace(record) => self.record_in_place(record.as_ref()).await,
            RecordChange::RecoveryCancelled => {
                self.update_status(|status| status.restore = None).await
            }
            RecordChange::Rollout(rollout) => self.record_rollout(rollout).await,
            RecordChange::RolloutFinished(version) => self.finish_rollout(version).await,
            RecordChange::FailedTemplate(failed) => self.fail_template(failed).await,
        }
    }

    async fn record_served(&mut self, cluster_id: u64) -> Result<StepOutcome, Error> {
        let runs = self
            .current
            .pods
            .values()
            .find_map(|pod| pod.annotations().get(annotations::ETCD_VERSION).cloned());
        self.update_status(|status| {
            // From now on it is kept, whatever the spec says by then.
            status.current_version = runs.or(status.current_version.take());
            status.served = true;
            status.cluster_id = Some(etcd::ClusterId(cluster_id).to_string());
        })
        .await
    }

    /// Records a member number before it is used, so that no crash lets it be used twice.
    async fn reserve(&mut self, number: u32) -> Result<StepOutcome, Error> {
        let version = self.cluster.version.clone();
        let next = i32::try_from(number).unwrap_or(i32::MAX).saturating_add(1);
        let reserved = self
            .update_status(|status| {
                status.next_member = status.next_member.max(next);
                // Only a rollout changes the version of a cluster that has served.
                if !status.served || status.current_version.is_none() {
                    status.current_version = Some(version);
                }
            })
            .await;
        fault::point("reserved");
        reserved
    }

    async fn update_status(
        &mut self,
        change: impl FnOnce(&mut ClusterStatus) + Send,
    ) -> Result<StepOutcome, Error> {
        let mut changed = self.object.status.clone().unwrap_or_default();
        change(&mut changed);
        self.object = Box::pin(cluster_status::write(self.client, &self.object, changed)).await?;
        Ok(StepOutcome::Done)
    }
}
