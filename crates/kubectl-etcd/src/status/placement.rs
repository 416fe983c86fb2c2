//! Where a cluster's members and buckets are. What cannot be read is unknown, and never fails the command.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use anyhow::Result;
use api::cluster::Cluster;
use api::v1beta1::{S3Source, StorageType};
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

/// Where a bucket is, relative to this Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Site {
    Outside,
    Inside,
    Unknown,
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
        let mut placement = Self { zones, first_bucket: None, copy: None };
        let Some(policy) = &cluster.spec.backup else { return placement };
        placement.first_bucket = match policy.storage_type {
            StorageType::PersistentVolume => None,
            StorageType::S3 => {
                Some(Box::pin(site(kubernetes, &policy.s3.clone().unwrap_or_default())).await)
            }
            StorageType::Gcs | StorageType::Azure => Some(Site::Outside),
        };
        placement.copy = match policy.copy.as_ref().map(|copy| &copy.s3) {
            Some(Some(source)) => Some(Box::pin(site(kubernetes, source)).await),
            Some(None) => Some(Site::Outside),
            None => None,
        };
        placement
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

async fn site(kubernetes: &Kubernetes, source: &S3Source) -> Site {
    match address(source) {
        Address::Known(site) => site,
        Address::MaybeService(fields) => match has_service(kubernetes, &fields).await {
            Ok(true) => Site::Inside,
            Ok(false) => Site::Outside,
            Err(_) => Site::Unknown,
        },
    }
}

async fn has_service(kubernetes: &Kubernetes, fields: &str) -> Result<bool> {
    let (api, params) =
        (kubernetes.api_of_all::<Service>().await?, ListParams::default().fields(fields));
    Ok(!kubernetes.call("list services", api.list_metadata(&params)).await?.items.is_empty())
}

/// What a bucket's endpoint says about its site.
#[derive(Debug, PartialEq, Eq)]
enum Address {
    Known(Site),
    /// The bucket is inside if this field selector finds a Service.
    MaybeService(String),
}

fn address(source: &S3Source) -> Address {
    let Some(endpoint) = &source.endpoint else {
        // The operator's default bucket and `awsSecret` come with an AWS configuration, which may name an endpoint.
        let is_amazon = source.bucket().is_some() && source.aws_secret.is_none();
        return Address::Known(if is_amazon { Site::Outside } else { Site::Unknown });
    };
    let url = endpoint.to_lowercase().parse::<http::Uri>().ok();
    let Some(host) = url.as_ref().and_then(http::Uri::host) else {
        return Address::Known(Site::Unknown);
    };
    if let Ok(ip) = host.trim_matches(['[', ']']).parse::<IpAddr>() {
        return Address::MaybeService(format!("spec.clusterIP={ip}"));
    }
    match host.split('.').collect::<Vec<_>>().as_slice() {
        // The second form with `svc` names one pod of a headless Service.
        [_] | [_, _, "svc", ..] | [_, _, _, "svc", ..] => Address::Known(Site::Inside),
        [name, namespace] => {
            Address::MaybeService(format!("metadata.name={name},metadata.namespace={namespace}"))
        }
        _ => Address::Known(Site::Outside),
    }
}

#[cfg(test)]
mod tests {
    use super::Address::{Known, MaybeService};
    use super::*;

    #[test]
    fn every_name_of_a_service_is_recognized_or_looked_up() {
        for (endpoint, expected) in [
            (None, Known(Site::Outside)),
            (Some("https://minio.example.com:9000"), Known(Site::Outside)),
            (Some("http://minio:9000"), Known(Site::Inside)),
            (Some("http://minio.store.svc:9000/"), Known(Site::Inside)),
            (Some("http://minio-0.minio.store.SVC.cluster.local."), Known(Site::Inside)),
            (
                Some("http://minio.store"),
                MaybeService("metadata.name=minio,metadata.namespace=store".into()),
            ),
            (Some("http://[2001:db8::7]:9000"), MaybeService("spec.clusterIP=2001:db8::7".into())),
        ] {
            let source = serde_json::json!({"bucket": "b", "endpoint": endpoint});
            assert_eq!(address(&serde_json::from_value(source).unwrap()), expected, "{endpoint:?}");
        }
        assert_eq!(address(&S3Source::default()), Known(Site::Unknown));
    }
}
