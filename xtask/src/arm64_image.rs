//! Builds the image for arm64 from the sources, by the `Containerfile`, and runs its programs with qemu.

use std::path::{Path, PathBuf};
use std::time::Duration;

use ::tests::command::{command, run};
use ::tests::localkube::{packages, programs, workspace};
use ::tests::progress::Progress;
use anyhow::{Context, Result, ensure};
use tempfile::TempDir;
use testbed::cluster::{Cluster, TIMEOUTS, connect};
use testbed::member::{Place, Process};
use testbed::programs::Version;
use testbed::until;
use tokio::process::Command;

use crate::images::{CONTAINERFILE, PROGRAMS};
use crate::servers;

const PACKAGES: &[&str] = &["buildah", "ca-certificates", "debootstrap", "qemu-user-static"];
/// The Debian release of the `Containerfile`'s base image.
const RELEASE: &str = "trixie";
const BASE: &str = "localhost/rust:trixie";
const IMAGE: &str = "localhost/etcd-operator:foreign";
/// The kernel's interface for programs of other formats.
const BINFMT: &str = "/proc/sys/fs/binfmt_misc";
/// The name of the format there, and its definition from Debian's package of qemu.
const FORMAT: &str = "qemu-aarch64";
const FORMAT_FILE: &str = "/usr/lib/binfmt.d/qemu-aarch64.conf";
const VERSION: Version = Version::V3_6;
/// Time limit on a busy machine.
const LIMIT: Duration = Duration::from_hours(2);

/// Builds the image and runs its programs.
pub(crate) async fn check() -> Result<()> {
    let progress = &Progress::new();
    packages::install(PACKAGES, progress).await?;
    programs::etcd_versions(progress).await?;
    // The image takes some gigabytes, too many for a /tmp in memory.
    let folder = workspace().join("target");
    std::fs::create_dir_all(&folder).context("making the folder target")?;
    let storage = Storage(tempfile::tempdir_in(folder).context("making a folder for buildah")?);
    progress.step("install a Debian as the base", Duration::from_mins(3), storage.base()).await?;
    progress.step("build the image", Duration::from_mins(15), storage.build()).await?;
    let container = storage.buildah(&["from", "--pull=never", IMAGE]).await?;
    let root = PathBuf::from(storage.buildah(&["mount", container.trim()]).await?.trim());
    progress.step("use its programs", Duration::from_secs(30), Box::pin(use_programs(&root))).await
}

/// The images and containers of one run of buildah.
struct Storage(TempDir);

impl Storage {
    async fn buildah(&self, args: &[&str]) -> Result<String> {
        let mut buildah = command("buildah");
        // As for the images of the tests: root without a user namespace.
        buildah.env("BUILDAH_ISOLATION", "chroot").args(["--storage-driver", "vfs"]);
        buildah.arg("--root").arg(self.0.path().join("storage"));
        buildah.arg("--runroot").arg(self.0.path().join("run")).args(args);
        Ok(run(&mut buildah, LIMIT).await?)
    }

    /// Makes the equivalent of the `Containerfile`'s base image from Debian's packages. rustup downloads the toolchain.
    async fn base(&self) -> Result<()> {
        let root = self.0.path().join("debian");
        let mut debootstrap = command("debootstrap");
        debootstrap
            .args(["--variant=minbase", "--include=rustup,gcc,libc6-dev", RELEASE])
            .arg(&root);
        run(&mut debootstrap, LIMIT).await?;
        // The certificate authorities that this machine trusts besides Debian's, such as that of a proxy for
        // package registries.
        let trusted = "/usr/local/share/ca-certificates";
        let mut copy = command("cp");
        copy.arg("--recursive").arg(trusted).arg(root.join("usr/local/share"));
        run(&mut copy, LIMIT).await?;
        let container = self.buildah(&["from", "scratch"]).await?;
        let root = root.to_str().context("the path of the checkout is not text")?;
        self.buildah(&["add", container.trim(), root, "/"]).await?;
        self.buildah(&["commit", "--rm", container.trim(), BASE]).await.map(drop)
    }

