//! The newest release, from which the tests upgrade. `cargo xtask test --all` builds it.

use std::path::PathBuf;

use crate::localkube::{Error, cache};

/// The release's commit, and the tag of its image.
pub const COMMIT: &str = "eb67677e";

/// The last release that cannot change the TLS mode or the volumes of a running cluster. It has an image too.
pub const BEFORE_MODES: &str = "28d06b8e";

/// The folder with the release's programs and `deploy`.
pub fn folder() -> Result<PathBuf, Error> {
    folder_of(COMMIT)
}

/// The same for the release with this commit.
pub fn folder_of(commit: &str) -> Result<PathBuf, Error> {
    Ok(cache::folder()?.join(format!("release-{commit}")))
}
