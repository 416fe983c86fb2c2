//! The suite drops root by entering a user namespace. Some tests then create another one inside it.

use std::path::Path;

use super::probes::{MOUNT, installed, output};
use crate::error::{Context, Result};
use crate::program;

/// In a user namespace a test has no privileges, and still reads a checkout in root's home.
const DROP_ROOT: [&str; 3] = ["unshare", "--map-user=1000", "--map-group=1000"];
/// At 1, a user namespace has no rights unless root has created it. That is the default since Ubuntu 24.04.
const RESTRICTION: &str = "/proc/sys/kernel/apparmor_restrict_unprivileged_userns";

/// The command that runs its arguments without root. Empty if this user is not root, or if the tests must keep root.
///
/// Containers forbid user namespaces. In one, root also loses its access to a checkout of another user.
pub fn drop_root(checkout: &Path) -> &'static [&'static str] {
    let target = checkout.join("target");
    let written = if target.exists() { target.as_path() } else { checkout };
    let written = written.to_string_lossy();
    let is_root = output("id -u").is_ok_and(|id| id.trim() == "0");
    let test = DROP_ROOT.into_iter().chain(["test", "-w", &*written]);
    if is_root && program::output("env", test).is_ok() { &DROP_ROOT } else { &[] }
}

/// Creates a namespace with the rights that a test has, because root may be allowed what the test is not.
pub(super) fn probe() -> Result<()> {
    installed("unshare")?;
    let checkout = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));
    let launcher = drop_root(checkout).join(" ");
    let line = format!("{launcher} unshare --map-root-user --net --mount {MOUNT}");
    let restriction = std::fs::read_to_string(RESTRICTION).unwrap_or_default();
    output(line.trim_start()).map(drop).context(explanation(&restriction))
}

fn explanation(restriction: &str) -> &'static str {
    if restriction.trim() == "1" {
        "AppArmor restricts them, and sudo does not help because the tests drop root; to allow them until the next \
         reboot, run `sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0` on the host (a container also needs \
         --privileged)"
    } else {
        "this machine forbids them, as a default container does; start the container with --privileged"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sysctl_is_named_only_where_it_restricts() {
        assert!(explanation("1\n").contains("kernel.apparmor_restrict_unprivileged_userns=0"));
        for restriction in ["0\n", ""] {
            assert!(!explanation(restriction).contains("sysctl"));
        }
    }
}