    /// Compiles with the profile of the tests, which takes half the time. The differences between architectures
    /// are the same.
    async fn build(&self) -> Result<()> {
        let (file, context) = (workspace().join(CONTAINERFILE), workspace());
        let (base, file) = (format!("BASE={BASE}"), file.display().to_string());
        let mut args = vec!["build", "--layers=false", "--platform=linux/arm64", "--tag", IMAGE];
        args.extend(["--build-arg", "BUILDPLATFORM=linux/amd64", "--build-arg", "PROFILE=dev"]);
        let context = context.display().to_string();
        args.extend(["--build-arg", &base, "--file", &file, &context]);
        self.buildah(&args).await.map(drop)
    }
}

/// While this exists, the kernel starts programs for arm64 with qemu. `etcd-restore-init` starts itself again,
/// which qemu supports only by way of the kernel.
struct QemuFormat {
    is_ours: bool,
}

impl QemuFormat {
    async fn new() -> Result<Self> {
        let folder = Path::new(BINFMT);
        if !folder.join("register").exists() {
            let mut mount = command("mount");
            run(mount.args(["-t", "binfmt_misc", "binfmt_misc", BINFMT]), LIMIT).await?;
        }
        let is_ours = !folder.join(FORMAT).exists();
        if is_ours {
            let format = std::fs::read_to_string(FORMAT_FILE).context("reading qemu's format")?;
            let registered = std::fs::write(folder.join("register"), format.trim());
            registered.context("having the kernel start programs with qemu")?;
        }
        Ok(Self { is_ours })
    }
}

impl Drop for QemuFormat {
    fn drop(&mut self) {
        if self.is_ours {
            // A format that stays registered does no harm.
            std::fs::write(Path::new(BINFMT).join(FORMAT), "-1").ok();
        }
    }
}

/// Checks the version of each program; then backs up an etcd, restores it, and reads a key from the restored
/// etcd.
async fn use_programs(root: &Path) -> Result<()> {
    let _format = QemuFormat::new().await?;
    let program = |name: &str| command(root.join("usr/local/bin").join(name));
    for name in PROGRAMS {
        let printed = run(program(name).arg("--version"), LIMIT).await?;
        let expected = format!("{name} {}", env!("CARGO_PKG_VERSION"));
        ensure!(printed.trim() == expected, "{name} calls itself {printed:?}, not {expected:?}");
    }
    let folder = tempfile::tempdir().context("making a folder for the backup")?;
    let backups = folder.path().join("backups");
    std::fs::create_dir(&backups).context("making the store")?;
    let store = format!("file://{}", backups.display());
    Box::pin(back_up(program("etcd-backup-sidecar"), &store)).await?;
    let place = Place::new("restored");
    let mut restore = program("etcd-restore-init");
    restore.args(["run", "--from", &store, "--cluster", "small", "--name", &place.name]);
    restore.args(["--initial-advertise-peer-urls", &place.peer_url]);
    restore.arg("--data-dir").arg(folder.path().join(&place.name));
    run(&mut restore, LIMIT).await?;
    let value = Box::pin(servers::started(value_after(&place, folder.path()))).await?;
    ensure!(value == b"pear", "the restored etcd says {value:?}");
    Ok(())
}

async fn back_up(mut sidecar: Command, store: &str) -> Result<()> {
    let etcd = Box::pin(servers::started(Cluster::start(VERSION, 1))).await?;
    let url = etcd.members.first().map_or("", |member| member.place.client_url.as_str());
    connect(url, TIMEOUTS).await.put(b"fruit", b"pear").await?;
    sidecar.args(["once", "--endpoints", url, "--cluster", "small", "--store", store]);
    run(&mut sidecar, LIMIT).await?;
    Ok(())
}

/// Starts etcd with the data in this folder, and reads the value.
async fn value_after(place: &Place, folder: &Path) -> Vec<u8> {
    let _etcd = Process::start(VERSION, place, folder, &[]);
    let client = connect(&place.client_url, TIMEOUTS).await;
    until("the restored etcd serves", async || client.get(b"fruit").await.ok()?).await.value
}
