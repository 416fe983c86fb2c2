//! What the judge is given.

#![allow(missing_docs, reason = "a comment would repeat the name")]

use jiff::Timestamp;

use super::facts::Facts;
use crate::resources::spec::backup::BackupPolicy;
use crate::sidecar_protocol::report::Report;

#[derive(Clone, Debug)]
pub struct Case<'a> {
    pub report: &'a Report,
    pub policy: &'a BackupPolicy,
    /// `known` has what only the caller can see, such as a refused pod.
    pub facts: Facts,
    pub writer: Writer,
    /// The last backup, or the last attempt that found etcd unchanged.
    pub last_success: Option<Timestamp>,
    /// When that becomes too old.
    pub deadline: Option<Timestamp>,
    /// The reason of the problem that was reported until now.
    pub before: Option<&'a str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    /// Whatever fails is reported at once.
    Standalone,
    Sidecar(Members),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Members {
    Running,
    /// The operator has stopped them, or they have just returned. The sidecar has missed no change.
    Returning,
    Hibernated {
        has_data: bool,
    },
}

impl Case<'_> {
    pub(super) fn is_returning(&self) -> bool {
        self.writer == Writer::Sidecar(Members::Returning)
    }

    pub(super) fn is_hibernated(&self) -> bool {
        matches!(self.writer, Writer::Sidecar(Members::Hibernated { .. }))
    }
}
