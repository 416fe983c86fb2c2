//! Pure functions that several binaries call, so that they all come to the same result.

pub mod export_command;
pub mod progress;
pub mod rebuild;
pub mod recoverability;
#[cfg(feature = "crd")]
pub mod render;
pub mod restored_spec;
pub mod selection;
