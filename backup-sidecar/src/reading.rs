//! What commands that read stored data share: opening it, and choosing a moment and keys.

pub(crate) mod moment;
pub(crate) mod opened;
pub(crate) mod selection;
mod with_copy;
