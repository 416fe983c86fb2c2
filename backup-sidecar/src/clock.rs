//! The wall clock of this machine.
//!
//! [`now`] always reads the real time. Code whose tests must set the time takes a [`Clock`] or a timestamp instead.
//! [`latch`] lets tasks wait for an event instead of a time.

pub(crate) mod latch;
pub(crate) mod run_id;

use std::fmt;
use std::sync::Arc;

use jiff::Timestamp;

#[expect(
    clippy::disallowed_methods,
    reason = "the sidecar reads the wall clock through this function"
)]
pub(crate) fn now() -> Timestamp {
    Timestamp::now()
}

#[derive(Clone)]
pub(crate) struct Clock(Arc<dyn Fn() -> Timestamp + Send + Sync>);

impl Clock {
    pub(crate) fn new(read: impl Fn() -> Timestamp + Send + Sync + 'static) -> Self {
        Self(Arc::new(read))
    }

    pub(crate) fn system() -> Self {
        Self::new(now)
    }

    pub(crate) fn now(&self) -> Timestamp {
        (self.0)()
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Clock")
    }
}
