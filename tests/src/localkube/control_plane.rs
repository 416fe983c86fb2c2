//! The control plane: etcd, API server, controller manager, scheduler and DNS in one namespace.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::error::Error;
use super::files;
use super::kubectl::{Kubectl, Late};
use super::layout::{CONTROL_NETNS, ETCD, Paths, anywhere, control_address, service_range};
use super::process::{self, Daemon};
use super::programs::Programs;

pub(super) const API_SERVER: &str = "kube-apiserver";
const CONTROLLER_MANAGER: &str = "kube-controller-manager";
const SCHEDULER: &str = "kube-scheduler";
const DNS: &str = "coredns";
const VOLUMES: &str = "volume-provisioner";

/// The names of the control plane's daemons, in the order of their start.
pub(super) const DAEMONS: [&str; 6] =
    [ETCD, API_SERVER, CONTROLLER_MANAGER, SCHEDULER, DNS, VOLUMES];

/// A slow machine may be busy with builds of its own.
const READY_LIMIT: Duration = Duration::from_mins(2);

/// Starts etcd and the API server, and waits until the API server is ready.
pub(super) async fn start_api(
    paths: &Paths,
    programs: &Programs,
    kubectl: &Kubectl,
) -> Result<(), Error> {
    daemon(paths, ETCD, programs.etcd_tools.program("etcd"), etcd_args(paths))?;
    let program = programs.kubernetes.program(API_SERVER);
    let api_server =
        daemon(paths, API_SERVER, program, api_server_args(paths, &programs.kubernetes.version))?;
    let late = Late {
        what: "the API server is not ready",
        limit: READY_LIMIT,
        see: paths.log(API_SERVER),
    };
    let ready = kubectl.until(&["get", "--raw=/readyz"], |_| true, late).await;
    if ready.is_err() && !api_server.is_alive() {
        return Err(process::ended(paths, API_SERVER));
    }
    ready
}

/// Starts the daemons that are clients of the API server. DNS answers once it has listed the services.
pub(super) fn start_rest(paths: &Paths, programs: &Programs) -> Result<(), Error> {
    let kubernetes = |name| programs.kubernetes.program(name);
    let controllers = kubernetes(CONTROLLER_MANAGER);
    daemon(paths, CONTROLLER_MANAGER, controllers, controller_manager_args(paths))?;
    daemon(paths, SCHEDULER, kubernetes(SCHEDULER), scheduler_args(paths))?;
    let corefile = paths.run().join("Corefile");
    files::write(&corefile, corefile_text(&paths.kubeconfig_of("dns")))?;
    let args = vec!["-conf".into(), corefile.into_os_string()];
    daemon(paths, DNS, programs.kubernetes.program(DNS), args)?;
    let this = std::env::current_exe().map_err(Error::file("find", Path::new("/proc/self/exe")))?;
    let provision = ["kube", "provision"].map(OsString::from);
    daemon(paths, VOLUMES, this, provision.to_vec())?;
    Ok(())
}

fn daemon(
    paths: &Paths,
    name: &str,
    program: PathBuf,
    args: Vec<OsString>,
) -> Result<process::Process, Error> {
    process::start(paths, Daemon { name, netns: CONTROL_NETNS, program, args })
}

fn etcd_args(paths: &Paths) -> Vec<OsString> {
    let data = paths.run().join("etcd");
    let fixed = [
        // Skipping fsync risks only Kubernetes' own objects. The data under test is not in this etcd.
        "--unsafe-no-fsync",
        "--listen-client-urls=http://127.0.0.1:2379",
        "--advertise-client-urls=http://127.0.0.1:2379",
        "--listen-peer-urls=http://127.0.0.1:2380",
        "--log-level=warn",
    ];
    let mut args: Vec<OsString> = fixed.iter().map(OsString::from).collect();
    args.extend([flag("--data-dir", &data)]);
    args
}

fn api_server_args(paths: &Paths, version: &str) -> Vec<OsString> {
    let mut args: Vec<OsString> = vec![
        "--etcd-servers=http://127.0.0.1:2379".into(),
        format!("--advertise-address={}", control_address()).into(),
        format!("--bind-address={}", anywhere()).into(),
        "--secure-port=6443".into(),
        format!("--service-cluster-ip-range={}", service_range()).into(),
        "--authorization-mode=Node,RBAC".into(),
        "--enable-admission-plugins=NodeRestriction".into(),
        "--allow-privileged=true".into(),
        "--service-account-issuer=https://kubernetes.default.svc".into(),
        // Logs and exec use the node's address, because DNS does not resolve node names.
        "--kubelet-preferred-address-types=InternalIP".into(),
    ];
    if version.starts_with("v1.32.") {
        // A scenario assigns user IDs to pods by a MutatingAdmissionPolicy, as OpenShift assigns them. The feature is
        // on by default from 1.36.
        args.push("--feature-gates=MutatingAdmissionPolicy=true".into());
        args.push("--runtime-config=admissionregistration.k8s.io/v1alpha1=true".into());
    }
    let files = [
        ("--client-ca-file", "ca.crt"),
        ("--tls-cert-file", "apiserver.crt"),
        ("--tls-private-key-file", "apiserver.key"),
        ("--service-account-key-file", "sa.pub"),
        ("--service-account-signing-key-file", "sa.key"),
        ("--kubelet-client-certificate", "kubelet-client.crt"),
        ("--kubelet-client-key", "kubelet-client.key"),
        ("--kubelet-certificate-authority", "ca.crt"),
    ];
    args.extend(files.iter().map(|(name, file)| flag(name, &paths.pki(file))));
    args.push(flag("--cert-dir", &paths.run().join("apiserver-certs")));
    args
}

fn controller_manager_args(paths: &Paths) -> Vec<OsString> {
    let fixed = [
        "--use-service-account-credentials",
        "--leader-elect=false",
        // Pod ranges are fixed, so the controller manager does not allocate them.
        "--allocate-node-cidrs=false",
        "--controllers=*,-node-ipam-controller",
        "--bind-address=127.0.0.1",
    ];
    let mut args: Vec<OsString> = fixed.iter().map(OsString::from).collect();
    args.extend([
        flag("--kubeconfig", &paths.kubeconfig_of("controller-manager")),
        flag("--service-account-private-key-file", &paths.pki("sa.key")),
        flag("--root-ca-file", &paths.pki("ca.crt")),
        flag("--cert-dir", &paths.run().join("controller-manager-certs")),
    ]);
    args
}

fn scheduler_args(paths: &Paths) -> Vec<OsString> {
    vec![
        flag("--kubeconfig", &paths.kubeconfig_of("scheduler")),
        flag("--cert-dir", &paths.run().join("scheduler-certs")),
        "--leader-elect=false".into(),
        "--bind-address=127.0.0.1".into(),
    ]
}

/// Uses kubeadm's TTLs, so that tests see the same DNS caching as users.
fn corefile_text(kubeconfig: &Path) -> String {
    format!(
        ".:53 {{
  bind {}
  errors
  kubernetes cluster.local {{
    kubeconfig {} local
    pods insecure
    ttl 30
  }}
  cache 30
}}
",
        control_address(),
        kubeconfig.display()
    )
}

/// `--name=path`.
fn flag(name: &str, path: &Path) -> OsString {
    let mut flag = OsString::from(name);
    flag.push("=");
    flag.push(path);
    flag
}
