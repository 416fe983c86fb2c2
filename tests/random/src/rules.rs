//! What must hold, and the result of a run.

use serde::{Deserialize, Serialize};

/// The comments of `cli.rs`, `cli/service.rs` and `kubernetes.rs` state each rule.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Rule {
    Protected,
    Quiet,
    Lasting,
    Serving,
    Recovers,
    Exact,
    LaterData,
    Advertised,
    Available,
    Retained,
    Unchanged,
    Untouched,
    Whole,
    Access,
    SameSelection,
    EqualMembers,
    Clients,
    OwnersFirst,
    Listed,
    Watched,
    Leaders,
    ClusterId,
    Readable,
    Undone,
    Vanished,
    Direct,
    Explained,
    Apart,
    AsSpecified,
    Closed,
    Admitted,
    NeverEmpty,
    ReallyLost,
    Forecast,
    Heals,
    Kept,
    Counted,
    Bounded,
    Spread,
    Reachable,
    Asked,
    Advised,
    Undisturbed,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Violation {
    pub rule: Rule,
    /// The command or the aspect that broke the rule. It has no IDs or times, so a replay gives the same.
    pub subject: String,
    /// The index of the operation.
    pub step: usize,
    pub details: String,
}

impl Violation {
    /// What shrinking preserves.
    pub fn kind(&self) -> String {
        format!("{:?}/{}", self.rule, self.subject)
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Outcome {
    /// The names of the operations that were not skipped.
    pub ran: Vec<String>,
    pub violations: Vec<Violation>,
}
