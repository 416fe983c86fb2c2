//! Errors that end a reconcile only after it has done what it still can, and has written the status.

use crate::error::Error;

/// The first error of a reconcile. Later ones may only be its consequences.
#[derive(Default)]
pub struct PostponedError(Option<Error>);

impl PostponedError {
    pub fn keep<T>(&mut self, result: Result<T, Error>) -> Option<T> {
        match result {
            Ok(value) => Some(value),
            Err(error) => {
                self.0.get_or_insert(error);
                None
            }
        }
    }

    pub fn or<T>(self, value: T) -> Result<T, Error> {
        self.0.map_or(Ok(value), Err)
    }
}
