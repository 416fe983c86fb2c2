//! Errors are sentences for the user.

pub(crate) type Result<T> = std::result::Result<T, String>;

/// Returns the formatted message as an error unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        $condition.then_some(()).ok_or_else(|| format!($($message)+))?
    };
}
pub(crate) use ensure;

pub(crate) trait Context<T> {
    /// Replaces the error with what it means for the user.
    fn context(self, meaning: &str) -> Result<T>;
}

impl<T, E> Context<T> for std::result::Result<T, E> {
    fn context(self, meaning: &str) -> Result<T> {
        self.map_err(|_| meaning.to_owned())
    }
}
