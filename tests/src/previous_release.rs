//! The newest release, from which the tests upgrade. `cargo xtask test --all` builds it.

use std::path::PathBuf;

use crate::localkube::{Error, cache};

/// The commit of release 0.1.2, and the tag of its image.
pub const COMMIT: &str = "2170df61";

/// The folder with the release's programs and `deploy`.
pub fn folder() -> Result<PathBuf, Error> {
    Ok(cache::folder()?.join(format!("release-{COMMIT}")))
}
