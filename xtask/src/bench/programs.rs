//! Builds the measured programs, and installs those with which they are compared.

use std::path::PathBuf;
use std::time::Duration;

use ::tests::command::run;
use ::tests::localkube::{packages, programs, workspace};
use ::tests::progress::Progress;
use anyhow::{Context, Result};

use crate::images::{self, Profile};

const BUILD_LIMIT: Duration = Duration::from_hours(1);
/// The program that plays a fleet.
pub(super) const SIMULATOR: &str = "fleet-simulator";

/// The project's programs, as they are in the image.
pub(super) struct Programs {
    pub(super) sidecar: PathBuf,
    pub(super) restore_init: PathBuf,
    /// The variables that the image sets.
    pub(super) environment: Vec<(String, String)>,
}

impl Programs {
    /// Builds the programs unless `as_built`, and installs the others.
    pub(super) async fn get(as_built: bool, progress: &Progress) -> Result<Self> {
        packages::install(&["gzip", "rclone", "curl"], progress).await?;
        programs::seaweedfs(progress).await?;
        programs::build(programs::Etcd::Default, progress).await?;
        if !as_built {
            progress.step("compile the programs", Duration::from_mins(4), build()).await?;
        }
        let folder = images::programs_folder(Profile::Release)?;
        let built = |name: &str| folder.join(name);
        let sidecar = built("etcd-backup-sidecar");
        let file = workspace().join(images::CONTAINERFILE);
        let text = std::fs::read_to_string(&file).context("reading the Containerfile")?;
        let (restore_init, environment) = (built("etcd-restore-init"), environment(&text));
        Ok(Self { sidecar, restore_init, environment })
    }
}

/// Together with the image's programs, so that shared libraries are compiled once.
pub(super) async fn build() -> Result<()> {
    let mut cargo = images::cargo_build(Profile::Release);
    cargo.args(images::PROGRAMS.iter().flat_map(|name| ["--bin", name]));
    cargo.args(
        [SIMULATOR, ::tests::plugin::NAME]
            .iter()
            .flat_map(|name| ["--package", name, "--bin", name]),
    );
    run(&mut cargo, BUILD_LIMIT).await?;
    Ok(())
}

/// The variables in a Containerfile's lines `ENV NAME=VALUE …`.
pub(super) fn environment(text: &str) -> Vec<(String, String)> {
    let lines = text.lines().filter_map(|line| line.strip_prefix("ENV "));
    let pairs = lines.flat_map(str::split_whitespace).filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_variables_of_the_image_are_found() {
        let text = std::fs::read_to_string(workspace().join(images::CONTAINERFILE)).unwrap();
        let environment = environment(&text);
        assert!(environment.contains(&("MALLOC_TRIM_THRESHOLD_".into(), "131072".into())));
    }
}
