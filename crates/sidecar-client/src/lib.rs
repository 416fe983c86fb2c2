//! Calls the HTTP API of a backup sidecar (`docs/backup-api.md`) over mutual TLS. Every call has a timeout.
//!
//! The crate knows nothing about stores, so that the operator can use it.

mod calls;
mod connection;
mod error;
mod poll;

pub use connection::{Body, SidecarClient};
pub use error::SidecarError;
pub use poll::StatusPoll;
