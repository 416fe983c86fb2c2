//! Decides which pieces of a change log expire, and deletes them.

pub(crate) mod delete;
pub(crate) mod idle;
pub(crate) mod retention;

pub use delete::delete;
pub use idle::{expire_idle_parts, run_to_continue};
pub use retention::{
    Base, Expired, Hole, LONGEST, Reach, discontinued, expired, first, holes, needed,
};
