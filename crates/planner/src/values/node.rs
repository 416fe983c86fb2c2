//! The state of a Kubernetes node.

use jiff::{SignedDuration, Timestamp};

/// After this time a wait for a member is unusual. Advice to delete, taint or restart something is given only then,
/// since an ordinary recovery waits for seconds, and somebody may follow the advice at once.
pub const UNUSUAL_WAIT: SignedDuration = SignedDuration::from_mins(1);

/// The state of a node that a pod runs on or ran on.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum NodeState {
    /// Ready, or the pod is not bound to a node yet.
    Ready,
    /// Not Ready since then: what ran there may still be running.
    Away(Timestamp),
    /// The node object is gone or bears the out-of-service taint: nothing runs there any more.
    Gone,
    /// Nodes cannot be read (the operator has rights in one namespace only).
    Unknown,
}

impl NodeState {
    /// Whether the node is Ready, as far as the operator can tell.
    pub fn works(&self) -> bool {
        matches!(self, Self::Ready | Self::Unknown)
    }

    /// Whether the node has been away for at least [`UNUSUAL_WAIT`]. A short time means little: a pod that was deleted
    /// by force may still run, so the operator counts even a healthy node as away until the node has reported again.
    pub(crate) fn is_long_away(&self, now: Timestamp) -> bool {
        matches!(self, Self::Away(since) if now.duration_since(*since) >= UNUSUAL_WAIT)
    }

    /// What a person can do about this node, as the end of a message. Empty while the wait is ordinary.
    pub(crate) fn advice(&self, now: Timestamp) -> &'static str {
        if self.is_long_away(now) {
            "; if a node that is not ready is permanently off, delete the Node or taint it \
             node.kubernetes.io/out-of-service"
        } else {
            ""
        }
    }
}
