//! The planner's input and its output. `desired`, `observed` and `circumstances` go in, and a `plan` comes out.

pub(crate) mod backups;
pub(crate) mod commands;
pub(crate) mod databases;
pub(crate) mod desired;
pub(crate) mod healing;
pub(crate) mod input;
pub(crate) mod modes;
pub mod names;
pub(crate) mod node;
pub(crate) mod observed;
pub(crate) mod plan;
pub(crate) mod preflight;
pub(crate) mod prospect;
pub(crate) mod question;
pub(crate) mod record;
pub(crate) mod revision;
pub(crate) mod tls_modes;
pub mod version;
