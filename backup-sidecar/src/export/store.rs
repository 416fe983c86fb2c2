//! Turns the `--store` URL of `export` into the `spec.restore.location` from which the new cluster restores.
//!
//! The saved backup policy names up to two stores, the first store and its copy. The URL may be either of them, or
//! neither.

use api::decisions::restored_spec;
use api::resources::spec::{
    AzureSource, BackupPolicy, ClaimSource, GcsSource, RestoreLocation, S3Source,
};
use archive::base::key::Key;
use archive::stores::location::{Location, StoreUrl};

use crate::error::Usage;

const ACCESS_KEY: [&str; 2] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];

/// The entries of a Secret with the credentials of an S3 store.
pub(super) type AccessKey = [(&'static str, String); 2];

/// Reads the S3 access key from the environment, for `--with-store-credentials`.
pub(super) fn access_key(url: &StoreUrl) -> Result<AccessKey, Usage> {
    let [id, secret] = ACCESS_KEY;
    let is_s3 = matches!(url.location(), Location::S3 { .. });
    let problem = match (url.value(id), url.value(secret)) {
        _ if !is_s3 => "works only with S3".to_owned(),
        _ if url.value("AWS_SESSION_TOKEN").is_some() => {
            "cannot store temporary credentials, which expire".to_owned()
        }
        (Some(id_value), Some(secret_value)) => {
            return Ok([(id, id_value), (secret, secret_value)]);
        }
        _ => format!("needs {} and {}", url.variable(id), url.variable(secret)),
    };
    Err(Usage(format!(
        "--with-store-credentials {problem}; without that flag, create the store's Secret yourself"
    )))
}

/// Returns the store for `spec.restore`, and a note if the user must do or check something. If the policy has this
/// store, its settings are used, because they name the Secrets, and the endpoint that works inside Kubernetes.
pub(super) fn location(
    url: &StoreUrl,
    cluster: &str,
    policy: Option<&BackupPolicy>,
    is_rehearsal: bool,
) -> (RestoreLocation, Option<String>) {
    let from_flag = from_url(url, cluster);
    // `pv` is set if the URL names a local folder. A path on this machine cannot be matched with the policy's stores.
    if let Some(claim) = &from_flag.pv {
        let caveat = format!(
            "the restore reads the PersistentVolumeClaim {}; create it with the content of this folder",
            claim.claim_name
        );
        return (from_flag, Some(caveat));
    }
    let first = policy.map(|policy| restored_spec::first_store(cluster, policy));
    let copy = policy.and_then(|policy| restored_spec::second_store(cluster, policy));
    let first_similarity = first.as_ref().and_then(|first| similarity(first, &from_flag));
    let copy_similarity = copy.as_ref().and_then(|copy| similarity(copy, &from_flag));
    // The more similar store wins, and `None` is less than any similarity. The last arm uses only the URL: there is no
    // policy, neither store matches, or both match equally well and a guess could pick the one that was not read.
    match (first, copy) {
        (Some(first), _) if first_similarity > copy_similarity => (first, None),
        (Some(first), Some(copy)) if copy_similarity > first_similarity => {
            let caveat = match &first.pv {
                Some(claim) => format!(
                    "this store is the copy; the operator recreates the first store, the volume {}, if it is lost",
                    claim.claim_name
                ),
                None => format!(
                    "this store is the copy; if the first store, {}, is lost, recreate it or change spec.backup",
                    address(&first)
                ),
            };
            // A rehearsal writes to no store.
            (copy, (!is_rehearsal).then_some(caveat))
        }
        _ => {
            let stores =
                if is_rehearsal { "" } else { ", and that the stores in spec.backup exist" };
            let caveat = format!(
                "spec.restore.location is made from --store; check that its endpoint and credentials work inside \
                 Kubernetes{stores}"
            );
            (from_flag, Some(caveat))
        }
    }
}

/// What two stores with the same bucket and prefix also share. In comparisons, the endpoint outranks the region.
#[derive(PartialEq, PartialOrd)]
struct Similarity {
    has_same_endpoint: bool,
    has_same_region: bool,
}

/// Compares a store of the spec with that of `--store`. `None` if the bucket or the prefix differs.
fn similarity(in_spec: &RestoreLocation, from_flag: &RestoreLocation) -> Option<Similarity> {
    let endpoint = |store: &RestoreLocation| {
        Some(store.s3.as_ref()?.endpoint.as_ref()?.trim_end_matches('/').to_owned())
    };
    let region = |store: &RestoreLocation| store.s3.as_ref()?.region.clone();
    (address(in_spec) == address(from_flag)).then(|| Similarity {
        has_same_endpoint: endpoint(in_spec) == endpoint(from_flag),
        has_same_region: region(in_spec) == region(from_flag),
    })
}

/// Returns the store's URL without options, or a description if it has no URL.
fn address(location: &RestoreLocation) -> String {
    let (root, prefix) = match (&location.s3, &location.gcs, &location.azure) {
        (Some(s3), ..) => match s3.bucket() {
            Some(bucket) => (format!("s3://{bucket}"), &s3.prefix),
            None => return "the operator's default bucket".to_owned(),
        },
        (_, Some(gcs), _) => (format!("gs://{}", gcs.bucket), &gcs.prefix),
        (.., Some(azure)) => (format!("az://{}/{}", azure.account, azure.container), &azure.prefix),
        _ => return "a volume".to_owned(),
    };
    let folders =
        prefix.iter().flat_map(|prefix| prefix.split('/')).filter(|name| !name.is_empty());
    folders.fold(root, |url, folder| format!("{url}/{folder}"))
}

/// Builds a location from the URL and the environment alone, without credentials. A local folder becomes the cluster's
/// backup volume.
fn from_url(url: &StoreUrl, cluster: &str) -> RestoreLocation {
    let mut location =
        RestoreLocation { cluster_name: cluster.to_owned(), ..RestoreLocation::default() };
    let first_set = |names: [&str; 2]| names.into_iter().find_map(|name| url.value(name));
    match url.location().clone() {
        Location::S3 { settings, .. } => {
            let endpoint = || first_set(["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]);
            location.s3 = Some(S3Source {
                bucket: Some(settings.bucket),
                prefix: settings.prefix.as_ref().map(Key::to_string),
                endpoint: settings.endpoint.or_else(endpoint),
                region: settings.region.or_else(|| first_set(["AWS_REGION", "AWS_DEFAULT_REGION"])),
                force_path_style: settings.path_style,
                ..S3Source::default()
            });
        }
        Location::Gcs { bucket, prefix } => {
            let prefix = prefix.as_ref().map(Key::to_string);
            location.gcs = Some(GcsSource { bucket, prefix, credentials_secret: None });
        }
        Location::Azure { account, container, prefix } => {
            let prefix = prefix.as_ref().map(Key::to_string);
            location.azure =
                Some(AzureSource { container, account, prefix, credentials_secret: None });
        }
        Location::Files(_) => {
            location.pv =
                Some(ClaimSource { claim_name: api::names::objects::backup_claim(cluster) });
        }
    }
    location
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_store_that_was_read_gets_its_settings_from_the_spec() {
        let policy = json!({
            "storageType": "S3",
            "s3": {"bucket": "etcd", "prefix": "a/", "endpoint": "http://near", "credentialsSecret": "near"},
            "copy": {"s3": {"bucket": "etcd", "prefix": "a", "endpoint": "http://far/", "credentialsSecret": "far"}},
        });
        let policy = serde_json::from_value(policy).unwrap();
        let of = |url: &str| {
            let (found, caveat) = location(&url.parse().unwrap(), "kv", Some(&policy), false);
            (found.s3.unwrap().credentials_secret.unwrap_or_default(), caveat.unwrap_or_default())
        };
        assert_eq!(of("s3://etcd/a?endpoint=http://near"), ("near".to_owned(), String::new()));
        let (secret, caveat) = of("s3://etcd/a?endpoint=http://far");
        assert!(secret == "far" && caveat.contains("the first store, s3://etcd/a,"), "{caveat}");
        for neither in ["s3://etcd/a?endpoint=http://third", "s3://etcd/b?endpoint=http://far"] {
            let (secret, caveat) = of(neither);
            assert!(secret.is_empty() && caveat.contains("made from --store"), "{caveat}");
        }
    }
}
