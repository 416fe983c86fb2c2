//! Names from earlier releases, kept so that code written against them still compiles.

use std::time::Duration;

/// The former name of [`crate::TIMEOUT`].
#[deprecated(note = "renamed to `TIMEOUT`")]
pub const PATIENCE: Duration = crate::waiting::TIMEOUT;
