//! What only our own crates share. It may change in any release.

mod progress;

pub use progress::{Progress, Setback};
