//! Validates a `Cluster`, and fills in its defaults. The result is a [`Spec`].
//!
//! Other layers also read `cluster.spec` directly, for example to see whether `paused` or `backup` is set. They get the
//! value as it is stored, without the checks and defaults of this module.
//!
//! The API server has checked the schema. The problems here are values that this release does not support. A value
//! that would be dangerous to ignore blocks the cluster; others are reported and ignored.

pub mod backup;
pub mod backup_defaults;
pub mod certificate_names;
pub mod confirmation;
pub mod drill;
pub mod effective;
pub mod held_encryption;
pub mod in_place;
pub mod migration;
pub mod modes;
pub mod origin;
pub mod pitfalls;
pub mod pod_template;
pub mod provenance;
pub mod question;
pub mod rebuild;
pub mod restore;
pub mod source;
pub mod store_access;
pub mod store_names;
pub mod store_proxy;
pub mod store_url;
pub mod stored_backup;
pub mod tls;
pub mod validation;

pub use self::effective::Effective;
#[cfg(test)]
pub use self::effective::validate;
pub use self::validation::{Spec, VolumeSettings, auto_compaction, keeps_data, size};
