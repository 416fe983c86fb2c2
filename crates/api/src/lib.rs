//! The custom resources, and everything else on which several of our binaries must agree. This crate does no I/O and
//! reads no clock.
//!
//! The types need only serde. The feature `crd` adds the root types with their schemas and validation rules, which
//! need the derive macros of the Kubernetes client.
//!
//! # Layers
//!
//! Each folder is a layer, and imports only those below it in this table.
//!
//! | Layer | Holds |
//! |---|---|
//! | `decisions` | shared pure functions: which backup a restore means, whether a recovery or a rebuild would work |
//! | `init_protocol` | what restore-init and the operator tell each other about restores, drills and stopping a member |
//! | `sidecar_protocol` | the backup sidecar's configuration, and the requests and answers of its HTTP routes |
//! | `resources` | today's `Cluster` with its `spec` and `status`, `Backup`, `EtcdRestore`, admission rules and CRDs |
//! | `names` | names of Kubernetes objects, labels, annotations, conditions, finalizers and ports |
//!
//! The layers are private, so code can move between them without changing a public path. `public.rs` defines the
//! released paths, and `internal.rs` those that only our own crates use. `compat` holds what has been superseded, such
//! as the earlier copies of the spec and the status. They never gain a field, and no layer imports them.
//!
//! # Where a change goes
//!
//! | A new | Goes into |
//! |---|---|
//! | field of the spec | `ClusterSpec` in `resources/spec.rs`. A type for it gets a file in `resources/spec/` |
//! | field of the status | `ClusterStatus` in `resources/status.rs`, or `resources/status/records.rs` if only the operator reads it |
//! | admission rule | `resources/rules/`, and an attribute of the field that it checks |
//! | column of `kubectl get clusters.etcd` | `resources/cluster_definition.rs` |
//! | route of the sidecar | a file in `sidecar_protocol/` for its request and answer. `backup-sidecar/src/server/api.rs` serves the route, and the crate `sidecar-client` calls it |
//! | label, annotation or condition | the file of that name in `names/` |
//!
//! Export a new type in `public.rs` or `internal.rs`. A released struct can gain a field only if it is
//! `#[non_exhaustive]`. After a change in `resources`, run `cargo xtask manifests`.

mod decisions;
mod init_protocol;
pub mod internal;
mod names;
mod public;
mod resources;
mod sidecar_protocol;

pub use names::FIELD_MANAGER;
pub use public::*;
