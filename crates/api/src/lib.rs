//! The types of our custom resources, and all names that several programs use.
//!
//! The types need only serde. The feature `crd` adds the root types with their schemas and validation rules, which
//! need the derive macros of the Kubernetes client; only the operator and xtask use it.
//!
//! Labels, ports, condition types and object names are defined here once for all programs. So are the decisions on
//! which they must agree: which backup a restore means ([`selection`]), whether a recovery would work ([`proof`] and
//! the judge in `internal`), and whether etcd has gone back. These are pure functions: the crate does no I/O and reads
//! no clock.

mod compat;

pub mod annotations;
pub mod cluster;
pub mod condition;
pub mod corruption;
pub mod current;
pub mod drill;
pub mod duration;
pub mod evidence;
pub mod export_command;
pub mod finalizers;
pub mod image;
#[doc(hidden)]
pub mod internal;
pub mod labels;
pub mod later;
pub mod leaving;
pub mod objects;
pub mod ports;
pub mod proof;
pub mod quantity;
pub mod restore;
pub mod restored;
pub mod saved;
pub mod selection;
pub mod sidecar;
pub mod standalone;
pub mod users;
pub mod v1beta1;

#[cfg(feature = "crd")]
pub mod crd;

/// The one field manager under which the operator applies objects.
pub const FIELD_MANAGER: &str = "etcd-operator";
