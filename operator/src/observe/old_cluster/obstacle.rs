//! Why a running etcd cannot be taken over, and whether waiting may help.

use crate::error::Error;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The etcd does not fit the spec.
    Unfit(String),
    /// A call has failed or a Secret is not ready, so the next check may succeed.
    Unavailable(String),
}

impl Obstacle {
    pub fn into_message(self) -> String {
        let (Self::Unfit(message) | Self::Unavailable(message)) = self;
        message
    }
}

impl From<String> for Obstacle {
    fn from(message: String) -> Self {
        Self::Unfit(message)
    }
}

impl From<Error> for Obstacle {
    fn from(error: Error) -> Self {
        Self::Unavailable(error.message())
    }
}
