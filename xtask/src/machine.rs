//! What this machine allows. The demo and the tests ask before they build or install anything.

mod mounts;
mod probes;

use std::collections::BTreeMap;

use anyhow::{Result, ensure};

/// Something that tests or the demo need, and that we cannot install everywhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Need {
    Go,
    Pip,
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
    pub(crate) const ALL: [Self; 10] = [
        Self::Go,
        Self::Pip,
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
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Go => "etcd and other Go programs",
            Self::Pip => "nextest and other programs from pip",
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
    pub(crate) async fn obstacle(self) -> Option<String> {
        let probed = match self {
            Self::Go => Box::pin(probes::go()).await,
            Self::Pip => Box::pin(probes::pip()).await,
            Self::Node => Box::pin(probes::node()).await,
            Self::Browser => Box::pin(probes::browser()).await,
            Self::Gcc => probes::installed("gcc"),
            Self::UserNamespaces => Box::pin(probes::user_namespaces()).await,
            Self::Iproute => Box::pin(probes::installable("ip")).await,
            Self::OtherUsers => Box::pin(probes::other_users()).await,
            Self::Mounts => Box::pin(probes::mounts()).await,
            Self::Kubernetes => Box::pin(probes::kubernetes()).await,
        };
        probed.err().map(|error| error.to_string())
    }
}

/// The needs that this machine does not meet, each with the reason.
#[derive(Clone, Debug, Default)]
pub(crate) struct Machine {
    pub(crate) obstacles: BTreeMap<Need, String>,
}

impl Machine {
    pub(crate) async fn inspect() -> Self {
        let mut obstacles = BTreeMap::new();
        for need in Need::ALL {
            obstacles.extend(need.obstacle().await.map(|why| (need, why)));
        }
        Self { obstacles }
    }

    pub(crate) fn has(&self, need: Need) -> bool {
        !self.obstacles.contains_key(&need)
    }

    /// A line for each of these needs that is not met.
    pub(crate) fn describe(&self, needs: &[Need]) -> String {
        let unmet = self.obstacles.iter().filter(|(need, _)| needs.contains(need));
        let lines: Vec<String> =
            unmet.map(|(need, why)| format!("  {}: {why}", need.name())).collect();
        lines.join("\n")
    }

    /// Fails unless the machine has everything that `flag` asks for.
    pub(crate) fn require(&self, flag: &str, needs: &[Need]) -> Result<()> {
        ensure!(
            needs.iter().all(|need| self.has(*need)),
            "{flag} needs what this machine lacks:\n{}\nFix that, or omit {flag} to run what the machine allows.",
            self.describe(needs)
        );
        Ok(())
    }
}
