//! Tries what a need involves. Each error is the reason why the machine does not allow it.
//!
//! A right is tried and not looked up, because seccomp, `AppArmor` or a user namespace can take it away.

use std::path::Path;

use super::mounts;
use crate::error::{Context, Result, ensure};
use crate::program::{self, on_path};

pub(super) const CONTAINERS: &str = "/var/lib/etcd-operator-kube/run";
/// The `go` line of the modules in `tests/programs`.
const GO_MINOR: u32 = 27;
/// `engines` in the `package.json` of the history page.
const NODE_MAJOR: u32 = 26;
/// It compiles the random tester's launchers, which are C23.
const GCC_MAJOR: u32 = 16;
/// Runs in a mount namespace of its own, so nothing stays mounted.
pub(super) const MOUNT: &str = "mount -t tmpfs tmpfs /etc";

pub(super) fn go() -> Result<()> {
    let missing = format!("Go 1.{GO_MINOR} is not on PATH");
    let settings = output("go env GOVERSION GOTOOLCHAIN").context(&missing)?;
    ensure!(can_build_our_modules(&settings), "the Go on PATH is older than 1.{GO_MINOR}");
    Ok(())
}

/// With the toolchain `auto`, an older Go downloads the version that a module asks for.
fn can_build_our_modules(settings: &str) -> bool {
    let is_new = number_after("go1.", settings).is_some_and(|minor| minor >= GO_MINOR);
    is_new || settings.trim_end().ends_with("auto")
}

pub(super) fn node() -> Result<()> {
    installed("npm")?;
    installed("node")?;
    let is_new = number_after("v", &output("node --version")?) >= Some(NODE_MAJOR);
    ensure!(is_new, "the Node.js on PATH is older than {NODE_MAJOR}");
    Ok(())
}

pub(super) fn gcc() -> Result<()> {
    installed("gcc")?;
    let is_new = number_after("", &output("gcc -dumpversion")?) >= Some(GCC_MAJOR);
    ensure!(is_new, "the GCC on PATH is older than {GCC_MAJOR}");
    Ok(())
}

pub(super) fn browser() -> Result<()> {
    node()?;
    installable("chromium")
}

pub(super) fn other_users() -> Result<()> {
    ensure!(output("id -u")?.trim() == "0", "this user is not root");
    installed("setpriv")?;
    let line =
        "setpriv --bounding-set=-dac_override --reuid=54321 --regid=54300 --clear-groups true";
    output(line).map(drop).context("root may not switch to another user here")
}

pub(super) fn mounts() -> Result<()> {
    may_mount()?;
    for device in ["/dev/fuse", "/dev/loop-control"] {
        ensure!(Path::new(device).exists(), "{device} is missing");
    }
    installed("mkfs.ext4")
}

pub(super) fn kubernetes() -> Result<()> {
    may_mount()?;
    let status = std::fs::read_to_string("/proc/self/status").context("/proc is not mounted")?;
    ensure!(has_net_admin(&status), "root lacks CAP_NET_ADMIN, as in a default container");
    ensure!(is_debian_12(), "its packages come from Debian 12, and this is another system");
    let table = std::fs::read_to_string("/proc/self/mounts").context("/proc is not mounted")?;
    mounts::allow_containers(&table, Path::new(CONTAINERS))?;
    go()
}

fn may_mount() -> Result<()> {
    other_users()?;
    installed("unshare")?;
    let tried = output(&format!("unshare --mount {MOUNT}"));
    tried.map(drop).context("root may not mount here, as in a container without CAP_SYS_ADMIN")
}

/// Trying this right would need `ip`, which may not be installed yet.
fn has_net_admin(status: &str) -> bool {
    const CAP_NET_ADMIN: u64 = 1 << 12;
    let effective = status.lines().find_map(|line| line.strip_prefix("CapEff:"));
    let bits = effective.and_then(|hex| u64::from_str_radix(hex.trim(), 16).ok());
    bits.is_some_and(|bits| bits & CAP_NET_ADMIN != 0)
}

pub(super) fn installed(program: &str) -> Result<()> {
    ensure!(on_path(program).is_some(), "{program} is not on PATH");
    Ok(())
}

/// For a program whose Debian package we install if it is missing.
pub(super) fn installable(program: &str) -> Result<()> {
    if can_install() { Ok(()) } else { installed(program) }
}

fn can_install() -> bool {
    let has_apt = system_has("ID=debian") && output("apt-get --version").is_ok();
    has_apt && other_users().is_ok()
}

fn is_debian_12() -> bool {
    system_has("ID=debian") && system_has("VERSION_CODENAME=bookworm")
}

fn system_has(line: &str) -> bool {
    let release = std::fs::read_to_string("/etc/os-release").unwrap_or_default();
    release.lines().any(|other| other == line)
}

fn number_after(prefix: &str, text: &str) -> Option<u32> {
    text.strip_prefix(prefix)?.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

pub(super) fn output(line: &str) -> Result<String> {
    let mut words = line.split(' ');
    program::output(words.next().unwrap_or_default(), words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_go_is_enough_only_if_it_downloads_a_newer_one() {
        let module = include_str!("../../../../tests/programs/etcd-3.7/go.mod");
        assert!(module.contains(&format!("\ngo 1.{GO_MINOR}.")));
        assert!(can_build_our_modules("go1.27.5\nlocal\n"));
        assert!(can_build_our_modules("go1.22.2\nauto\n"));
        assert!(!can_build_our_modules("go1.26rc1\nlocal\n"));
        assert!(!can_build_our_modules("go1.19.8\n\n"));
    }

    #[test]
    fn dockers_default_capabilities_lack_net_admin() {
        assert!(!has_net_admin("CapPrm:\t000001ffffffffff\nCapEff:\t00000000a80425fb\n"));
        assert!(has_net_admin("CapEff:\t00000000a80435fb\n"));
    }
}
