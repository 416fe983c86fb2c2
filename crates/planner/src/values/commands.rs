//! Commands for messages. Each works as pasted, in any namespace.

use crate::values::names::ClusterName;

/// Runs etcdctl with these `arguments` against the cluster.
pub fn etcdctl_command(cluster: &ClusterName, arguments: &str) -> String {
    format!("`kubectl etcd ctl {} -n {} -- {arguments}`", cluster.name, cluster.namespace)
}

/// Shows the members, and what needs attention.
pub fn status_command(cluster: &ClusterName) -> String {
    format!("`kubectl etcd status {} -n {}`", cluster.name, cluster.namespace)
}
