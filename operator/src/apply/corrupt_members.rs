//! Remembers corrupt members, and orders a backup once such a member is removed.

use std::time::Duration;

use api::names::annotations;
use api::resources::Cluster;
use api::sidecar_protocol::{BackupOrder, corruption::NamedMember};
use kube::Client;
use serde_json::json;

use crate::apply::sidecar::BackupContext;
use crate::clock::now;
use crate::error::Error;
use crate::k8s::objects::Objects;
use crate::observe::state::ClusterState;
use crate::record::corrupt_members::{self, CorruptMember};
use crate::sidecar::state::BackupState;

/// A failed order stays failed, so its ID changes after this many seconds.
const ORDER_AGAIN: i64 = 600;

/// Returns the changed object, if these members are new.
pub async fn note(
    client: &Client,
    cluster: &Cluster,
    found: &[NamedMember],
) -> Result<Option<Cluster>, Error> {
    match corrupt_members::with(cluster, found) {
        Some(all) if cluster.spec.backup.is_some() => write(client, cluster, &all).await.map(Some),
        _ => Ok(None),
    }
}

/// Orders the backup that follows the removal of a corrupt member, until it is stored.
pub async fn back_up(
    at: &BackupContext<'_>,
    current: &ClusterState,
    backups: &BackupState,
) -> Result<(), Error> {
    let (Some(members), Some(stored)) = (current.members(), &backups.seen.backups) else {
        return Ok(());
    };
    let mut all = corrupt_members::read(&current.cluster);
    let is_removed =
        |one: &CorruptMember| members.members.iter().all(|it| !one.member.has_id(it.id));
    let Some(due) = all.iter_mut().find(|one| !one.backed_up && is_removed(one)) else {
        return Ok(());
    };
    let prefix = format!("corrupt-{}-", due.member.id);
    let good = stored.backups.iter().filter(|backup| backup.damaged.is_none());
    if good.filter_map(|backup| backup.request.as_ref()).any(|id| id.starts_with(&prefix)) {
        due.backed_up = true;
        return write(at.client, &current.cluster, &all).await.map(drop);
    }
    let Some(sidecar) = at.sidecar().await? else { return Ok(()) };
    let id = format!("{prefix}{}", now().as_second() / ORDER_AGAIN);
    let order = BackupOrder { reason: "on-demand".into(), ..BackupOrder::default() };
    let what = "ordering a backup after the removal of a corrupt member";
    let ordered = sidecar.order(&id, &order, Duration::ZERO).await;
    ordered.map(drop).map_err(Error::sidecar(what))
}

async fn write(
    client: &Client,
    cluster: &Cluster,
    all: &[CorruptMember],
) -> Result<Cluster, Error> {
    let text = json!(all).to_string();
    let change = json!({"metadata": {"annotations": {annotations::CORRUPT_MEMBERS: text}}});
    let clusters = Objects::in_namespace_of(client, cluster);
    clusters.patch_unchanged(cluster, change, "recording a corrupt member").await
}
