//! The signals that stop the program.

use std::future::pending;

use tokio::sync::watch;

use crate::problem::RestoreError;

/// Gives each signal once, as a [`RestoreError`].
#[derive(Debug)]
pub(crate) struct StopSignals(watch::Receiver<u8>);

impl StopSignals {
    /// Installs the handlers.
    pub(crate) fn new() -> Result<Self, RestoreError> {
        let doing = "preparing to receive signals";
        let mut signals = telemetry::StopSignals::new().map_err(RestoreError::disk(doing))?;
        let (send, numbers) = watch::channel(0);
        // The task runs until the process ends.
        drop(tokio::spawn(async move {
            loop {
                send.send_replace(signals.next().await);
            }
        }));
        Ok(Self(numbers))
    }

    /// Waits for the next signal.
    pub(crate) async fn next(&mut self) -> RestoreError {
        match self.0.changed().await {
            Ok(()) => RestoreError::Signal(*self.0.borrow_and_update()),
            Err(_) => pending().await,
        }
    }
}
