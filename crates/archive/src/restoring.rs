//! Downloads and checks the data that was chosen, and builds a database from it.

pub mod attachments;
pub mod download;
pub mod pieces;
mod prefetch;
pub mod rebuild;
pub mod users;
