//! Downloads and checks the data that was chosen, and builds a database from it.

pub(crate) mod attachments;
pub mod download;
pub(crate) mod pieces;
mod prefetch;
pub(crate) mod rebuild;
pub(crate) mod users;
