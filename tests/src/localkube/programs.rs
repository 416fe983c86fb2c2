//! The programs of the local Kubernetes. `toolset` builds them.

pub use super::toolset::*;
