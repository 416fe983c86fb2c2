//! What commands print, and the signals that stop them.

pub(crate) mod output;
pub(crate) mod progress;
pub(crate) mod signals;
