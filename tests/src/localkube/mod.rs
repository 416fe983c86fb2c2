//! A real Kubernetes on this machine: API server, controllers, scheduler, kubelets, containers, DNS,
//! service addresses, volumes, with one to three nodes in network namespaces of their own.
//!
//! [`up()`] and [`down`] start and end it; there is one per machine, owned by the checkout that started it. Scenarios
//! run inside its control namespace, find it by [`LocalKube::attach`] and inject [faults]. Nothing in it can reach, or
//! be reached from, anything outside of the machine.

pub mod cache;
mod cgroup;
mod conda;
mod control_plane;
mod error;
pub mod etcd_alerts;
pub mod faults;
mod files;
pub mod images;
mod import;
mod kubectl;
pub mod layout;
mod lock;
mod network;
pub mod node;
mod node_config;
pub mod npm;
pub mod packages;
pub mod patroni;
mod pki;
pub mod process;
pub mod programs;
pub mod provisioner;
mod state;
pub mod status;
pub mod stores;
mod teardown;
mod up;

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

pub use error::Error;
pub use faults::ProcessFault;
pub use kubectl::Kubectl;
pub use layout::Node;
pub use state::State;
pub use up::{down, load, up, up_with};

use layout::{CONTROL_NETNS, Paths};

/// The current checkout: the path that cargo sets at run time, or else the path at compile time. Two checkouts may
/// share a target folder, and then share one compiled program.
pub fn workspace() -> PathBuf {
    let compiled = || PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    let package = std::env::var_os("CARGO_MANIFEST_DIR").map_or_else(compiled, PathBuf::from);
    // Packages are at different depths, such as `tests` and `tests/random`.
    let root = package.ancestors().find(|folder| folder.join("xtask").is_dir());
    root.map_or_else(|| package.clone(), Path::to_owned)
}

/// The local Kubernetes that is up.
#[derive(Clone, Debug)]
pub struct LocalKube {
    paths: Paths,
    state: State,
}

impl LocalKube {
    /// Finds the running local Kubernetes. [`Error::NotUp`] says how to start one.
    pub fn attach() -> Result<Self, Error> {
        let paths = Paths::machine();
        match state::find(&paths) {
            state::Found::Up(state) => {
                layout::use_ipv6(state.is_ipv6);
                Ok(Self { paths, state })
            }
            _ => Err(Error::NotUp),
        }
    }

    /// All nodes, also those that are off.
    pub fn nodes(&self) -> Vec<Node> {
        self.state.all_nodes()
    }

    /// The version of Kubernetes that runs.
    pub fn version(&self) -> Result<programs::Kubernetes, Error> {
        programs::Kubernetes::in_one_of(&self.state.program_dirs)
    }

    /// The checkout that started the local Kubernetes.
    pub fn checkout(&self) -> &Path {
        &self.state.checkout
    }

    /// The administrator's kubeconfig. Its server is reached from the control namespace alone.
    pub fn kubeconfig(&self) -> PathBuf {
        self.paths.kubeconfig()
    }

    /// kubectl as the administrator; works from inside and outside of the control namespace.
    pub fn kubectl(&self) -> Kubectl {
        Kubectl::new(self.state.program("kubectl"), &self.paths)
    }

    /// The log of a daemon: `kube-apiserver`, `n1-kubelet` and so on.
    pub fn log(&self, daemon: &str) -> PathBuf {
        self.paths.log(daemon)
    }

    /// A command in the control namespace, with its DNS, KUBECONFIG set and kubectl, etcdctl and
    /// etcdutl on PATH.
    pub fn inside<A: AsRef<OsStr>>(
        &self,
        program: impl AsRef<OsStr>,
        args: impl IntoIterator<Item = A>,
    ) -> std::process::Command {
        let before = self.state.program_dirs.iter().cloned();
        let path = std::env::var_os("PATH").unwrap_or_default();
        let path = std::env::join_paths(before.chain(std::env::split_paths(&path)));
        let mut command = std::process::Command::new("ip");
        command.args(["netns", "exec", CONTROL_NETNS]).arg(program).args(args);
        command.env("KUBECONFIG", self.kubeconfig());
        // Joining fails only if a folder contains a colon, and such a folder cannot be on PATH.
        command.env("PATH", path.unwrap_or_default());
        command
    }

    fn check(&self, node: Node) -> Result<(), Error> {
        if self.nodes().contains(&node) {
            return Ok(());
        }
        Err(Error::NoSuchNode { node, nodes: self.state.nodes })
    }
}
