//! What becomes of a member that is not healthy. `members/deadline.rs` decides that.

use jiff::Timestamp;

/// Why a member that is not healthy is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Exception {
    /// The operator is changing its image or its pod, or defragments it. A rollout takes a failed change back itself.
    OwnChange,
    /// It takes part in the cluster, and only the operator cannot see it serve: its etcd wants a login, the leader
    /// still replicates to it, or it answers but its pod or its node is not ready.
    OwnAccess,
    /// The user has changed the labels of its pod.
    UserEdit,
    /// Members disagree without a majority, or its volume holds somebody else's data. Either may be the last copy.
    DisputedData,
    /// Kubernetes refuses a successor or finds no node for it, or successors keep failing.
    NoPlace,
    /// Its successor needs its volume or its share of a quota, and the user has not allowed the volume to be deleted.
    OwnVolume,
    /// The operator did not add it, or did not add another member, which a new pod's `--initial-cluster` cannot name.
    Unmanaged,
}

/// What becomes of a member that is not healthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Prospect {
    /// It is replaced at this time unless it recovers.
    ReplacedAt(Timestamp),
    /// It is removed as soon as the others have a healthy quorum.
    Removed,
    /// It is removed as soon as the pod of its successor has started.
    Succeeded,
    /// It is not replaced.
    Kept(Exception),
}
