//! Rules that stop all members on purpose: a hibernation, and a restore in place, which builds on it.

pub(crate) mod hibernation;
pub(crate) mod in_place;
mod kept_volumes;
pub(crate) mod stalled_restore;
