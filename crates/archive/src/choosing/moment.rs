//! A revision or a time, as people write it.

use std::fmt;
use std::str::FromStr;

use jiff::Timestamp;

use crate::{
    error::{Error, Result},
    formats::layout::LATEST,
};

/// The target of a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// The data as it was after this revision.
    Revision(u64),
    /// The data as it was at this time.
    Time(Timestamp),
    /// The end of the newest undamaged backup and of the change log that follows it.
    Latest,
}

impl FromStr for Moment {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        if text == LATEST {
            return Ok(Self::Latest);
        }
        let revision = text.parse().map(Self::Revision);
        revision.or_else(|_| text.parse().map(Self::Time)).map_err(|_| {
            Error::BadInput(format!(
                "{text:?} is neither a revision nor a time; use a value such as 812345, 2026-11-24T03:00:00Z or latest"
            ))
        })
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Revision(revision) => write!(f, "revision {revision}"),
            Self::Time(time) => time.fmt(f),
            Self::Latest => write!(f, "the latest revision"),
        }
    }
}
