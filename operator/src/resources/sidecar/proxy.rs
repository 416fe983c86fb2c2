//! The variables with which a sidecar or a restore server uses the operator's `--store-proxy`.
//!
//! They are the usual ones. The clients for etcd and for our own pods ignore them.

use k8s_openapi::api::core::v1::EnvVar;

use crate::resources::sidecar::mode::SidecarMode;
use crate::resources::sidecar::store::{from_secret, value};
use crate::spec::backup::ValidatedBackup;

/// The addresses of local credential endpoints, which a proxy cannot reach.
const LOCAL: &str =
    "localhost,127.0.0.0/8,::1,169.254.0.0/16,fd00:ec2::/32,metadata.google.internal";

/// The key of the URL in the Secret of a proxy with a login.
pub const URL_KEY: &str = "url";

/// Whether the pod for these backups needs the proxy.
pub fn uses_bucket(backup: &ValidatedBackup) -> bool {
    !backup.store.starts_with("file:") || backup.copy.is_some()
}

/// None for a pod that only uses a volume, so that the flag does not restart it.
pub fn env(mode: &SidecarMode, backup: &ValidatedBackup) -> Vec<EnvVar> {
    let Some(proxy) = mode.proxy.as_ref().filter(|_| uses_bucket(backup)) else {
        return Vec::new();
    };
    let ca = (!proxy.ca.is_empty()).then(|| value("ETCD_BACKUP_PROXY_CA", &proxy.ca));
    let url = |name| {
        if proxy.has_login() {
            from_secret(name, &mode.proxy_secret, URL_KEY)
        } else {
            value(name, &proxy.url)
        }
    };
    let direct: Vec<_> = proxy.exceptions.iter().map(String::as_str).chain([LOCAL]).collect();
    let route = [url("HTTPS_PROXY"), url("HTTP_PROXY"), value("NO_PROXY", &direct.join(","))];
    route.into_iter().filter(|_| !proxy.url.is_empty()).chain(ca).collect()
}
