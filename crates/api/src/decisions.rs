//! Pure functions that several binaries call, so that they all come to the same result.

pub mod export_command;
#[doc(hidden)]
pub(crate) mod progress;
#[doc(hidden)]
pub mod rebuild;
pub(crate) mod recoverability;
pub mod restored_spec;
pub(crate) mod selection;
