//! Builds a database from a backup and the change log after it.

use std::cell::Cell;
use std::fs::File;
use std::sync::{Arc, Mutex, PoisonError};

use snapshot::{
    Database, ReadAt,
    build::{self, Options, Rebuilt},
};

use super::{OtherUsers, Pieces, users::Noted};
use crate::log::Auth;

/// Writes the database as it was at `revision` into `file`, see [`build::rebuild`]. `size` is the snapshot's size.
pub fn rebuild(
    snapshot: impl ReadAt,
    size: u64,
    pieces: &Pieces,
    revision: u64,
    options: Options,
    file: File,
) -> build::Result<(Rebuilt, Option<OtherUsers>)> {
    let (database, users) =
        (Database::open(snapshot, size)?, Arc::new(Mutex::new(Noted::default())));
    // The first pass checks the pieces to their end.
    let is_checked = Cell::new(false);
    let log = || {
        if is_checked.replace(true) {
            pieces.entries_again(revision)
        } else {
            pieces.entries(revision, Arc::clone(&users))
        }
    };
    let rebuilt = build::rebuild(&database, log, revision, options, file)?;
    let enabled = rebuilt.checked.contents.auth_enabled;
    let users = *users.lock().unwrap_or_else(PoisonError::into_inner);
    let other_users = users.compare(Auth { revision: rebuilt.auth_revision, enabled });
    Ok((rebuilt, other_users))
}
