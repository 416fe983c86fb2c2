//! The present time, and times in messages.

use jiff::Timestamp;

#[expect(clippy::disallowed_methods, reason = "relative times, future times and pins need it")]
pub(crate) fn now() -> Timestamp {
    Timestamp::now()
}

/// A time for people, in whole seconds.
pub(crate) fn seconds(time: Timestamp) -> Timestamp {
    Timestamp::from_second(time.as_second()).unwrap_or(time)
}
