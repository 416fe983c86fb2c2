//! The methods of [`SavedSecret`] that take the exhaustive spec.

use k8s_openapi::api::core::v1::Secret;

use super::spec::ClusterSpec;
use crate::resources::spec as today;
use crate::sidecar_protocol::attachments::SavedSecret;

impl SavedSecret {
    /// The Secret's name. `None` if a cluster with this spec has no such Secret.
    pub fn name(self, cluster: &str, spec: &ClusterSpec) -> Option<String> {
        self.name_in(cluster, &secret_settings(spec))
    }

    /// The entries of the Secret, each with the name of its attachment.
    pub fn entries(self, spec: &ClusterSpec) -> Vec<(String, String)> {
        self.entries_in(&secret_settings(spec))
    }

    /// The Secret in the form in which a new cluster takes it over, without a namespace. `read` returns an attachment
    /// by its name. `None` if the backup has nothing of this Secret.
    pub fn rebuild(
        self,
        cluster: &str,
        spec: &ClusterSpec,
        read: impl Fn(&str) -> Option<Vec<u8>>,
    ) -> Option<Secret> {
        self.rebuild_for(cluster, &secret_settings(spec), read)
    }
}

/// Today's spec with only the fields that decide which Secrets are saved.
fn secret_settings(spec: &ClusterSpec) -> today::ClusterSpec {
    let tls = spec.tls.as_ref().map(|tls| today::tls::TlsPolicy {
        static_tls: tls.static_tls.clone(),
        auto: tls.auto.clone(),
        ..Default::default()
    });
    today::ClusterSpec {
        tls,
        auth: spec.auth.clone(),
        etcd: spec.etcd.clone(),
        ..Default::default()
    }
}
