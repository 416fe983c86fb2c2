//! The entries of `ifYouLose` in the JSON output.

use serde::Serialize;

/// What happens after one kind of loss.
#[derive(Debug, Serialize)]
pub(crate) struct Answer {
    pub(super) loss: Loss,
    #[serde(flatten)]
    pub(super) forecast: Forecast,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) enum Loss {
    Member,
    Node,
    Zone,
    AllMembers,
    Kubernetes,
}

impl Loss {
    pub fn name(self) -> &'static str {
        match self {
            Self::Member => "a member",
            Self::Node => "a node",
            Self::Zone => "a zone",
            Self::AllMembers => "all members",
            Self::Kubernetes => "Kubernetes",
        }
    }
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Forecast {
    pub outcome: Outcome,
    /// False only if the cluster is known to serve again without a person.
    pub needs_user: bool,
    pub message: String,
    /// Conditions and remedies.
    pub notes: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) enum Outcome {
    /// A quorum goes on serving.
    Unaffected,
    /// The quorum is lost.
    Downtime,
    /// The operator restores the Cluster.
    Recovery,
    /// A new Cluster can be restored from a bucket.
    Rebuild,
    /// No copy of the data is left.
    NothingBack,
    /// There are backups, but no evidence that they work now.
    Unproven,
    /// The placement cannot be read, or the operator gives no answer.
    Unknown,
}

impl Forecast {
    pub fn new(outcome: Outcome, details: &str) -> Self {
        let prefix = match outcome {
            Outcome::Unaffected | Outcome::Recovery | Outcome::Rebuild => "",
            Outcome::Downtime => "DOWNTIME: ",
            Outcome::NothingBack => "NOTHING BACK: ",
            Outcome::Unproven => "NOT PROVEN: ",
            Outcome::Unknown => "unknown: ",
        };
        let needs_user = outcome != Outcome::Unaffected;
        Self { outcome, needs_user, message: format!("{prefix}{details}"), notes: Vec::new() }
    }
}

/// `a`, `a and b`, or `a, b and c`.
pub(super) fn listed(items: &[&str]) -> String {
    match items {
        [most @ .., last] if !most.is_empty() => format!("{} and {last}", most.join(", ")),
        _ => items.concat(),
    }
}
