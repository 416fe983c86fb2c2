//! The preStop hook of etcd's container, which delays the end of a member until the cluster keeps its quorum without
//! it. etcd's image has no shell and not the operator's program, so the init container `guard` copies the program to
//! the member's data volume. With an `emptyDir` of its own, a drain would need a further flag to delete the pod.

use api::init_protocol::pre_stop::{GRACE, LIMIT, SHORT_GRACE};
use k8s_openapi::api::core::v1::{ExecAction, Lifecycle, LifecycleHandler, Pod};

use crate::k8s::containers::ETCD_CONTAINER;

/// The folder to which `guard` copies the program.
pub const FOLDER: &str = "/var/etcd/tools";
/// The subcommand for the hook.
const COMMAND: &str = "leave";

/// The command line of the copied program.
pub fn program(args: impl IntoIterator<Item = String>) -> Vec<String> {
    std::iter::once(format!("{FOLDER}/etcd-restore-init")).chain(args).collect()
}

/// The hook. The kubelet sends SIGTERM to etcd only after it has ended.
pub fn lifecycle() -> Lifecycle {
    let args = [COMMAND.to_owned(), format!("--limit={LIMIT}"), "--etcd-process=1".to_owned()];
    let command = program(args);
    let exec = Some(ExecAction { command: Some(command) });
    Lifecycle {
        pre_stop: Some(LifecycleHandler { exec, ..LifecycleHandler::default() }),
        ..Lifecycle::default()
    }
}

/// The grace period of the pod, in seconds.
pub fn grace() -> i64 {
    GRACE.into()
}

/// The grace period of a container that restarts after a failed probe, in seconds.
pub fn short_grace() -> i64 {
    SHORT_GRACE.into()
}

/// Whether the pod has the hook. Pods of earlier releases do not.
pub fn has_hook(pod: &Pod) -> bool {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let mut etcd = containers.filter(|container| container.name == ETCD_CONTAINER);
    etcd.any(|etcd| {
        let hook = etcd.lifecycle.as_ref().and_then(|lifecycle| lifecycle.pre_stop.as_ref());
        let command = hook.and_then(|hook| hook.exec.as_ref()?.command.as_ref());
        command.is_some_and(|command| command.iter().any(|word| word == COMMAND))
    })
}
