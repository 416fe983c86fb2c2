//! The variables with which a sidecar or a restore server uses the operator's `--store-proxy`.
//!
//! They are the usual ones. The clients for etcd and for our own pods ignore them.

use k8s_openapi::api::core::v1::EnvVar;

use crate::resources::sidecar::store::value;
use crate::spec::backup::ValidatedBackup;
use crate::spec::store_proxy::StoreProxy;

/// The addresses of local credential endpoints, which a proxy cannot reach.
const LOCAL: &str =
    "localhost,127.0.0.0/8,::1,169.254.0.0/16,fd00:ec2::/32,metadata.google.internal";

/// None for a pod that only uses a volume, so that the flag does not restart it.
pub fn env(proxy: Option<&StoreProxy>, backup: &ValidatedBackup) -> Vec<EnvVar> {
    let uses_bucket = !backup.store.starts_with("file:") || backup.copy.is_some();
    let Some(StoreProxy { url, exceptions }) = proxy.filter(|_| uses_bucket) else {
        return Vec::new();
    };
    let direct: Vec<_> = exceptions.iter().map(String::as_str).chain([LOCAL]).collect();
    vec![value("HTTPS_PROXY", url), value("HTTP_PROXY", url), value("NO_PROXY", &direct.join(","))]
}
