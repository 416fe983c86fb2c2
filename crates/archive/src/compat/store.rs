//! A former name, and a way to open a bucket without its URL.

use crate::stores::{
    Timeouts,
    environment::Environment,
    s3::{S3, Settings},
};

/// The former name of [`Timeouts`].
#[deprecated(note = "use `Timeouts`")]
pub type Patience = Timeouts;

impl S3 {
    /// Reads the same variables and files as the tools of AWS. If they are wrong, every later call fails.
    pub async fn open(settings: &Settings, timeouts: Timeouts) -> Self {
        Self::open_in(settings, &Environment::default(), timeouts).await
    }
}
