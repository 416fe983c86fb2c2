//! Installs npm packages into the cache folder, exactly as a lock file pins them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::error::Error;
use super::{cache, files};
use crate::command::{command, run};
use crate::progress::Progress;

const LIMIT: Duration = Duration::from_hours(1);

/// Returns the folder that has the `node_modules` for the lock file in `source`.
pub(super) async fn install(
    name: &str,
    source: &Path,
    expected: Duration,
    progress: &Progress,
) -> Result<PathBuf, Error> {
    let names = ["package.json", "package-lock.json"];
    let texts = names.map(|name| files::read(source.join(name)));
    let texts = texts.into_iter().collect::<Result<Vec<_>, _>>()?;
    let hash: String =
        cache::fingerprint(texts.iter().map(String::as_bytes)).chars().take(12).collect();
    let folder = cache::folder()?.join(format!("tools/{name}-{hash}"));
    if !folder.is_dir() {
        let install = async |draft: PathBuf| {
            for (name, text) in names.iter().zip(&texts) {
                files::write(draft.join(name), text)?;
            }
            let mut npm = command("npm");
            npm.args(["ci", "--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier"]);
            // Otherwise NODE_ENV=production would leave out the tools.
            run(npm.arg("--include=dev").current_dir(draft), LIMIT).await?;
            Ok(())
        };
        let installing = Box::pin(cache::folder_made_once(folder.clone(), install));
        progress.step(&format!("install the npm packages of {name}"), expected, installing).await?;
    }
    Ok(folder)
}

/// Makes `node_modules` in `source` a link to the packages of its lock file.
pub async fn link(name: &str, source: &Path, progress: &Progress) -> Result<(), Error> {
    let folder = install(name, source, Duration::from_secs(15), progress).await?;
    let link = source.join("node_modules");
    if !link.is_symlink() {
        // Somebody has run `npm install` there.
        files::remove_all(&link)?;
    }
    cache::point_to(&link, &folder.join("node_modules"))
}
