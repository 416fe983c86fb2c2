//! The names and label selectors that scenarios share.

/// The field manager of what scenarios apply.
pub const MANAGER: &str = "etcd-operator-tests";

/// The name of the operator's Deployment, container and Lease.
pub const NAME: &str = "etcd-operator";

/// Selects the pods of the operator.
pub const OPERATORS: &str = "app.kubernetes.io/name=etcd-operator";

/// Selects the pods of backup sidecars.
pub const SIDECARS: &str = "app=etcd_backup_tool";

/// Selects the pods of members.
pub const MEMBERS: &str = "app=etcd,etcd_node";

/// The variable with the path of the program `cargo xtask`, for scenarios that run it.
pub const XTASK: &str = "ETCD_OPERATOR_XTASK";

/// The namespace of a sandbox's own operator.
pub(super) fn own_operator_namespace(sandbox: &str) -> String {
    format!("{sandbox}-operator")
}
