//! Rules for a cluster whose quorum does not answer.
//!
//! `no_quorum` is the entry point. While the quorum may return, `quorum_wait` explains the wait. Once it is lost for good,
//! `recovery` chooses the data, and `restore` creates a new first member from it. `spec.restore` uses `restore` too.

pub(crate) mod last_resort;
pub(crate) mod no_quorum;
mod quorum_wait;
pub(crate) mod recovery;
pub(crate) mod restore;
mod unusable_backups;
