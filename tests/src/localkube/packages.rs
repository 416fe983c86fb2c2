//! Debian packages: what is missing is installed, what is there is left alone.

use std::path::PathBuf;
use std::time::Duration;

use super::error::Error;
use super::{cache, files};
use crate::command::{command, on_path, run};
use crate::progress::Progress;

/// What the local Kubernetes and its images need.
pub const KUBERNETES: &[&str] = &[
    "buildah",
    "ca-certificates",
    "catatonit",
    "conntrack",
    "containerd",
    "containernetworking-plugins",
    "iproute2",
    "mount",
    "nftables",
    "runc",
    "util-linux",
];

const LIMIT: Duration = Duration::from_mins(10);

/// Installs those of `packages` that are missing; needs root only if some are.
pub async fn install(packages: &[&str], progress: &Progress) -> Result<(), Error> {
    let missing = missing(packages).await?;
    if missing.is_empty() {
        return Ok(());
    }
    if !rustix::process::geteuid().is_root() {
        return Err(Error::NotRoot);
    }
    let name = format!("install the Debian packages {}", missing.join(" "));
    progress.step(&name, Duration::from_secs(40), apt(&missing)).await
}

/// The files of one package, in a folder of the cache. The package is not installed: Debian would start its services.
pub async fn unpacked(package: &str, progress: &Progress) -> Result<PathBuf, Error> {
    let folder = cache::folder()?.join("tools").join(package);
    if !folder.is_dir() {
        let unpack = cache::folder_made_once(folder.clone(), |folder| unpack(package, folder));
        let name = format!("fetch the Debian package {package}");
        progress.step(&name, Duration::from_secs(10), unpack).await?;
    }
    Ok(folder)
}

async fn unpack(package: &str, folder: PathBuf) -> Result<(), Error> {
    let fetched = || async {
        let mut apt = command("apt-get");
        run(apt.current_dir(&folder).args(["--quiet", "download", package]), LIMIT).await
    };
    if fetched().await.is_err() {
        // The package lists have not been downloaded yet.
        run(command("apt-get").arg("update"), LIMIT).await?;
        fetched().await?;
    }
    for file in files::entries(&folder)? {
        run(command("dpkg-deb").arg("--extract").arg(&file).arg(&folder), LIMIT).await?;
        std::fs::remove_file(&file).map_err(Error::file("remove", &file))?;
    }
    Ok(())
}

async fn missing(packages: &[&str]) -> Result<Vec<String>, Error> {
    if on_path("dpkg-query").is_none() {
        return Err(Error::Content {
            path: "/etc/os-release".into(),
            problem: format!(
                "this is no Debian; install what is known there as {}, then build on a Debian 12",
                packages.join(" ")
            ),
        });
    }
    let mut query = command("dpkg-query");
    query.args(["--show", "--showformat", "${Package} ${db:Status-Status}\n", "*"]);
    Ok(not_installed(packages, &run(&mut query, LIMIT).await?))
}

fn not_installed(packages: &[&str], listing: &str) -> Vec<String> {
    let installed: Vec<&str> =
        listing.lines().filter_map(|line| line.strip_suffix(" installed")).collect();
    packages.iter().filter(|p| !installed.contains(p)).map(ToString::to_string).collect()
}

async fn apt(packages: &[String]) -> Result<(), Error> {
    // apt waits for the lock of another package manager instead of failing at once.
    let apt_get = || {
        let mut apt = command("apt-get");
        apt.env("DEBIAN_FRONTEND", "noninteractive").args(["-o", "DPkg::Lock::Timeout=300"]);
        apt
    };
    run(apt_get().arg("update"), LIMIT).await?;
    let mut install = apt_get();
    install.args(["install", "--yes", "--no-install-recommends"]).args(packages);
    run(&mut install, LIMIT).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_package_that_was_removed_counts_as_missing() {
        let listing = "runc installed\ncontainerd config-files\nrunc-extra installed\n";
        assert_eq!(
            not_installed(&["runc", "containerd", "mount"], listing),
            ["containerd", "mount"]
        );
    }
}
