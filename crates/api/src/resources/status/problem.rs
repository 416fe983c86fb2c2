//! `status.problems`: the one list from which the conditions, the message, the alerts and the plugin's verdict follow.

use serde::{Deserialize, Serialize};

use super::question::Question;
use crate::names::condition::status::{FALSE, TRUE, UNKNOWN};
use crate::names::condition::{DEGRADED, GOOD_WHEN_TRUE};
use crate::names::reason::{Need, Rank, Reason};

/// Something that is not as it should be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct Problem {
    /// What kind of problem it is.
    #[serde(flatten, with = "ReasonName")]
    pub reason: Reason,
    /// What it means for you, the worst first. Unknown: the status may be out of date. Outage: clients are not served.
    /// Clients: some are refused, or reach another etcd. Data: data may be lost. Members: they are not as the spec says.
    /// Progress: a change that needs no attention. Notice: anything else.
    #[cfg_attr(feature = "crd", schemars(with = "String"))]
    pub rank: Rank,
    /// What ends it. User: the cluster is stalled until you act. Arrival: it waits for something, such as a Secret or a
    /// node. Work: the operator is on it. Attention: you should act, but nothing waits for that. Time: it ends by itself.
    #[cfg_attr(feature = "crd", schemars(with = "String"))]
    pub need: Need,
    /// The state, its cause, and what to do.
    pub message: String,
    /// True if it only follows from another problem in the list.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follows: bool,
    /// What the user has to decide. The status has it in `records.questions`.
    #[serde(skip)]
    pub question: Option<Question>,
    /// Whether it keeps a new cluster from starting.
    #[serde(skip)]
    pub blocks: bool,
}

#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
struct ReasonName {
    /// The kind of problem. docs/reasons.md has its remedy.
    reason: String,
    /// The condition that reports it, if it has one of its own.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    condition: String,
}

impl ReasonName {
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    fn serialize<S: serde::Serializer>(reason: &Reason, to: S) -> Result<S::Ok, S::Error> {
        Serialize::serialize(
            &Self { reason: reason.name().into(), condition: reason.row().condition.into() },
            to,
        )
    }

    fn deserialize<'a, D: serde::Deserializer<'a>>(from: D) -> Result<Reason, D::Error> {
        let Self { reason, condition } = Deserialize::deserialize(from)?;
        Ok(Reason::find(&reason, &condition).unwrap_or(Reason::OfAnotherRelease))
    }
}

impl Problem {
    /// A problem with the rank and the need of its row.
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        let (row, message) = (reason.row(), message.into());
        Self {
            reason,
            rank: row.rank,
            need: row.need,
            message,
            follows: false,
            question: None,
            blocks: false,
        }
    }

    /// With another need.
    #[must_use]
    pub fn needing(self, need: Need) -> Self {
        Self { need, ..self }
    }

    /// Keeps a new cluster from starting if `blocks`. It is no mere warning then.
    #[must_use]
    pub fn blocking(self, blocks: bool) -> Self {
        let need = if blocks && !self.holds_up() { Need::User } else { self.need };
        Self { need, blocks, ..self }
    }

    /// With a question, which always needs attention.
    #[must_use]
    pub fn asking(self, question: Option<Question>) -> Self {
        let rank = if question.is_some() { self.rank.min(Rank::Members) } else { self.rank };
        Self { rank, question, ..self }
    }

    /// The condition that reports it, or an empty text.
    pub fn condition(&self) -> &'static str {
        self.reason.row().condition
    }

    /// The status that it gives that condition.
    pub fn status(&self) -> &'static str {
        use Reason::{NoBackupYet, NoDrillYet, NoHealthyBackup, NotCompared, SidecarUnreachable};
        match self.reason {
            NoBackupYet | NoDrillYet | NoHealthyBackup | NotCompared | SidecarUnreachable => {
                UNKNOWN
            }
            Reason::CertificateEnding => TRUE,
            _ if GOOD_WHEN_TRUE.contains(&self.condition()) => FALSE,
            _ => TRUE,
        }
    }

    /// Whether it fails `--strict`, and is shown to the alerts.
    pub fn needs_attention(&self) -> bool {
        self.rank != Rank::Progress
    }

    /// Whether it keeps the cluster from reaching its spec.
    pub fn holds_up(&self) -> bool {
        self.need <= Need::Work
    }

    /// Whether a person can only wait.
    pub fn ends_by_itself(&self) -> bool {
        matches!(self.need, Need::Work | Need::Time)
    }

    /// Whether etcd itself does not serve, as opposed to its Service or an etcd that is being copied.
    pub fn stops_etcd(&self) -> bool {
        let is_of_members = self.condition() == DEGRADED
            || matches!(self.reason, Reason::Creating | Reason::Restoring);
        self.rank == Rank::Outage && is_of_members
    }

    /// The labels of its metric, by which the alerts select it. It has no metric unless it needs attention.
    pub fn labels(&self) -> Option<[(&'static str, String); 5]> {
        self.needs_attention().then(|| {
            [
                ("reason", self.reason.name().into()),
                ("condition", self.condition().into()),
                ("status", self.status().into()),
                ("rank", format!("{:?}", self.rank)),
                ("follows", self.follows.to_string()),
            ]
        })
    }
}
