//! Finds, installs or compiles the programs that the demo runs.

use std::path::PathBuf;
use std::time::Duration;

use ::tests::command::{command, on_path, run};
use ::tests::localkube::programs;
use ::tests::progress::Progress;
use anyhow::{Context, Result, bail, ensure};
use planner::version::Version;

use crate::images::{self, Profile};
use crate::machine::Need;

const OURS: [&str; 2] = ["etcd-backup-sidecar", "etcd-restore-init"];
const LIMIT: Duration = Duration::from_mins(1);

/// The folders that the demo adds to the user's `PATH`.
pub(super) struct SearchPath {
    pub(super) before: Vec<PathBuf>,
    pub(super) after: Vec<PathBuf>,
}

pub(super) async fn prepare() -> Result<SearchPath> {
    let progress = Progress::new();
    let ours = images::programs_folder(Profile::Dev)?;
    let mut path = SearchPath { before: vec![ours], after: Vec::new() };
    match version_on_path().await {
        Ok(version) => {
            progress.say(&format!("using etcd {version} from PATH"));
            if on_path("etcdctl").is_none() {
                path.after.push(install_etcd("etcdctl is not on PATH", &progress).await?);
            }
        }
        Err(why) => path.before.push(install_etcd(&why.to_string(), &progress).await?),
    }
    images::binaries(&OURS, &progress).await?;
    Ok(path)
}

/// The error says why that etcd cannot be used.
async fn version_on_path() -> Result<Version> {
    let etcd = on_path("etcd").context("etcd is not on PATH")?;
    let printed = run(command(etcd).arg("--version"), LIMIT).await;
    supported_version(&printed.unwrap_or_default())
}

fn supported_version(printed: &str) -> Result<Version> {
    let number = printed.lines().find_map(|line| line.strip_prefix("etcd Version: "));
    let version = number.and_then(|number| number.parse::<Version>().ok());
    let version = version.context("the etcd on PATH does not print its version")?;
    // A restore for a pre-release would need its etcdutl.
    let is_usable = version.is_supported() && version.pre_release.is_none();
    ensure!(is_usable, "etcd {version} on PATH is not supported");
    Ok(version)
}

/// Returns the folder with etcd and etcdctl.
async fn install_etcd(why: &str, progress: &Progress) -> Result<PathBuf> {
    if !programs::has_default_etcd()?
        && let Some(obstacle) = Need::Go.obstacle().await
    {
        bail!(
            "{why}, and the demo cannot build its own because {obstacle}. Put etcd and etcdctl 3.6 on PATH \
             (https://etcd.io/docs/v3.6/install/), or install Go"
        );
    }
    progress.say(&format!("{why}, so the demo uses the one that the tests build"));
    Ok(Box::pin(programs::default_etcd(progress)).await?.dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_supported_release_is_taken_from_path() {
        let check =
            |number: &str| supported_version(&format!("etcd Version: {number}\nGo OS: x\n"));
        for number in ["3.5.11", "3.7.3"] {
            assert_eq!(check(number).unwrap().to_string(), number);
        }
        for number in ["3.4.23", "3.5.10", "3.8.0", "3.7.0-rc.1", ""] {
            check(number).unwrap_err();
        }
    }
}
