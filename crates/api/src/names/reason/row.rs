//! What the table says about each reason.

use serde::{Deserialize, Serialize};

/// What a problem means for the user, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Rank {
    /// The rest of the status may be out of date.
    Unknown,
    /// Clients are not served.
    Outage,
    /// Some clients are refused, or reach another etcd.
    Clients,
    /// Data may be lost.
    Data,
    /// The members are not as the spec says.
    Members,
    /// A change is in progress. Only this rank needs no attention.
    Progress,
    /// Anything else.
    Notice,
}

/// What ends a problem. The first three keep the cluster from reaching its spec, and an earlier one is named first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Need {
    /// Only a person can help, so the cluster is stalled.
    User,
    /// Something is missing that may still appear, such as a Secret, a node or room in a quota.
    Arrival,
    /// The operator or Kubernetes is working on it.
    Work,
    /// A person should act, but nothing waits for that.
    Attention,
    /// It ends by itself, and nothing waits for that.
    Time,
}

/// The Warning Event for a new problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// None, or that of a new phase.
    Quiet,
    /// One with the problem's reason.
    Own,
    /// One with this reason.
    As(&'static str),
    /// One with the reason `Stalled`, once the problem needs the user.
    IfStalled,
}

/// A row of the table. Whoever finds a problem may know a better rank or need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the table describes its columns")]
pub struct Row {
    pub section: &'static str,
    pub condition: &'static str,
    pub rank: Rank,
    pub need: Need,
    pub event: Event,
    pub meaning: &'static str,
    pub remedy: &'static str,
}

/// Declares the enum from the table, so that no variant can lack its row.
macro_rules! reasons {
    ($($section:literal {$(
        $($variant:ident $(= $name:literal)?),+ => [$condition:expr, $rank:ident, $need:ident, $event:expr]
        $meaning:literal, $remedy:literal;
    )+})+) => {
        /// Why something is not as it should be.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[expect(missing_docs, reason = "its row has the meaning")]
        pub enum Reason {$($($($variant,)+)+)+}

        impl Reason {
            /// In the order of the table.
            pub const ALL: &[Self] = &[$($($(Self::$variant,)+)+)+];

            /// The name that users see.
            pub const fn name(self) -> &'static str {
                match self {$($($(Self::$variant => [$($name,)? stringify!($variant)][0],)+)+)+}
            }

            /// What the table says about it.
            pub const fn row(self) -> Row {
                match self {$($($(Self::$variant)|+ => Row {
                    section: $section, condition: $condition, rank: Rank::$rank, need: Need::$need, event: $event,
                    meaning: $meaning, remedy: $remedy,
                },)+)+}
            }

            /// The reason that has this name in this condition.
            pub fn find(name: &str, condition: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|it| it.name() == name && it.row().condition == condition)
            }
        }
    };
}
pub(super) use reasons;
