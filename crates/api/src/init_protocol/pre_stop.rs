//! How the operator tells the preStop hook of a member whether etcd may stop.
//!
//! The hook has no access to the Kubernetes API, and a network policy may block a port of its own. So the operator
//! sends health checks to the etcd of the member (`grpc.health.v1.Health`), which etcd answers without quorum and
//! without authentication. etcd counts the answers by their codes, and the hook reads these counters in the metrics
//! of etcd.

/// The service in the repeated health checks while the member must stay: etcd as a whole, which is healthy.
pub const STAY: &str = "";

/// The service in the single health check when the member may stop. etcd has no such service.
pub const END: &str = "etcd-operator/end";

/// How often [`END`] is asked for at one moment when the cluster of the member is deleted, or a recovery has stored its
/// data. A member that may end is asked once each second until its hook reads that. With a critical priority class that
/// takes up to two minutes.
pub const AT_ONCE: u32 = 150;

/// The code under which etcd counts answers about [`STAY`].
pub const STAY_CODE: &str = "OK";

/// The code under which etcd counts answers about [`END`].
pub const END_CODE: &str = "NotFound";

/// How long the hook waits at most, in seconds: a new member without a volume copies the whole database.
pub const LIMIT: u16 = 110;

/// The grace period of members' pods, in seconds. It leaves etcd the time to end after the hook. Not longer than
/// needed: if a namespace with pods is deleted, Kubernetes checks it again only after half of this time
/// (`ResourcesRemainingError` in Kubernetes' namespace controller).
pub const GRACE: u16 = 120;

/// The grace period of a container that does not need to wait.
pub const SHORT_GRACE: u16 = 30;

/// The grace period of the operator's own deletions, which need not wait. People and tools choose round numbers.
pub const OPERATOR_GRACE: u16 = 29;
