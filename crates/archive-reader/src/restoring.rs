//! Reads the data of backups and change logs, to write a database or to verify them. It also decides what a restored
//! cluster needs beyond its plan: the same backup for all members, and a high enough revision.

mod common_backup;
pub(crate) mod database;
mod manifest_match;
pub(crate) mod revision_to_exceed;
pub(crate) mod verify_backup;
pub(crate) mod verify_log;
