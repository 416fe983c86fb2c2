//! Decodes the objects that Kubernetes stores in etcd, and finds their keys by kubectl's names.
//!
//! ```text
//! stored value ─> decode ─> Object ─> JSON, YAML, or a manifest for `kubectl apply`
//!              └> display             text for people, whatever the value is
//! secret/db ────> Names ──> Keys      the keys of those objects
//! ```
//!
//! Whatever cannot be decoded is named: a whole value by an [`Error`], a part of one by an [`UnknownField`]. The crate
//! does no I/O, and links no Kubernetes client.

mod applying;
mod error;
mod keys;
mod manifest;
mod metadata;
mod names;
mod object;
mod order;
mod place;
mod protobuf;
mod resources;
mod schema;
mod served;
mod wire;

pub use error::Error;
pub use keys::Keys;
pub use metadata::{Identity, Metadata};
pub use names::{NameError, Names, Namespaces};
pub use object::{Object, decode, display, is_being_deleted, is_object};
pub use order::{Order, Turn};
pub use place::Place;
pub use protobuf::UnknownField;
