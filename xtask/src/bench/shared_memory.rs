//! Some benchmarks keep etcd or a store in `/dev/shm`. If it fills up, that server dies with an error that hides the cause.

use anyhow::{Context, Result, ensure};

const FOLDER: &str = "/dev/shm";
const MIB: u64 = 1 << 20;
/// Enough for the smallest sizes. etcd alone preallocates 128 MB for its WAL.
const NEEDED_MIB: u64 = 512;

/// Fails unless there is room for a server.
pub(super) fn require() -> Result<()> {
    let space = rustix::fs::statvfs(FOLDER).with_context(|| format!("inspecting {FOLDER}"))?;
    check(space.f_bavail.saturating_mul(space.f_frsize) / MIB)
}

fn check(free_mib: u64) -> Result<()> {
    ensure!(
        free_mib >= NEEDED_MIB,
        "{FOLDER} has {free_mib} MiB free, and this benchmark needs at least {NEEDED_MIB} MiB; start the container \
         with --shm-size=4g, or run `mount -o remount,size=4g {FOLDER}`"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dockers_default_size_is_refused_with_the_remedy() {
        let error = check(64).unwrap_err().to_string();
        assert!(error.contains("has 64 MiB free") && error.contains("--shm-size=4g"), "{error}");
        check(NEEDED_MIB).unwrap();
    }
}
