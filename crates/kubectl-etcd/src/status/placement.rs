//! The zones of a cluster's members. What cannot be read is unknown, and never fails the command.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use api::resources::Cluster;
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;

use crate::kubernetes::{Kubernetes, Unavailable};

pub(super) const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

/// The zone of each member's node that has one, or why the nodes cannot be read.
pub(super) type Zones = Result<BTreeMap<String, String>, String>;

pub(super) async fn zones(kubernetes: &Kubernetes, cluster: &Cluster) -> Zones {
    let why = |error: anyhow::Error| {
        if error.is::<Unavailable>() {
            "you may not read nodes".into()
        } else {
            format!("{error:#}")
        }
    };
    Box::pin(read(kubernetes, cluster)).await.map_err(why)
}

async fn read(kubernetes: &Kubernetes, cluster: &Cluster) -> Result<BTreeMap<String, String>> {
    let members = cluster.status.iter().flat_map(|status| &status.member_statuses);
    let names: BTreeSet<&String> = members.filter_map(|member| member.node.as_ref()).collect();
    if names.is_empty() {
        return Ok(BTreeMap::new());
    }
    let api = kubernetes.api_of_all::<Node>().await?;
    let reads = names.iter().map(|name| kubernetes.call("get nodes", api.get_metadata_opt(name)));
    let nodes = try_join_all(reads).await?.into_iter().flatten();
    Ok(nodes
        .filter_map(|node| Some((node.name_any(), node.labels().get(ZONE_LABEL)?.clone())))
        .collect())
}
