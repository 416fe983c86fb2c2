//! How old the newest backup may become. Pure.

pub use super::timing::age_limit as limit;
pub use crate::compat::backup_age::deadline;
