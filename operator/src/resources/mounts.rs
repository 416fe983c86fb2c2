//! Volumes and security settings that the containers of a member's pod share.

use k8s_openapi::api::core::v1::{Capabilities, SecurityContext, VolumeMount};

pub(crate) fn mount(name: &str, path: &str, read_only: bool) -> VolumeMount {
    VolumeMount {
        name: name.into(),
        mount_path: path.into(),
        read_only: read_only.then_some(true),
        ..VolumeMount::default()
    }
}

pub(crate) fn container_security() -> SecurityContext {
    SecurityContext {
        allow_privilege_escalation: Some(false),
        read_only_root_filesystem: Some(true),
        capabilities: Some(Capabilities { drop: Some(vec!["ALL".into()]), add: None }),
        ..SecurityContext::default()
    }
}

pub const DATA_VOLUME: &str = "etcd-data";

pub(crate) const DATA_MOUNT: &str = "/var/etcd";

pub(crate) const DATA_DIR: &str = "/var/etcd/data";
