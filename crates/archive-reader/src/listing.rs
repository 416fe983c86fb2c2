//! Finds out what a source holds. It reads lists and manifests, but no backup's data.

pub(crate) mod ancestors;
mod full_inventory;
pub(crate) mod newest_backup;
pub(crate) mod reader;
