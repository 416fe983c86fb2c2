//! Finds or builds the etcd and etcdctl of the small demo.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use crate::error::{Result, ensure};
use crate::machine::Need;
use crate::program::output;

/// The folder in `tests/programs`, and the link in the cache to what the tests have built from it.
const MODULE: &str = "etcd-3.6";

/// Whether the demo works with this version. A restore for a pre-release would need its etcdutl.
pub fn is_supported(version: &str) -> bool {
    let numbers: Vec<Option<u32>> = version.split('.').map(|part| part.parse().ok()).collect();
    matches!(numbers.as_slice(), [Some(3), Some(5), Some(11..)] | [Some(3), Some(6 | 7), Some(_)])
}

pub(crate) fn version(etcd: &Path) -> Option<String> {
    let printed = output(etcd, ["--version"]).ok()?;
    printed.lines().find_map(|line| line.strip_prefix("etcd Version: ")).map(str::to_owned)
}

/// Returns a folder in the cache, and the build that fills it if it is empty. `why` says what PATH lacks.
pub(crate) fn provide(why: &str, workspace: &Path) -> Result<(PathBuf, Option<Build>)> {
    let cache = cache()?;
    let own = cache.join(format!("demo-{MODULE}"));
    for folder in [cache.join(MODULE), own.clone()] {
        if folder.join("etcd").is_file() {
            eprintln!("{why}, so the demo uses the one in {}", folder.display());
            return Ok((folder, None));
        }
    }
    if let Some(obstacle) = Need::Go.obstacle() {
        return Err(format!(
            "{why}, and the demo cannot build its own because {obstacle}. Put etcd and etcdctl 3.6 on PATH \
             (https://etcd.io/docs/v3.6/install/), or install Go"
        ));
    }
    eprintln!("{why}, so the demo builds it with Go while cargo compiles");
    let build = Build::start(&workspace.join("tests/programs").join(MODULE), &own);
    let build =
        build.map_err(|error| format!("cannot build etcd in {}: {error}", own.display()))?;
    Ok((own, Some(build)))
}

fn cache() -> Result<PathBuf> {
    let absolute =
        |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let cache = absolute("XDG_CACHE_HOME").or_else(|| Some(absolute("HOME")?.join(".cache")));
    Ok(cache.ok_or("set HOME or XDG_CACHE_HOME to an absolute path")?.join("etcd-operator"))
}

/// A running `go build`, which is killed if it is dropped.
pub(crate) struct Build {
    go: Child,
    folder: PathBuf,
    _lock: File,
}

impl Build {
    fn start(module: &Path, folder: &Path) -> std::io::Result<Self> {
        std::fs::create_dir_all(folder)?;
        let lock = File::create(folder.join("lock"))?;
        lock.lock()?;
        // An interrupted build leaves its temporary files.
        let scratch = folder.join("scratch");
        std::fs::remove_dir_all(&scratch).ok();
        std::fs::create_dir_all(&scratch)?;
        // At the lowest priority, it takes the time in which cargo cannot use every core.
        let mut go = Command::new("nice");
        go.args(["-n", "19", "go", "build"]).current_dir(module).env("GOTMPDIR", scratch);
        // The settings of `tests/src/localkube/toolset.rs`, so that the tests find each package in Go's cache.
        go.env("CGO_ENABLED", "0").env("GOFLAGS", "-buildvcs=false").env("GOGC", "400");
        go.args(["-trimpath", "-ldflags=-s -w", "-gcflags=all=-dwarf=false", "-o"]).arg(folder);
        go.args(["go.etcd.io/etcd/etcdctl/v3", "go.etcd.io/etcd/server/v3"]);
        Ok(Self { go: go.spawn()?, folder: folder.to_owned(), _lock: lock })
    }

    pub(crate) fn finish(mut self) -> Result<()> {
        eprintln!("waiting for Go to build etcd");
        let is_built = self.go.wait().is_ok_and(|status| status.success());
        ensure!(
            is_built,
            "Go could not build etcd; see its output above, or put etcd and etcdctl on PATH"
        );
        // Go names the binary after its package. The final name marks the folder as complete.
        std::fs::rename(self.folder.join("server"), self.folder.join("etcd"))
            .map_err(|error| format!("cannot rename etcd in {}: {error}", self.folder.display()))
    }
}

impl Drop for Build {
    fn drop(&mut self) {
        // It has usually exited already.
        self.go.kill().and_then(|()| self.go.wait()).ok();
    }
}
