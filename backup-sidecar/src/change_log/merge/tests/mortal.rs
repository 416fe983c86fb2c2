//! A store that simulates a killed process: all writes fail after a set number.

use std::sync::atomic::{AtomicUsize, Ordering};

use archive::{Error, Result};

use crate::scheduler::tests::hooked::{Call, Hook, Hooked};

#[derive(Debug)]
pub(in crate::change_log) struct Mortal {
    pub(in crate::change_log) left: AtomicUsize,
}

impl Mortal {
    pub(in crate::change_log) fn store() -> Hooked<Self> {
        Hooked::new(Self { left: AtomicUsize::new(usize::MAX) })
    }
}

impl Hook for Mortal {
    fn before(&self, call: Call<'_>) -> Result<()> {
        if !matches!(call, Call::Put(..) | Call::Delete(_)) {
            return Ok(());
        }
        let less = |left: usize| left.checked_sub(1);
        let is_alive = self.left.try_update(Ordering::SeqCst, Ordering::SeqCst, less).is_ok();
        if is_alive { Ok(()) } else { Err(Error::Unavailable("the process was killed".into())) }
    }
}
