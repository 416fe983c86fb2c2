//! The default image of etcd, and the record of an image change on a pod.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The value of [`crate::names::annotations::IMAGE_CHANGE`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Change {
    /// The image that the pod ran before.
    pub from: String,
    /// The version of that image.
    pub from_version: String,
    /// When the image was changed.
    pub since: Timestamp,
    /// How often etcd had been restarted before the change; -1 if it had never been started.
    pub restarts: i32,
    /// The change that is rolled back may not have reached the kubelet. Then the kubelet does not restart the
    /// container.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unheard: bool,
    /// The change was rolled back before and is tried once more.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub again: bool,
    /// The change is a rollback to the earlier image.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub back: bool,
}

/// The repository of etcd images without `spec.repository`, the same as in 2017.
pub const DEFAULT_REPOSITORY: &str = "quay.io/coreos/etcd";

/// The version a new cluster gets when `spec.version` is absent: the newest 3.6 that is tested. It is chosen once,
/// at the creation of the cluster, and recorded in `status.currentVersion`, so that a newer operator does not
/// upgrade clusters by itself.
pub use etcd_version::DEFAULT as DEFAULT_VERSION;

/// The oldest supported version. From 3.5.11 the probes `/livez` and `/readyz` exist.
pub use etcd_version::LOWEST as OLDEST_VERSION;

/// The image for an etcd version without `v`; the tags of etcd have the `v`. If the repository has a digest, only
/// the digest decides which image is pulled. The tag then makes another version a different image, which is tried
/// before members get it.
pub fn reference(repository: &str, version: &str) -> String {
    let Some((name, digest)) = repository.split_once('@') else {
        return format!("{repository}:v{version}");
    };
    // A colon before a slash belongs to the port of the registry.
    let name = name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(name, |it| it.0);
    format!("{name}:v{version}@{digest}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tag_is_the_version_with_a_v() {
        assert_eq!(reference(DEFAULT_REPOSITORY, "3.6.16"), "quay.io/coreos/etcd:v3.6.16");
    }

    #[test]
    fn a_digest_stays_and_the_tag_before_it_is_the_version() {
        for (repository, image) in [
            ("r.test:5000/etcd@sha256:ab", "r.test:5000/etcd:v3.6.16@sha256:ab"),
            ("r.test:5000/etcd:v3@sha256:ab", "r.test:5000/etcd:v3.6.16@sha256:ab"),
            ("etcd:latest@sha256:ab", "etcd:v3.6.16@sha256:ab"),
        ] {
            assert_eq!(reference(repository, "3.6.16"), image);
        }
    }
}
