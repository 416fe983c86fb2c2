//! What only our own crates share. It may change in any release.

mod case;
pub(crate) mod checks;
mod judge;
mod limits;
mod progress;
pub mod survey;

pub use crate::proof::rules::in_evidence as gaps_in_evidence;
pub use case::{Case, Members, Writer};
pub use checks::{Check, Checks, Finding};
pub use judge::{Verdict, checks_of, judge};
pub use limits::{ATTEMPTS, LOG_DELAY, recent_loss, refuses_any_write};
pub use progress::{Progress, Setback};
