//! The command line that rebuilds a Cluster from its bucket, as the plugin and the operator print it.

use crate::init_protocol::drill;
use crate::resources::spec::backup::BackupPolicy;
use crate::resources::spec::stores::{AzureSource, GcsSource, S3Source, StorageType};

/// Stands for a key ID that only the user's notes have.
pub const NOTED_KEY_ID: &str = "KEY_ID";
/// Stands for the bucket in the operator's flags.
const DEFAULT_BUCKET: &str = "BUCKET";

/// Where the manifests of unencrypted backups go. Nothing proves who wrote those, so the user reviews them first.
const REVIEWED_FILE: &str = "rebuild.yaml";
/// What follows the line of unencrypted backups.
pub const AFTER_REVIEW: &str = "kubectl apply --server-side -f rebuild.yaml";
/// The tools that apply a Cluster on the server side, by the names of their field managers.
pub const TOOLS: [&str; 4] =
    ["helm", "argocd-controller", "helm-controller", "kustomize-controller"];

/// What the command is for.
#[derive(Clone, Copy, Debug, Default)]
pub struct ExportCommand<'a> {
    /// The Cluster's namespace.
    pub namespace: &'a str,
    /// The Cluster's name.
    pub cluster: &'a str,
    /// Selects one of several Clusters that had the name.
    pub uid: Option<&'a str>,
    /// The ID of the backup key. Encrypted backups need it.
    pub key_id: Option<&'a str>,
    /// Leaves out the Cluster and the store's credentials, because they already exist.
    pub is_secrets_only: bool,
    /// The one of [`TOOLS`] that has applied the Cluster.
    pub managed_by: Option<&'a str>,
}

impl ExportCommand<'_> {
    /// The command line for the backups in `store`, which is [`drill::FIRST`] or [`drill::COPY`]. `None` if they are not
    /// in a bucket, or if the key's ID is missing.
    pub fn line(&self, policy: &BackupPolicy, store: &str) -> Option<String> {
        let (url, has_credentials) =
            if store == drill::COPY { copy(policy) } else { first(policy) }?;
        let mut export = vec!["etcd-backup-sidecar", "export", "--store", &url];
        export.extend(["--namespace", self.namespace, "--cluster", self.cluster]);
        export.extend(self.uid.into_iter().flat_map(|uid| ["--uid", uid]));
        match policy.encryption.as_ref().map(|it| (it.escrow.is_empty(), self.key_id)) {
            None => export.push("--trust-store"),
            Some((_, None)) => return None,
            Some((true, _)) => export.extend(["--key-file", "key.txt"]),
            Some((false, Some(id))) => {
                export.extend(["--escrow-key", "escrow.txt", "--key-id", id]);
            }
        }
        export.extend(self.managed_by.into_iter().flat_map(|tool| ["--managed-by", tool]));
        if self.is_secrets_only {
            export.push("--secrets-only");
        } else if has_credentials {
            export.push("--with-store-credentials");
        }
        let export = shlex::try_join(export).ok()?;
        Some(if policy.encryption.is_some() {
            format!("{export} | kubectl apply --server-side -f -")
        } else {
            format!("{export} --output {REVIEWED_FILE}")
        })
    }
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
        let key_id = Some("e9be");
        let command =
            ExportCommand { namespace: "shop", cluster: "kv", key_id, ..ExportCommand::default() };
        command.line(&serde_json::from_value(policy).unwrap(), store)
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
        let unencrypted = command(policy.clone(), drill::FIRST).unwrap();
        assert!(unencrypted.ends_with("--cluster kv --trust-store --output rebuild.yaml"));
        policy["encryption"] = json!({"keySecret": "own"});
        let expected = "--store gs://near --namespace shop --cluster kv --key-file key.txt |";
        assert!(command(policy, drill::FIRST).unwrap().contains(expected));
    }
}
