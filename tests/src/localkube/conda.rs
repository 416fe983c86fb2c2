//! Kubernetes as conda-forge has built it. Installing it with micromamba takes seconds; compiling it takes minutes.

use std::path::PathBuf;
use std::time::Duration;

use super::error::Error;
use super::programs::Built;
use super::{cache, lock};
use crate::command::{command, on_path, run};
use crate::progress::Progress;

const KUBERNETES: &str = "1.34.3";
const COREDNS: &str = "1.8.4";
const INSTALLER: &str = "micromamba";
const EXPECTED: Duration = Duration::from_secs(15);
const LIMIT: Duration = Duration::from_mins(10);

/// How long [`kubernetes`] takes. `None` if the programs are missing and micromamba is not on PATH.
pub(super) fn expected() -> Result<Option<Duration>, Error> {
    if folder()?.is_dir() {
        return Ok(Some(Duration::ZERO));
    }
    Ok(on_path(INSTALLER).map(|_| EXPECTED))
}

/// Installs the programs if they are missing.
pub(super) async fn kubernetes(progress: &Progress) -> Result<Built, Error> {
    let folder = folder()?;
    if !folder.is_dir() {
        let _alone = lock::acquire(&folder.with_extension("lock"), LIMIT).await?;
        let installing = cache::folder_made_once(folder.clone(), install);
        progress.step(&format!("install kubernetes v{KUBERNETES}"), EXPECTED, installing).await?;
    }
    Ok(Built { version: format!("v{KUBERNETES}"), dir: folder.join("env/bin") })
}

fn folder() -> Result<PathBuf, Error> {
    Ok(cache::folder()?.join(format!("programs/kubernetes-v{KUBERNETES}-coredns-v{COREDNS}")))
}

/// The programs need no other file of their environment, so the folder may be renamed.
async fn install(folder: PathBuf) -> Result<(), Error> {
    let mut create = command(INSTALLER);
    create.args(["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge"]);
    create.arg("--prefix").arg(folder.join("env"));
    create.args(["server", "client"].map(|part| format!("kubernetes-{part}={KUBERNETES}")));
    run(create.arg(format!("coredns={COREDNS}")), LIMIT).await?;
    Ok(())
}
