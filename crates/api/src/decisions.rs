//! Pure functions that several binaries call, so that they all come to the same result.

pub mod export_command;
pub(crate) mod progress;
pub mod rebuild;
pub(crate) mod recoverability;
pub mod restored_spec;
pub(crate) mod selection;
