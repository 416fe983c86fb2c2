//! Whether the stores would outlast this Kubernetes.

#![allow(missing_docs, reason = "a comment would repeat the name")]

use std::net::IpAddr;

use crate::resources::spec::backup::BackupPolicy;
use crate::resources::spec::stores::{S3Source, Site, StorageType};

/// Why no backup would be left, given the sites of the first store and the copy. `None` stands for a store that is no bucket.
pub fn lost_with_kubernetes(sites: [Option<Site>; 2]) -> Option<&'static str> {
    match sites {
        [None, None] => Some("backups go only to a volume; add a bucket"),
        [None | Some(Site::Inside), None | Some(Site::Inside)] => {
            Some("the bucket is inside this Kubernetes; add one outside")
        }
        _ => None,
    }
}

/// What a bucket's endpoint says about its site.
#[derive(Debug, PartialEq, Eq)]
pub enum Address {
    Known(Site),
    /// The bucket is inside if one of these field selectors finds a Service with a selector, and otherwise unknown.
    MaybeService(Vec<String>),
}

impl Address {
    /// The addresses of the first store and the copy, if they are buckets.
    pub fn of_stores(policy: &BackupPolicy, namespace: &str) -> [Option<Self>; 2] {
        let first = match policy.storage_type() {
            StorageType::PersistentVolume => None,
            StorageType::S3 => Some(address(&policy.s3.clone().unwrap_or_default(), namespace)),
            StorageType::Gcs | StorageType::Azure => Some(Self::Known(Site::Outside)),
        };
        let of_copy = |s3: Option<&S3Source>| {
            s3.map_or(Self::Known(Site::Outside), |it| address(it, namespace))
        };
        [first, policy.copy.as_ref().map(|it| of_copy(it.s3.as_ref()))]
    }
}

/// Domains that lead only to a cloud's own object store. A load balancer in front of a pod also has a name below
/// `amazonaws.com`, so Amazon's are told by their label `s3`.
const CLOUDS: [&str; 6] = [
    "backblazeb2.com",
    "digitaloceanspaces.com",
    "linodeobjects.com",
    "r2.cloudflarestorage.com",
    "storage.googleapis.com",
    "wasabisys.com",
];

fn address(source: &S3Source, own: &str) -> Address {
    if let Some(site) = source.site {
        return Address::Known(site);
    }
    let Some(endpoint) = &source.endpoint else {
        // The operator's default bucket and `awsSecret` come with an AWS configuration, which may name an endpoint.
        let is_amazon = source.bucket().is_some() && source.aws_secret.is_none();
        return Address::Known(if is_amazon { Site::Outside } else { Site::Unknown });
    };
    let endpoint = endpoint.to_lowercase();
    let Some(host) = host(&endpoint) else { return Address::Known(Site::Unknown) };
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Address::MaybeService(vec![format!("spec.clusterIP={ip}")]);
    }
    let labels: Vec<_> = host.trim_end_matches('.').split('.').collect();
    let is_below = |domain: &str| labels.ends_with(&domain.split('.').collect::<Vec<_>>());
    let is_s3 = |label: &&str| ["s3", "s3-fips", "s3-accelerate"].contains(label);
    if CLOUDS.into_iter().any(is_below) || is_below("amazonaws.com") && labels.iter().any(is_s3) {
        return Address::Known(Site::Outside);
    }
    // A first label before the Service names one pod of a headless one.
    let services = match *labels {
        [name, namespace, "svc", ..] | [_, name, namespace, "svc", ..] | [_, name, namespace] => {
            vec![(name, namespace)]
        }
        [name] => vec![(name, own)],
        [first, second] => vec![(first, second), (second, own)],
        _ => Vec::new(),
    };
    let selector =
        |(name, namespace)| format!("metadata.name={name},metadata.namespace={namespace}");
    Address::MaybeService(services.into_iter().map(selector).collect())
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

    fn of(source: serde_json::Value) -> Address {
        address(&serde_json::from_value(source).unwrap(), "shop")
    }

    #[test]
    fn only_a_clouds_own_bucket_is_outside_and_every_name_of_a_service_is_looked_up() {
        let services = |all: &[(&str, &str)]| {
            MaybeService(
                all.iter()
                    .map(|(name, namespace)| {
                        format!("metadata.name={name},metadata.namespace={namespace}")
                    })
                    .collect(),
            )
        };
        for (endpoint, expected) in [
            (None, Known(Site::Outside)),
            (Some("https://s3.eu-central-1.amazonaws.com"), Known(Site::Outside)),
            (Some("https://account.r2.cloudflarestorage.com"), Known(Site::Outside)),
            (Some("https://minio-1.elb.eu-central-1.amazonaws.com"), services(&[])),
            (Some("https://s3.a.notwasabisys.com"), services(&[])),
            (Some("http://"), Known(Site::Unknown)),
            (
                Some("http://192.0.2.7:9000/s3"),
                MaybeService(vec!["spec.clusterIP=192.0.2.7".into()]),
            ),
            (
                Some("http://[2001:db8::7]:9000"),
                MaybeService(vec!["spec.clusterIP=2001:db8::7".into()]),
            ),
            (Some("http://minio:9000"), services(&[("minio", "shop")])),
            (
                Some("http://minio-0.minio:9000"),
                services(&[("minio-0", "minio"), ("minio", "shop")]),
            ),
            (Some("http://minio-0.minio.store"), services(&[("minio", "store")])),
            (Some("http://minio.store.svc:9000/"), services(&[("minio", "store")])),
            (
                Some("http://minio-0.minio.store.SVC.cluster.local."),
                services(&[("minio", "store")]),
            ),
        ] {
            assert_eq!(
                of(serde_json::json!({"bucket": "b", "endpoint": endpoint})),
                expected,
                "{endpoint:?}"
            );
        }
        assert_eq!(of(serde_json::json!({})), Known(Site::Unknown));
    }

    #[test]
    fn the_users_word_counts_most() {
        assert_eq!(of(serde_json::json!({"bucket": "b", "site": "Inside"})), Known(Site::Inside));
        assert_eq!(
            of(serde_json::json!({"endpoint": "http://minio", "site": "Outside"})),
            Known(Site::Outside)
        );
    }
}
