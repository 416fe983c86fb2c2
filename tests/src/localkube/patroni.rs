//! Patroni, whose etcd client speaks the JSON API. Tests use it as a real client of that API.

use std::path::PathBuf;
use std::time::Duration;

use tokio::process::Command;

use super::error::Error;
use super::{cache, packages};
use crate::command::{command, run};
use crate::progress::Progress;

const VERSION: &str = "4.1.5";
const LIMIT: Duration = Duration::from_mins(10);

/// The command `patronictl`, without arguments. The first call needs the network.
pub async fn patronictl(progress: &Progress) -> Result<Command, Error> {
    let folder = cache::folder()?.join("tools").join(format!("patroni-{VERSION}"));
    let install = async |draft: PathBuf| {
        packages::install(&["python3", "python3-venv"], progress).await?;
        run(command("/usr/bin/python3").args(["-m", "venv"]).arg(&draft), LIMIT).await?;
        let mut pip = command(draft.join("bin/python"));
        pip.args(["-m", "pip", "install", "--quiet"]);
        run(pip.arg(format!("patroni[etcd3,psycopg2-binary]=={VERSION}")), LIMIT).await?;
        Ok(())
    };
    let folder = Box::pin(cache::folder_made_once(folder, install)).await?;
    // The first line of the script names the folder as it was called during the installation.
    let mut python = command(folder.join("bin/python"));
    python.arg(folder.join("bin/patronictl"));
    Ok(python)
}
