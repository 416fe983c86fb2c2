//! Where a cluster's members and buckets are. What cannot be read is unknown, and never fails the command.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use api::decisions::rebuild::{Address, Site};
use api::resources::Cluster;
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::{Node, Service};
use kube::ResourceExt;
use kube::api::ListParams;

use crate::kubernetes::{Kubernetes, Unavailable};

pub(super) const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

pub(super) struct Placement {
    /// The zone of each member's node that has one, or why the nodes cannot be read.
    pub zones: Result<BTreeMap<String, String>, String>,
    /// `None` if the first store is no bucket.
    pub first_bucket: Option<Site>,
    pub copy: Option<Site>,
}

impl Placement {
    pub async fn read(kubernetes: &Kubernetes, cluster: &Cluster) -> Self {
        let zones = Box::pin(zones(kubernetes, cluster)).await.map_err(|error| {
            if error.is::<Unavailable>() {
                "you may not read nodes".to_owned()
            } else {
                format!("{error:#}")
            }
        });
        let [first, copy] = cluster.spec.backup.as_ref().map_or_default(Address::of_stores);
        let first_bucket = Box::pin(site(kubernetes, first)).await;
        Self { zones, first_bucket, copy: Box::pin(site(kubernetes, copy)).await }
    }

    pub fn sites(&self) -> [Option<Site>; 2] {
        [self.first_bucket, self.copy]
    }
}

async fn zones(kubernetes: &Kubernetes, cluster: &Cluster) -> Result<BTreeMap<String, String>> {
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

async fn site(kubernetes: &Kubernetes, address: Option<Address>) -> Option<Site> {
    Some(match address? {
        Address::Known(site) => site,
        Address::MaybeService(fields) => match has_service(kubernetes, &fields).await {
            Ok(true) => Site::Inside,
            Ok(false) => Site::Outside,
            Err(_) => Site::Unknown,
        },
    })
}

async fn has_service(kubernetes: &Kubernetes, fields: &str) -> Result<bool> {
    let (api, params) =
        (kubernetes.api_of_all::<Service>().await?, ListParams::default().fields(fields));
    Ok(!kubernetes.call("list services", api.list_metadata(&params)).await?.items.is_empty())
}
