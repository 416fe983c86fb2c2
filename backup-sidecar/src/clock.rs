//! The wall clock, which tests replace.

use std::fmt;
use std::sync::Arc;

use jiff::Timestamp;

#[expect(clippy::disallowed_methods, reason = "all other functions get the time as an argument")]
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
