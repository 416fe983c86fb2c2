//! The programs of the local Kubernetes. `toolset` builds them.

pub use super::toolset::*;
#[allow(deprecated, reason = "this is where it is exported")]
pub use crate::compat::newest_kubernetes;
