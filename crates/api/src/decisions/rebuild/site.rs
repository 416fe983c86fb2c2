//! Whether the stores would outlast this Kubernetes.

#![allow(missing_docs, reason = "a comment would repeat the name")]

use std::net::IpAddr;

use crate::resources::spec::backup::BackupPolicy;
use crate::resources::spec::stores::{S3Source, StorageType};

/// Where a bucket is, relative to this Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Site {
    Outside,
    Inside,
    Unknown,
}

/// Why no backup would be left, given the sites of the first store and the copy. `None` stands for a store that is no bucket.
pub fn lost_with_kubernetes(sites: [Option<Site>; 2]) -> Option<&'static str> {
    match sites {
        [None, None] => Some("backups go only to a volume; add a bucket"),
        [None | Some(Site::Inside), None | Some(Site::Inside)] => {
            Some("the bucket is behind a Service of this Kubernetes; add one outside")
        }
        _ => None,
    }
}

/// What a bucket's endpoint says about its site.
#[derive(Debug, PartialEq, Eq)]
pub enum Address {
    Known(Site),
    /// The bucket is inside if this field selector finds a Service.
    MaybeService(String),
}

impl Address {
    /// The addresses of the first store and the copy, if they are buckets.
    pub fn of_stores(policy: &BackupPolicy) -> [Option<Self>; 2] {
        let first = match policy.storage_type() {
            StorageType::PersistentVolume => None,
            StorageType::S3 => Some(address(&policy.s3.clone().unwrap_or_default())),
            StorageType::Gcs | StorageType::Azure => Some(Self::Known(Site::Outside)),
        };
        let copy = policy.copy.as_ref();
        [first, copy.map(|it| it.s3.as_ref().map_or(Self::Known(Site::Outside), address))]
    }
}

fn address(source: &S3Source) -> Address {
    let Some(endpoint) = &source.endpoint else {
        // The operator's default bucket and `awsSecret` come with an AWS configuration, which may name an endpoint.
        let is_amazon = source.bucket().is_some() && source.aws_secret.is_none();
        return Address::Known(if is_amazon { Site::Outside } else { Site::Unknown });
    };
    let endpoint = endpoint.to_lowercase();
    let Some(host) = host(&endpoint) else { return Address::Known(Site::Unknown) };
    if let Ok(ip) = host.parse::<IpAddr>() {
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

fn host(url: &str) -> Option<&str> {
    let authority = url.split_once("://").map_or(url, |(_, rest)| rest).split(['/', '?']).next()?;
    let with_port = authority.rsplit('@').next()?;
    let host = match with_port.strip_prefix('[') {
        Some(ipv6) => ipv6.split(']').next(),
        None => with_port.split(':').next(),
    };
    host.filter(|host| !host.is_empty())
}

#[cfg(test)]
mod tests {
    use super::Address::{Known, MaybeService};
    use super::*;

    #[test]
    fn every_name_of_a_service_is_recognized_or_looked_up() {
        for (endpoint, expected) in [
            (None, Known(Site::Outside)),
            (Some("http://"), Known(Site::Unknown)),
            (Some("http://192.0.2.7:9000/s3"), MaybeService("spec.clusterIP=192.0.2.7".into())),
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
