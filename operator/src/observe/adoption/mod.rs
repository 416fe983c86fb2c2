//! Whether a running etcd cluster can be taken over. The check comes before the first change of it.
//!
//! Each sentence says what to do. The check is repeated until nothing is wrong.

mod health;
pub mod migration;
pub mod old_etcd;
mod owners;
mod peers;
pub mod replaced_stateful_set;
mod tokens;

use api::names::objects;
use futures::future::join_all;
use k8s_openapi::api::core::v1::Service;
use kube::Client;
use planner::RunningCluster;
use planner::names::ClusterName;

use self::health::found;
use self::owners::{exists, has_no_other_operator, is_first, is_free, is_unseen, owned, owner};
use self::peers::{fits, has_room, is_reached, peer_certificate};
use crate::k8s::objects::Objects;
use crate::k8s::owner::{is_orphan, is_owned};
use crate::k8s::watches::Caches;
use crate::observe::old_cluster::copy_source::{CopySource, frozen};
use crate::observe::old_cluster::obstacle::Obstacle;
use crate::observe::state::ClusterState;
use crate::spec::Effective;
use crate::spec::migration::freezes;

/// The running etcd cluster, or why it cannot be taken over. None if the spec names none, or the Cluster has served.
pub async fn find(
    client: &Client,
    current: &ClusterState,
    cluster: &Effective,
    caches: &Caches,
) -> Option<Result<RunningCluster, Obstacle>> {
    if current.observed.has_served() {
        return None;
    }
    Some(match &current.copied {
        Some(Ok(source)) => Box::pin(to_copy(source, client, current, cluster, caches)).await,
        Some(Err(why)) => Err(Obstacle::Unavailable(why.clone())),
        None => {
            cluster.desired.adopts?;
            Box::pin(to_join(client, current, cluster, caches)).await
        }
    })
}

async fn to_copy(
    source: &CopySource,
    client: &Client,
    current: &ClusterState,
    cluster: &Effective,
    caches: &Caches,
) -> Result<RunningCluster, Obstacle> {
    // By its ID, since a Cluster in another Kubernetes may have the name of one in this.
    let owner = owner(&source.list, cluster, caches);
    for member in &source.list.members {
        owned(member, &|name| owner.as_ref() == Some(name))?;
    }
    source.fits(&current.cluster, cluster)?;
    has_room(source.size, cluster)?;
    // These checks make calls, and a failed one must not hold up a copy that has begun.
    if frozen(&current.cluster).is_none() && current.observed.record.restore.is_none() {
        has_client_service(client, cluster).await?;
        source.admits(&current.certificates).await?;
        if freezes(&current.cluster) {
            has_no_other_operator(&source.list, caches).await?;
        }
    }
    Ok(source.running())
}

/// Checks that the name of the Service for clients is free. That Service is created only after the first change.
async fn has_client_service(client: &Client, cluster: &Effective) -> Result<(), Obstacle> {
    let name = objects::client_service(&cluster.name.name);
    let services = Objects::<Service>::new(client, &cluster.name.namespace);
    let found = services.get(&name, "reading the Service for clients").await;
    let Some(Service { metadata, .. }) = found? else {
        return Ok(());
    };
    if is_owned(&metadata, &cluster.uid) || is_orphan(&metadata, &cluster.name.name) {
        return Ok(());
    }
    Err(format!(
        "this Cluster needs the Service {name} for its clients, and that name is taken: create the Cluster under \
         another name"
    ).into())
}

async fn to_join(
    client: &Client,
    current: &ClusterState,
    cluster: &Effective,
    caches: &Caches,
) -> Result<RunningCluster, Obstacle> {
    let found = found(&current.etcd.old, current.etcd.list.as_ref().map(|(list, _)| list))?;
    is_free(&found, &cluster.name, |name| is_unseen(name, caches) || exists(name, caches))?;
    if let Some(ClusterName { name, namespace }) = owner(found.list, cluster, caches) {
        return Err(
            format!("Cluster {name} in namespace {namespace} has already taken it over").into()
        );
    }
    is_first(&found, &current.cluster, &caches.clusters.state())?;
    fits(&found, cluster, current.cluster.tls().as_ref())?;
    has_client_service(client, cluster).await?;
    let peers = peer_certificate(client, current, cluster).await?;
    let members = found.members.iter().map(|(member, _)| *member);
    let urls = members.flat_map(|member| member.peer_urls.iter().map(move |url| (member, url)));
    let namespace = &cluster.name.namespace;
    let reached =
        urls.map(async |(member, url)| is_reached(member, url, namespace, peers.as_ref()).await);
    join_all(reached).await.into_iter().collect::<Result<(), Obstacle>>()?;
    Box::pin(tokens::check(client, current)).await?;
    Ok(found.running())
}

#[cfg(test)]
mod tests;
