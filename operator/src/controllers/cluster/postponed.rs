//! Errors that end a reconcile only after it has done what it still can, and has written the status.

use crate::error::Error;

/// The first error of a reconcile. Later ones may only be its consequences.
#[derive(Default)]
pub struct PostponedError(Option<Error>);

impl PostponedError {
    /// Keeps the error of this result for later, or returns its value.
    pub fn keep<T>(&mut self, result: Result<T, Error>) -> Option<T> {
        match result {
            Ok(value) => Some(value),
            Err(error) => {
                self.0.get_or_insert(error);
                None
            }
        }
    }

    /// The error, or else this value.
    pub fn or<T>(self, value: T) -> Result<T, Error> {
        self.0.map_or(Ok(value), Err)
    }
}
