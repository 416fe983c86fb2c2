//! The original `age` and `age-keygen`, with which the tests check our encryption.

use std::path::PathBuf;
use std::time::Duration;

use super::error::Error;
use super::{cache, files};
use crate::command::{command, run};
use crate::progress::Progress;

const VERSION: &str = "v1.3.2";
const PROGRAMS: [&str; 2] = ["age", "age-keygen"];
/// Where `testbed` looks for them in the cache, also in earlier releases.
const LINKS: &str = "tools/age/usr/bin";
const LIMIT: Duration = Duration::from_mins(20);

/// Compiles the programs if they are missing, and returns their folder. The first call needs the network.
pub async fn install(progress: &Progress) -> Result<PathBuf, Error> {
    let compile = async |draft: PathBuf| {
        let mut go = command("go");
        // With the flags of etcd's build, Go reuses its compiled standard library.
        go.args(["install", "-trimpath", "-ldflags=-s -w", "-gcflags=all=-dwarf=false"]);
        go.args(PROGRAMS.map(|name| format!("filippo.io/age/cmd/{name}@{VERSION}")));
        go.env("GOBIN", draft).env("CGO_ENABLED", "0");
        progress.step("build age", Duration::from_secs(10), run(&mut go, LIMIT)).await?;
        Ok(())
    };
    let folder = cache::folder()?.join(format!("programs/age-{VERSION}"));
    let folder = Box::pin(cache::folder_made_once(folder, compile)).await?;
    let links = cache::folder()?.join(LINKS);
    files::make_dir(&links)?;
    for name in PROGRAMS {
        cache::point_to(&links.join(name), &folder.join(name))?;
    }
    Ok(folder)
}
