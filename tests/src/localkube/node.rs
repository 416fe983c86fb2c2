//! The daemons of one node: containerd, kubelet, kube-proxy.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::error::Error;
use super::layout::{Node, Paths};
use super::process::{self, Daemon};
use crate::command::on_path;

/// The node on which scenarios inject node faults.
pub const FAULTY: &str = "n3";
/// The label of all other nodes, for pods that must survive those faults.
pub const QUIET: (&str, &str) = ("tests.etcd.coreos.com/faults", "none");

/// The node label that names a zone.
pub const ZONE: &str = "topology.kubernetes.io/zone";

/// Each node is a zone of its own.
pub fn zone_of(node: &str) -> String {
    format!("zone-{node}")
}

/// The node's daemons, in the order of their start.
pub(super) const DAEMONS: [&str; 3] = ["containerd", "kubelet", "kube-proxy"];

/// The name under which the log and process id of a node's daemon are kept.
pub(super) fn daemon_name(node: Node, daemon: &str) -> String {
    format!("{node}-{daemon}")
}

/// Whether all daemons of the node run.
pub(super) fn runs(paths: &Paths, node: Node) -> bool {
    let mut daemons = DAEMONS.iter().map(|name| daemon_name(node, name));
    daemons.all(|name| process::running(paths, &name).is_some())
}

/// Starts containerd and returns once it answers.
pub(super) async fn start_containerd(paths: &Paths, node: Node) -> Result<(), Error> {
    const LIMIT: Duration = Duration::from_mins(1);
    let socket = paths.containerd_socket(node);
    // The socket of a killed containerd would be mistaken for that of the new one.
    std::fs::remove_file(&socket).ok();
    let program = on_path("containerd").unwrap_or_else(|| PathBuf::from("/usr/bin/containerd"));
    let args = vec!["--config".into(), paths.node(node).join("containerd.toml").into_os_string()];
    let containerd = start(paths, node, "containerd", program, args)?;
    let deadline = Instant::now() + LIMIT;
    while tokio::net::UnixStream::connect(&socket).await.is_err() {
        let name = daemon_name(node, "containerd");
        if !containerd.is_alive() {
            return Err(process::ended(paths, &name));
        }
        if Instant::now() > deadline {
            let what = format!("containerd of node {node} does not answer");
            return Err(Error::Late { what, limit: LIMIT, see: paths.log(&name) });
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Starts kubelet and kube-proxy; `program` returns their paths. The API server must answer.
pub(super) fn start_agents(
    paths: &Paths,
    node: Node,
    program: impl Fn(&str) -> PathBuf,
) -> Result<(), Error> {
    let dir = paths.node(node);
    let mut kubelet_args: Vec<OsString> = vec![
        "--config".into(),
        dir.join("kubelet.yaml").into(),
        "--kubeconfig".into(),
        paths.kubeconfig_of(&node.to_string()).into(),
        "--root-dir".into(),
        dir.join("kubelet").into(),
        format!("--hostname-override={node}").into(),
        format!("--node-ip={}", node.address()).into(),
        format!("--node-labels={ZONE}={}", zone_of(&node.to_string())).into(),
        "--v=1".into(),
    ];
    if node.to_string() != FAULTY {
        kubelet_args.push(format!("--node-labels={}={}", QUIET.0, QUIET.1).into());
    }
    start(paths, node, "kubelet", "sh".into(), restarting(program("kubelet"), kubelet_args))?;
    let proxy_args = vec!["--config".into(), dir.join("kube-proxy.yaml").into()];
    start(paths, node, "kube-proxy", program("kube-proxy"), proxy_args)?;
    Ok(())
}

/// Arguments for `sh` that start `program` again whenever it fails, as systemd does on a real node.
///
/// A kubelet exits if a step of its start fails, and the kubelets of one machine get in each other's way: all of
/// them bind `/var/lib/kubelet/device-plugins/kubelet.sock`, and each watches the control groups of all.
fn restarting(program: PathBuf, args: Vec<OsString>) -> Vec<OsString> {
    let script = r#"until "$0" "$@"; do echo "$0 failed and starts again"; sleep 1; done"#;
    ["-c".into(), script.into(), program.into()].into_iter().chain(args).collect()
}

fn start(
    paths: &Paths,
    node: Node,
    daemon: &str,
    program: PathBuf,
    args: Vec<OsString>,
) -> Result<process::Process, Error> {
    let (name, netns) = (daemon_name(node, daemon), node.netns());
    process::start(paths, Daemon { name: &name, netns: &netns, program, args })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{command, run};

    #[tokio::test]
    async fn a_daemon_that_fails_is_started_again_with_its_arguments() {
        let folder = tempfile::tempdir().unwrap();
        let made = folder.path().join("a name with blanks");
        let fails_once = r#"test -e "$0" || { touch "$0"; exit 1; }; echo serves"#;
        let args = restarting("sh".into(), vec!["-c".into(), fails_once.into(), made.into()]);
        let log = run(command("sh").args(args), Duration::from_mins(1)).await.unwrap();
        assert_eq!(log.trim_end(), "sh failed and starts again\nserves");
    }
}
