//! What only our own crates share. It may change in any release.

mod timer;

pub use timer::Timer;
