//! Builds the store's URL for the sidecar's `--store`. The operator itself never opens a store.
//!
//! The URL has no credentials: the sidecar reads them from files.

use api::resources::spec::{AzureSource, GcsSource, ObjectLockMode, S3Source};
use api::sidecar_protocol::paths;
use url::form_urlencoded::Serializer;

pub fn volume() -> String {
    format!("file://{}", paths::VOLUME)
}

pub fn s3(bucket: &str, source: &S3Source) -> String {
    let mut query = Serializer::new(String::new());
    if let Some(endpoint) = &source.endpoint {
        query.append_pair("endpoint", endpoint.trim_end_matches('/'));
    }
    if let Some(region) = &source.region {
        query.append_pair("region", region);
    }
    if let Some(path_style) = source.force_path_style.or(source.endpoint.as_ref().map(|_| true)) {
        query.append_pair("pathStyle", if path_style { "true" } else { "false" });
    }
    for (name, is_on) in
        [("checksums", source.checksums), ("conditionalWrites", source.conditional_writes)]
    {
        if let Some(is_on) = is_on {
            query.append_pair(name, if is_on { "true" } else { "false" });
        }
    }
    if let Some(sse) = &source.sse {
        query.append_pair("sse", if sse.kms_key_id.is_some() { "aws:kms" } else { "AES256" });
        if let Some(key) = &sse.kms_key_id {
            query.append_pair("kmsKey", key);
        }
    }
    if let Some(lock) = &source.object_lock {
        let mode = match lock.mode {
            ObjectLockMode::Governance => "governance",
            ObjectLockMode::Compliance => "compliance",
        };
        query.append_pair("lock", mode).append_pair("lockDays", &lock.days.to_string());
    }
    let query = query.finish();
    let path = with_prefix(bucket, source.prefix.as_deref());
    if query.is_empty() { format!("s3://{path}") } else { format!("s3://{path}?{query}") }
}

pub fn gcs(source: &GcsSource) -> String {
    format!("gs://{}", with_prefix(&source.bucket, source.prefix.as_deref()))
}

pub fn azure(source: &AzureSource) -> String {
    let container = format!("{}/{}", source.account, source.container);
    format!("az://{}", with_prefix(&container, source.prefix.as_deref()))
}

/// A store's URL for messages: its endpoint is decoded, and its other options are left out.
pub fn readable(url: &str) -> String {
    let (root, options) = url.split_once('?').unwrap_or((url, ""));
    let endpoint = url::form_urlencoded::parse(options.as_bytes()).find(|it| it.0 == "endpoint");
    endpoint.map_or_else(|| root.to_owned(), |(_, endpoint)| format!("{root} at {endpoint}"))
}

fn with_prefix(root: &str, prefix: Option<&str>) -> String {
    match prefix {
        Some(prefix) => format!("{root}/{prefix}"),
        None => root.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn source(value: Value) -> S3Source {
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn a_message_shows_the_bucket_and_its_endpoint() {
        let url = "s3://near/kv?endpoint=http%3A%2F%2Fminio%3A9000&pathStyle=true";
        assert_eq!(readable(url), "s3://near/kv at http://minio:9000");
        assert_eq!(readable("s3://near?region=eu-west-1"), "s3://near");
    }

    #[test]
    fn a_bucket_alone_has_no_options() {
        assert_eq!(s3("backups", &S3Source::default()), "s3://backups");
    }

    #[test]
    fn every_option_is_in_the_url() {
        let all = source(json!({
            "prefix": "etcd/shop",
            "endpoint": "http://weed.storage.svc:8333/",
            "region": "eu-west-1",
            "checksums": false,
            "conditionalWrites": false,
            "sse": {"kmsKeyId": "arn:aws:kms:eu:1:key/a b"},
            "objectLock": {"mode": "Governance", "days": 30},
        }));
        assert_eq!(
            s3("backups", &all),
            "s3://backups/etcd/shop?endpoint=http%3A%2F%2Fweed.storage.svc%3A8333&region=eu-west-1\
             &pathStyle=true&checksums=false&conditionalWrites=false&sse=aws%3Akms&kmsKey=arn%3Aaws%3Akms%3Aeu%3A1%3Akey%2Fa+b\
             &lock=governance&lockDays=30"
        );
    }

    #[test]
    fn path_style_is_the_default_with_an_endpoint() {
        let url = |value| s3("b", &source(value));
        let endpoint = "http://store";
        assert!(url(json!({"endpoint": endpoint})).ends_with("pathStyle=true"));
        let host_style = url(json!({"endpoint": endpoint, "forcePathStyle": false}));
        assert!(host_style.ends_with("pathStyle=false"));
        assert_eq!(url(json!({"sse": {}})), "s3://b?sse=AES256");
    }

    #[test]
    fn the_other_stores_have_their_own_schemes() {
        let gcs_source: GcsSource =
            serde_json::from_value(json!({"bucket": "b-1", "prefix": "etcd"})).unwrap();
        assert_eq!(gcs(&gcs_source), "gs://b-1/etcd");
        let azure_source: AzureSource =
            serde_json::from_value(json!({"account": "acc", "container": "con"})).unwrap();
        assert_eq!(azure(&azure_source), "az://acc/con");
        assert_eq!(volume(), "file:///var/lib/etcd-backups");
    }
}
