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
//! | `resources` | `Cluster` with its `spec` and `status`, `Backup`, `EtcdRestore`, admission rules and CRDs |
//! | `names` | names of Kubernetes objects, labels, annotations, conditions, finalizers and ports |
//!
//! # Where a change goes
//!
//! | A new | Goes into |
//! |---|---|
//! | field of the spec | `ClusterSpec` in `resources/cluster.rs`. A type for it gets a file in `resources/spec/` |
//! | field of the status | `ClusterStatus` in `resources/status.rs`, or `resources/status/records.rs` if only the operator reads it |
//! | admission rule | `resources/rules/`, and an attribute of the field that it checks |
//! | column of `kubectl get clusters.etcd` | `resources/cluster.rs` |
//! | route of the sidecar | a file in `sidecar_protocol/` for its request and answer. `backup-sidecar/src/server/api.rs` serves the route, and the crate `sidecar-client` calls it |
//! | label, annotation or condition | the file of that name in `names/` |
//!
//! After a change in `resources`, run `cargo xtask manifests`.

pub mod decisions;
pub mod init_protocol;
pub mod names;
pub mod resources;
pub mod sidecar_protocol;
