//! Reads from the table of mounts whether containers can run here. Inside another container they often cannot.

use std::path::Path;

use crate::error::{Result, ensure};

/// A line of `/proc/self/mounts`.
struct Mount<'a> {
    point: &'a str,
    kind: &'a str,
    is_writable: bool,
}

impl<'a> Mount<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let mut fields = line.split(' ').skip(1);
        let (point, kind, options) = (fields.next()?, fields.next()?, fields.next()?);
        Some(Self { point, kind, is_writable: options.starts_with("rw") })
    }
}

/// `folder` is where the containers would keep their files.
pub(super) fn allow_containers(table: &str, folder: &Path) -> Result<()> {
    let mounts = || table.lines().filter_map(Mount::parse);
    ensure!(
        mounts().any(|mount| mount.kind.starts_with("cgroup") && mount.is_writable),
        "no control group is writable, as in a container that is not privileged"
    );
    let above = mounts().filter(|mount| folder.starts_with(mount.point));
    let nearest = above.max_by_key(|mount| mount.point.len());
    ensure!(
        nearest.is_none_or(|mount| mount.kind != "overlay"),
        "containers cannot run on an overlay file system; mount a volume at {}",
        folder.parent().unwrap_or(folder).display()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_needs_writable_control_groups_and_a_volume() {
        let check = |table: &str| allow_containers(table, Path::new("/var/kube/run"));
        let default = "overlay / overlay rw 0 0\ncgroup /sys/fs/cgroup cgroup2 ro,nosuid 0 0\n";
        assert!(check(default).unwrap_err().contains("control group"));
        let privileged = default.replace(" ro,", " rw,");
        assert!(check(&privileged).unwrap_err().ends_with("a volume at /var/kube"));
        check(&format!("{privileged}/dev/sda /var/kube ext4 rw 0 0\n")).unwrap();
    }
}
