//! `cargo xtask test --changed`: the files that differ from `main`, and the packages of the workspace.

use std::path::{Path, PathBuf};
use std::time::Duration;

use ::tests::command::run;
use ::tests::localkube::workspace;
use anyhow::{Context, Result};
use serde::Deserialize;

use super::commands::cargo;
use super::features;
use super::selection::{Package, Repository, Selection};
use super::sources::Sources;

const LIMIT: Duration = Duration::from_mins(2);

/// Selects the tests, and prints the reasons.
pub(super) async fn select() -> Result<Selection> {
    let root = workspace();
    let files = xtask_start::checkout::edited_files(&root).map_err(anyhow::Error::msg)?;
    let selection = repository(&root).await?.select(&files);
    eprintln!("Files that differ from main: {}\n{selection}", files.len());
    Ok(selection)
}

pub(super) async fn repository(root: &Path) -> Result<Repository> {
    let (areas, sources) = (features::read(root)?, Sources::read(root)?);
    Ok(Repository { packages: packages().await?, areas, sources })
}

#[derive(Deserialize)]
struct Metadata {
    workspace_root: PathBuf,
    packages: Vec<Manifest>,
}

#[derive(Deserialize)]
struct Manifest {
    name: String,
    #[serde(rename = "manifest_path")]
    path: PathBuf,
    dependencies: Vec<Dependency>,
}

#[derive(Deserialize)]
struct Dependency {
    name: String,
    kind: Option<String>,
}

async fn packages() -> Result<Vec<Package>> {
    let json = run(&mut cargo(&["metadata", "--format-version=1", "--no-deps"]), LIMIT).await?;
    let metadata: Metadata = serde_json::from_str(&json).context("reading cargo's metadata")?;
    let package = |manifest: Manifest| {
        let folder = manifest.path.strip_prefix(&metadata.workspace_root)?.with_file_name("");
        let names = |is_dev: bool| {
            let all = manifest.dependencies.iter();
            let of_kind = all.filter(|it| (it.kind.as_deref() == Some("dev")) == is_dev);
            of_kind.map(|it| it.name.clone()).collect()
        };
        let (dependencies, dev_dependencies) = (names(false), names(true));
        Ok(Package { name: manifest.name, folder, dependencies, dev_dependencies })
    };
    metadata.packages.into_iter().map(package).collect()
}
