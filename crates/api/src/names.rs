//! The names that the binaries must spell alike: of Kubernetes objects, labels, annotations, conditions, finalizers,
//! ports, images and the release.

pub mod annotations;
pub mod condition;
pub mod finalizers;
pub mod image;
pub mod labels;
pub mod objects;
pub mod ports;
pub mod reason;
pub mod release;

/// The one field manager under which the operator applies objects.
pub const FIELD_MANAGER: &str = "etcd-operator";
