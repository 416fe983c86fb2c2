//! Builds only what the demo without Kubernetes runs, and starts it.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::checkout::workspace;
use crate::compiler::{compile_once, use_huge_pages};
use crate::demo_etcd::{self, Build};
use crate::error::{Context, Result, ensure};
use crate::machine::Need;
use crate::program::on_path;

const DEMO: &str = "small-demo";
/// What the demo compiles. Each is in a package of the same name.
pub const BINARIES: [&str; 3] = [DEMO, "etcd-backup-sidecar", "etcd-restore-init"];
/// The package that is selected only for the features of its dependencies.
pub const FEATURES: &str = "suite-features";
/// The tests optimize these, which four keys do not need. A crate belongs here only if little depends on it, because
/// the tests compile all of that again.
const UNOPTIMIZED: [&str; 7] =
    ["age", "libdeflate-sys", "schedule", "snapshot", "tonic", "tracing-subscriber", "zlib-rs"];

/// Whether the small demo must replace the one on the local Kubernetes. If so, it says why.
pub fn is_fallback(flags_need_kubernetes: bool) -> Result<bool> {
    let Some(why) = Need::Kubernetes.obstacle() else { return Ok(false) };
    ensure!(
        !flags_need_kubernetes,
        "this machine cannot run the local Kubernetes: {why}. Pass --context, or omit --tls, --no-backups and \
         --s3-image to run the demo without Kubernetes"
    );
    eprintln!("This machine cannot run the local Kubernetes: {why}.");
    eprintln!("The demo runs without Kubernetes instead, as with --no-kubernetes.");
    Ok(true)
}

/// Builds what is missing, and replaces this process with the demo.
pub fn exec(keep: bool) -> Result<!> {
    let workspace = workspace()?;
    let mut binaries = std::env::current_exe().context("/proc is not mounted")?;
    binaries.pop();
    let (folders, etcd_build) = find_etcd(&workspace)?;
    compile(&workspace)?;
    etcd_build.map(Build::finish).transpose()?;

    let path = std::env::join_paths(std::iter::once(&binaries).chain(&folders));
    let path = path.context("the paths of the checkout and the cache must not contain a colon")?;
    let error = Command::new(binaries.join(DEMO)).arg(path).args(keep.then_some("--keep")).exec();
    Err(format!("cannot start {DEMO}: {error}"))
}

/// Returns the folders in which the demo looks for etcd and etcdctl. The empty one stands for the user's PATH.
fn find_etcd(workspace: &Path) -> Result<(Vec<PathBuf>, Option<Build>)> {
    match version_on_path() {
        Ok(version) => eprintln!("using etcd {version} from PATH"),
        Err(why) => {
            let (folder, build) = demo_etcd::provide(&why, workspace)?;
            return Ok((vec![folder, PathBuf::new()], build));
        }
    }
    if on_path("etcdctl").is_some() {
        return Ok((vec![PathBuf::new()], None));
    }
    let (folder, build) = demo_etcd::provide("etcdctl is not on PATH", workspace)?;
    Ok((vec![PathBuf::new(), folder], build))
}

/// The error says why that etcd cannot be used.
fn version_on_path() -> Result<String> {
    let etcd = on_path("etcd").ok_or("etcd is not on PATH")?;
    let version = demo_etcd::version(&etcd).ok_or("the etcd on PATH does not print its version")?;
    ensure!(demo_etcd::is_supported(&version), "etcd {version} on PATH is not supported");
    Ok(version)
}

fn compile(workspace: &Path) -> Result<()> {
    let mut cargo = Command::new("cargo");
    cargo.current_dir(workspace).args(["build", "--locked", "--package", FEATURES]);
    cargo.args(BINARIES.iter().flat_map(|name| ["--package", name, "--bin", name]));
    cargo.args(UNOPTIMIZED.map(|name| format!("--config=profile.dev.package.{name}.opt-level=0")));
    compile_once(&mut cargo);
    use_huge_pages(&mut cargo);
    let status = cargo.status().map_err(|error| format!("cannot start cargo: {error}"))?;
    ensure!(status.success(), "cargo could not compile the demo; see its output above");
    Ok(())
}
