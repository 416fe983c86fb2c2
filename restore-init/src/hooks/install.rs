//! Copies this program into a folder that containers of other images share.
//!
//! The etcd image has no shell and none of our files. The first init container uses our image. It copies this
//! static program and the CA bundle into the shared folder, and the other containers run the program there with
//! `SSL_CERT_FILE=<folder>/ca-certificates.crt`. A file appears only when it is complete.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use anyhow::Context;

/// The name of the program in the folder.
const PROGRAM: &str = "etcd-restore-init";
/// The CA bundle in our image and in most systems.
const BUNDLE: &str = "/etc/ssl/certs/ca-certificates.crt";
/// The name of the CA bundle in the folder.
const CERTIFICATES: &str = "ca-certificates.crt";

#[derive(Debug, clap::Args)]
pub(crate) struct InstallArgs {
    /// The shared folder; it gets `etcd-restore-init` and `ca-certificates.crt`
    #[arg(long, value_name = "DIR")]
    pub to: PathBuf,

    /// The CA certificates for servers of object stores
    #[arg(long, value_name = "FILE", default_value = BUNDLE)]
    pub certificates: PathBuf,

    /// Also copy this etcd binary, as `etcd`, for `drill --fallback-etcd`
    #[arg(long, value_name = "FILE", env = "ETCD_INSTALL_ETCD")]
    pub etcd: Option<PathBuf>,
}

/// Copies the program and the CA bundle. No fsync is needed: after a power failure the kubelet runs the init containers
/// again.
pub(crate) fn run(args: &InstallArgs) -> anyhow::Result<()> {
    copy(&args.to, &args.certificates)?;
    args.etcd.as_deref().map_or(Ok(()), |etcd| copy_file(etcd, &args.to.join("etcd"), 0o755))
}

/// Like [`run`], with the CA bundle of our image.
pub(crate) fn into(folder: &Path) -> anyhow::Result<()> {
    copy(folder, Path::new(BUNDLE))
}

fn is_same(from: &Path, to: &Path) -> std::io::Result<bool> {
    Ok(fs::metadata(from)?.len() == fs::metadata(to)?.len() && fs::read(from)? == fs::read(to)?)
}

fn copy(folder: &Path, certificates: &Path) -> anyhow::Result<()> {
    let own = std::env::current_exe().context("locating this binary")?;
    fs::create_dir_all(folder).with_context(|| format!("making {}", folder.display()))?;
    copy_file(&own, &folder.join(PROGRAM), 0o755)?;
    copy_file(certificates, &folder.join(CERTIFICATES), 0o644)?;
    eprintln!("installed {PROGRAM} and {CERTIFICATES} in {}", folder.display());
    Ok(())
}

/// Does not copy a file that is already there with the same content: the volume may be full by now.
fn copy_file(from: &Path, to: &Path, mode: u32) -> anyhow::Result<()> {
    if is_same(from, to).unwrap_or_default() {
        return Ok(());
    }
    let unfinished = to.with_extension("unfinished");
    let copy = || -> std::io::Result<()> {
        fs::copy(from, &unfinished)?;
        fs::set_permissions(&unfinished, Permissions::from_mode(mode))?;
        fs::rename(&unfinished, to)
    };
    copy().with_context(|| format!("copying {} to {}", from.display(), to.display()))
}
