//! What only code written against earlier releases needs. See docs/compatibility.md.

use crate::localkube::error::Error;
use crate::localkube::toolset::{Built, Kubernetes};
use crate::progress::Progress;

/// Compiles the Kubernetes of `tests/programs`.
#[deprecated = "use `Kubernetes::Newest.programs`"]
pub async fn newest_kubernetes(progress: &Progress) -> Result<Built, Error> {
    Kubernetes::Newest.programs(progress).await
}
