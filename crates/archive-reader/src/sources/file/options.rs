//! What the user has passed besides the file.

use std::path::Path;

use encryption::{KeyError, Keys};

/// How to open a snapshot file.
#[derive(Clone, Debug)]
pub struct FileOptions {
    /// For a file in age format. An error is reported only for such a file.
    pub keys: Result<Keys, KeyError>,
    /// Whether a member's database may be read as of its previous transaction if the newest is damaged.
    pub allows_previous: bool,
}

impl FileOptions {
    /// Reads the key file, if there is one.
    pub fn new(key_file: Option<&Path>, allows_previous: bool) -> Self {
        Self { keys: key_file.map_or_else(|| Ok(Keys::default()), Keys::read), allows_previous }
    }
}
