//! The command line that rebuilds a Cluster from its bucket, as the plugin and the operator print it.

use crate::init_protocol::drill;
use crate::resources::spec::backup::BackupPolicy;
use crate::resources::spec::stores::{AzureSource, GcsSource, S3Source, StorageType};

/// Stands for a key ID that only the user's notes have.
pub const NOTED_KEY_ID: &str = "KEY_ID";
/// Stands for the bucket in the operator's flags.
const DEFAULT_BUCKET: &str = "BUCKET";

/// The command for the backups in `store`, which is [`drill::FIRST`] or [`drill::COPY`]. `None` if they are not
/// encrypted, or not in a bucket.
pub fn export_command(
    namespace: &str,
    cluster: &str,
    uid: Option<&str>,
    policy: &BackupPolicy,
    store: &str,
    key_id: &str,
) -> Option<String> {
    let is_secrets_only = false;
    command_for(namespace, cluster, uid, policy, store, key_id, is_secrets_only)
}

/// With `is_secrets_only`, the Cluster and the store's credentials are left out, because they already exist.
pub(crate) fn command_for(
    namespace: &str,
    cluster: &str,
    uid: Option<&str>,
    policy: &BackupPolicy,
    store: &str,
    key_id: &str,
    is_secrets_only: bool,
) -> Option<String> {
    let encryption = policy.encryption.as_ref()?;
    let (url, has_credentials) = if store == drill::COPY { copy(policy) } else { first(policy) }?;
    let mut words = vec!["etcd-backup-sidecar", "export", "--store", &url];
    words.extend(["--namespace", namespace, "--cluster", cluster]);
    words.extend(uid.into_iter().flat_map(|uid| ["--uid", uid]));
    if encryption.escrow.is_empty() {
        words.extend(["--key-file", "key.txt"]);
    } else {
        words.extend(["--escrow-key", "escrow.txt", "--key-id", key_id]);
    }
    if is_secrets_only {
        words.push("--secrets-only");
    } else if has_credentials {
        words.push("--with-store-credentials");
    }
    Some(format!("{} | kubectl apply --server-side -f -", shlex::try_join(words).ok()?))
}

/// A store's URL, and whether `export` can write the Secret with its credentials.
type Bucket = (String, bool);

fn first(policy: &BackupPolicy) -> Option<Bucket> {
    match policy.storage_type() {
        StorageType::PersistentVolume => None,
        StorageType::S3 => Some(s3(&policy.s3.clone().unwrap_or_default())),
        StorageType::Gcs => policy.gcs.as_ref().map(gcs),
        StorageType::Azure => policy.azure.as_ref().map(azure),
    }
}

fn copy(policy: &BackupPolicy) -> Option<Bucket> {
    let copy = policy.copy.as_ref()?;
    let in_s3 = copy.s3.as_ref().map(s3);
    in_s3.or_else(|| copy.gcs.as_ref().map(gcs)).or_else(|| copy.azure.as_ref().map(azure))
}

/// Only the options that reading needs.
fn s3(source: &S3Source) -> Bucket {
    let bucket = source.bucket().map_or(DEFAULT_BUCKET, String::as_str);
    let options = [
        ("endpoint", source.endpoint.as_deref().map(|url| url.trim_end_matches('/').to_owned())),
        ("region", source.region.clone()),
        ("pathStyle", source.force_path_style.map(|is_on| is_on.to_string())),
        ("checksums", source.checksums.map(|is_on| is_on.to_string())),
    ];
    let option =
        |(name, value): (&str, Option<String>)| Some(format!("{name}={}", escaped(&value?)));
    let query: Vec<_> = options.into_iter().filter_map(option).collect();
    let root = with_prefix(format!("s3://{bucket}"), source.prefix.as_deref());
    let url = if query.is_empty() { root } else { format!("{root}?{}", query.join("&")) };
    (url, source.credentials().is_some())
}

fn gcs(source: &GcsSource) -> Bucket {
    (with_prefix(format!("gs://{}", source.bucket), source.prefix.as_deref()), false)
}

fn azure(source: &AzureSource) -> Bucket {
    let root = format!("az://{}/{}", source.account, source.container);
    (with_prefix(root, source.prefix.as_deref()), false)
}

fn with_prefix(root: String, prefix: Option<&str>) -> String {
    match prefix {
        Some(prefix) => format!("{root}/{prefix}"),
        None => root,
    }
}

/// Escapes only what has a meaning in a query, so that an endpoint stays readable.
fn escaped(value: &str) -> String {
    value.replace('%', "%25").replace('&', "%26").replace('+', "%2B").replace('#', "%23")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn command(policy: Value, store: &str) -> Option<String> {
        export_command("shop", "kv", None, &serde_json::from_value(policy).unwrap(), store, "e9be")
    }

    #[test]
    fn the_command_names_the_bucket_and_the_key() {
        let far = json!({"bucket": "far", "prefix": "a/b", "endpoint": "http://weed:8333/", "region": "eu",
                         "credentialsSecret": "keys"});
        let policy = json!({"encryption": {"escrow": ["age1"]}, "copy": {"s3": far}});
        assert_eq!(
            command(policy.clone(), drill::COPY).unwrap(),
            "etcd-backup-sidecar export --store 's3://far/a/b?endpoint=http://weed:8333&region=eu' --namespace shop \
             --cluster kv --escrow-key escrow.txt --key-id e9be --with-store-credentials | kubectl apply \
             --server-side -f -"
        );
        assert_eq!(command(policy, drill::FIRST), None, "a volume is lost with its Kubernetes");

        let mut policy = json!({"storageType": "GCS", "gcs": {"bucket": "near"}});
        assert_eq!(command(policy.clone(), drill::FIRST), None);
        policy["encryption"] = json!({"keySecret": "own"});
        let expected = "--store gs://near --namespace shop --cluster kv --key-file key.txt |";
        assert!(command(policy, drill::FIRST).unwrap().contains(expected));
    }
}
