//! Finds out what a source holds. It reads lists and manifests, but no backup's data.

mod full_inventory;
pub(crate) mod newest_backup;
pub(crate) mod reader;
