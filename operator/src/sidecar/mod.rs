//! The backup sidecar of a cluster, as the operator calls it.

pub mod client;
pub mod comparison;
pub mod failing;
pub mod log_size;
pub mod pins;
pub mod state;
pub mod watch;
