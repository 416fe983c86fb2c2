//! Asks the sidecar which backups were taken from corrupt members.

use api::sidecar_protocol::corruption::SuspectBackup;
use planner::{PodState, RestoreStage};

use crate::error::SidecarError;
use crate::observe::state::ClusterState;
use crate::record::corrupt_members;
use crate::sidecar::client::SidecarClient;

/// Newest first, without the backups that this recovery could not restore. No call is made for a cluster that has never
/// had a corrupt member.
pub async fn ask(
    current: &ClusterState,
    sidecar: &SidecarClient,
) -> Result<Vec<SuspectBackup>, SidecarError> {
    let corrupt = corrupt_members::read(&current.cluster);
    if corrupt.is_empty() {
        return Ok(Vec::new());
    }
    let members: Vec<&str> = corrupt.iter().map(|one| one.member.id.as_str()).collect();
    sidecar.suspects(&members, &refused(current)).await
}

/// Includes a refusal that is not recorded yet, because the planner chooses the next backup with it.
fn refused(current: &ClusterState) -> Vec<&str> {
    let Some(restore) = &current.observed.record.restore else { return Vec::new() };
    let mut all: Vec<&str> = restore.refused.iter().map(String::as_str).collect();
    if let RestoreStage::Restoring { backup, .. } = &restore.stage {
        let role = planner::PodRole::Restored(backup.id.clone());
        let mut pods = current.observed.pods.values().filter(|pod| pod.role == role);
        if pods.any(|pod| matches!(pod.state, PodState::RestoreRefused(_))) {
            all.push(&backup.id);
        }
    }
    all
}
