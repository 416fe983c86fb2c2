//! What can go wrong with the local Kubernetes, each as a sentence that says what to do.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::layout::Node;
use crate::command::CommandError;

/// An error of the local Kubernetes.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Another program failed.
    #[error(transparent)]
    Command(#[from] CommandError),
    /// A file could not be read or written.
    #[error("cannot {action} {}", path.display())]
    File {
        /// Read, write, …
        action: &'static str,
        /// Which file.
        path: PathBuf,
        /// What the system said.
        #[source]
        source: std::io::Error,
    },
    /// Only root may create namespaces, mounts and control groups.
    #[error("the local Kubernetes needs root; run the command as root")]
    NotRoot,
    /// The caller runs in the control namespace, so the teardown of `up` or `down` would kill it.
    #[error("this runs inside the local Kubernetes; run it outside of `cargo xtask kube exec`")]
    Inside,
    /// No local Kubernetes is up.
    #[error("no local Kubernetes is up; start one with `cargo xtask kube up`")]
    NotUp,
    /// Another checkout has started the local Kubernetes.
    #[error(
        "the checkout {} has the local Kubernetes up and a machine can hold one; take it down with `cargo xtask kube down` in either checkout",
        checkout.display()
    )]
    OtherCheckout {
        /// The checkout that started the local Kubernetes.
        checkout: PathBuf,
    },
    /// The local Kubernetes is up with another number of nodes.
    #[error(
        "the local Kubernetes is up with {up} nodes, not {asked}; take it down first with `cargo xtask kube down`"
    )]
    OtherSize {
        /// The number of nodes that it has.
        up: u8,
        /// The number of nodes that was asked for.
        asked: u8,
    },
    /// The local Kubernetes is up with addresses of the other family.
    #[error(
        "the local Kubernetes is up with {up} addresses; take it down first with `cargo xtask kube down`"
    )]
    OtherFamily {
        /// IPv4 or IPv6.
        up: &'static str,
    },
    /// Another process has held a lock for too long, for `up`, `down` or a build.
    #[error(
        "another `cargo xtask kube up`, `down` or build has been at work for over {limit:?}; wait for it or end it, then try again"
    )]
    Busy {
        /// How long this process waited.
        limit: Duration,
    },
    /// No such node in this local Kubernetes.
    #[error("the local Kubernetes has no node {node}; it has {nodes} of them, from n1 on")]
    NoSuchNode {
        /// The node that was asked for.
        node: Node,
        /// How many there are.
        nodes: u8,
    },
    /// A wait for a condition timed out.
    #[error("{what}: {} after {limit:?}; see {}{}", testbed::DEADLINE, see.display(), end_of(see))]
    Late {
        /// What is not the case, as a sentence without its end.
        what: String,
        /// The time limit of the wait.
        limit: Duration,
        /// The log with the details.
        see: PathBuf,
    },
    /// A daemon ended by itself.
    #[error("{daemon} ended right after its start; its log {} says why{}", log.display(), end_of(log))]
    DaemonEnded {
        /// Its name.
        daemon: String,
        /// Its log.
        log: PathBuf,
    },
    /// Certificates could not be made.
    #[error("the certificates of the local Kubernetes could not be made")]
    Certificates(#[from] rcgen::Error),
    /// A committed or generated file is not as expected.
    #[error("{}: {problem}", path.display())]
    Content {
        /// Which file.
        path: PathBuf,
        /// What is wrong with it, and what to do.
        problem: String,
    },
    /// A container that a fault was meant for does not run.
    #[error("no container `{container}` of the pod with UID {pod_uid} runs on node {node}")]
    NoSuchContainer {
        /// The node on which the container was expected.
        node: Node,
        /// The pod.
        pod_uid: String,
        /// The container's name in the pod.
        container: String,
    },
    /// The teardown left something behind, which is a bug.
    #[error("the local Kubernetes was ended, yet there is still {}", what.join(", "))]
    Left {
        /// The leftovers.
        what: Vec<String>,
    },
    /// The fault needs a node that is off.
    #[error("node {node} runs; stop it first with `cargo xtask kube kill-node {node}`")]
    NodeRuns {
        /// The running node.
        node: Node,
    },
}

impl Error {
    /// A wrapper for `map_err` around a file operation.
    pub(super) fn file(
        action: &'static str,
        path: impl AsRef<Path>,
    ) -> impl FnOnce(std::io::Error) -> Error {
        let path = path.as_ref().to_owned();
        move |source| Error::File { action, path, source }
    }
}

/// The last lines of a log. The error quotes them because CI takes the local Kubernetes down, which deletes the log.
fn end_of(log: &Path) -> String {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    let last = lines.iter().skip(lines.len().saturating_sub(12));
    last.map(|line| format!("\n  {line:.300}")).collect::<Vec<_>>().concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_of_a_daemon_quotes_the_end_of_its_log() {
        let log = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&log, format!("first\n{}address in use\n", "noise\n".repeat(20))).unwrap();
        let error = Error::DaemonEnded { daemon: "it".into(), log: log.path().into() }.to_string();
        assert!(error.ends_with("\n  address in use") && !error.contains("first"), "{error}");
    }
}
