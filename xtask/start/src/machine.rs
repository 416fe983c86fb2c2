//! What this machine allows. The demo and the tests ask before they build or install anything.

mod mounts;
mod namespaces;
mod probes;

use std::collections::BTreeMap;

use crate::error::{Result, ensure};

pub use namespaces::drop_root;

/// Where the containers of the local Kubernetes keep their files.
pub const CONTAINERS: &str = probes::CONTAINERS;

/// Something that tests or the demo need, and that we cannot install everywhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "`name` describes each")]
pub enum Need {
    Go,
    Node,
    Browser,
    Gcc,
    UserNamespaces,
    Iproute,
    OtherUsers,
    Mounts,
    Kubernetes,
}

impl Need {
    /// Every need.
    pub const ALL: [Self; 9] = [
        Self::Go,
        Self::Node,
        Self::Browser,
        Self::Gcc,
        Self::UserNamespaces,
        Self::Iproute,
        Self::OtherUsers,
        Self::Mounts,
        Self::Kubernetes,
    ];

    /// Completes "tests that need …".
    pub fn name(self) -> &'static str {
        match self {
            Self::Go => "etcd and other Go programs",
            Self::Node => "Node.js",
            Self::Browser => "a browser",
            Self::Gcc => "GCC",
            Self::UserNamespaces => "user namespaces",
            Self::Iproute => "iproute2",
            Self::OtherUsers => "other users",
            Self::Mounts => "mounts",
            Self::Kubernetes => "the local Kubernetes",
        }
    }

    /// Why this machine does not meet the need. `None` if it does. Asking changes nothing.
    pub fn obstacle(self) -> Option<String> {
        let probed = match self {
            Self::Go => probes::go(),
            Self::Node => probes::node(),
            Self::Browser => probes::browser(),
            Self::Gcc => probes::gcc(),
            Self::UserNamespaces => namespaces::probe(),
            Self::Iproute => probes::installable("ip"),
            Self::OtherUsers => probes::other_users(),
            Self::Mounts => probes::mounts(),
            Self::Kubernetes => probes::kubernetes(),
        };
        probed.err()
    }
}

/// The needs that this machine does not meet, each with the reason.
#[derive(Clone, Debug, Default)]
pub struct Machine {
    /// The reason for each unmet need.
    pub obstacles: BTreeMap<Need, String>,
}

impl Machine {
    /// Tries every need.
    pub fn inspect() -> Self {
        let mut obstacles = BTreeMap::new();
        for need in Need::ALL {
            obstacles.extend(need.obstacle().map(|why| (need, why)));
        }
        Self { obstacles }
    }

    /// Whether the need is met.
    pub fn has(&self, need: Need) -> bool {
        !self.obstacles.contains_key(&need)
    }

    /// A line for each of these needs that is not met.
    pub fn describe(&self, needs: &[Need]) -> String {
        let unmet = self.obstacles.iter().filter(|(need, _)| needs.contains(need));
        let lines: Vec<String> =
            unmet.map(|(need, why)| format!("  {}: {why}", need.name())).collect();
        lines.join("\n")
    }

    /// Fails unless the machine has everything that `flag` asks for.
    pub fn require(&self, flag: &str, needs: &[Need]) -> Result<()> {
        ensure!(
            needs.iter().all(|need| self.has(*need)),
            "{flag} needs what this machine lacks:\n{}\nFix that, or omit {flag} to run what the machine allows.",
            self.describe(needs)
        );
        Ok(())
    }
}
