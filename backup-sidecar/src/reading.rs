//! What commands that read stored data share: opening it, and choosing a moment and keys.

pub(crate) mod moment;
pub(crate) mod opened;
pub(crate) mod plain;
pub(crate) mod selection;
pub(crate) mod summary;
pub(crate) mod usage;
