//! `cargo xtask test --fast`: builds and runs the fast tests of the edited packages, and nothing else.
//!
//! | An edited file | Selects |
//! |---|---|
//! | of a test target in `tests` | that target |
//! | any other file of a binary | its unit tests. The others start the binary, which would be compiled as well |
//! | any other file of a library | all its tests |

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::checkout::{edited_files, workspace};
use crate::compiler::use_huge_pages;
use crate::error::{Context, Result, ensure};

const SLOW_TESTS: &str = include_str!("../slow-tests.txt");
/// The test targets that take minutes or need Kubernetes.
const SLOW_TARGETS: [&str; 3] = ["admission", "model", "scenarios"];

/// Fails if a test fails.
pub fn run() -> Result<()> {
    let root = workspace()?;
    let plan = Plan::new(&root, &edited_files(&root)?)?;
    if let Some(first) = plan.untested.first() {
        let count = plan.untested.len();
        eprintln!("Edited files without fast tests: {count}, such as {}", first.display());
    }
    ensure!(
        !plan.targets.is_empty(),
        "no package with fast tests differs from main, so no test has run; use `cargo test` or --changed"
    );
    let edited = plan.packages.iter().cloned().collect::<Vec<_>>().join(", ");
    eprintln!("== the fast tests of {edited}");
    let status = plan.cargo_test(&root).arg("--quiet").status().context("cannot start cargo")?;
    ensure!(status.success(), "the fast tests of {edited} failed; see the output above");
    let ignored = count(plan.cargo_test(&root).arg("--ignored"))?;
    let passed = count(&mut plan.cargo_test(&root))?.saturating_sub(ignored);
    ensure!(passed > 0, "the edited code compiles, but none of its tests is fast; use --changed");
    eprintln!("{passed} fast tests of {edited} passed. Before a pull request, run --changed.");
    Ok(())
}

/// The number of tests that the command selects. None of them runs.
fn count(cargo_test: &mut Command) -> Result<usize> {
    let list =
        cargo_test.args(["--list", "--format=terse"]).output().context("cannot start cargo")?;
    ensure!(list.status.success(), "cargo could not list the tests");
    Ok(String::from_utf8_lossy(&list.stdout).lines().count())
}

/// The full names of the tests that are left out.
pub fn slow_tests() -> impl Iterator<Item = &'static str> {
    SLOW_TESTS.lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// What a set of edited files selects.
#[derive(Debug, Default)]
pub struct Plan {
    /// The names of the packages whose tests run.
    packages: BTreeSet<String>,
    /// The packages with a binary and no library.
    binaries: BTreeSet<String>,
    /// Cargo's flags for the targets, such as `--lib`.
    pub targets: BTreeSet<String>,
    /// The files that select nothing.
    pub untested: Vec<PathBuf>,
}

impl Plan {
    /// The paths of `files` start at `root`.
    pub fn new(root: &Path, files: &BTreeSet<PathBuf>) -> Result<Self> {
        let members = Package::all(root)?;
        let binaries = members
            .iter()
            .filter(|it| it.has_binary() && !it.has_library())
            .map(|it| it.name.clone());
        let mut plan = Self { binaries: binaries.collect(), ..Self::default() };
        for file in files {
            let path = root.join(file);
            let around = members.iter().filter(|package| path.starts_with(&package.folder));
            let innermost = around.max_by_key(|package| package.folder.components().count());
            let targets = innermost.map_or_default(|package| package.targets_for(&path));
            match innermost.filter(|_| !targets.is_empty()) {
                Some(package) => drop(plan.packages.insert(package.name.clone())),
                None => plan.untested.push(file.clone()),
            }
            plan.targets.extend(targets);
        }
        Ok(plan)
    }

    /// Cargo's flags for the packages. An edited package alone would compile its dependencies again, with fewer
    /// features than they have in the workspace. The binaries together ask for all of those, and `--lib` selects nothing
    /// of them.
    pub fn package_flags(&self) -> impl Iterator<Item = String> {
        self.packages.union(&self.binaries).map(|name| format!("--package={name}"))
    }

    /// Further arguments go to the test binaries.
    fn cargo_test(&self, root: &Path) -> Command {
        let mut cargo = Command::new("cargo");
        cargo.current_dir(root).args(["test", "--no-fail-fast"]);
        cargo.args(self.package_flags()).args(&self.targets);
        cargo.args(["--", "--exact"]).args(slow_tests().flat_map(|name| ["--skip", name]));
        use_huge_pages(&mut cargo);
        cargo
    }
}

/// A member of the workspace.
struct Package {
    name: String,
    folder: PathBuf,
    /// Whether its `src/main.rs` is a test, as that of `layers` is.
    is_one_test: bool,
}

impl Package {
    fn all(root: &Path) -> Result<Vec<Self>> {
        let members = between(&root.join("Cargo.toml"), "\nmembers = [", "]")?;
        let read = |member: &str| {
            let folder = root.join(member);
            let manifest = folder.join("Cargo.toml");
            let name = between(&manifest, "name = \"", "\"")?;
            let is_one_test = between(&manifest, "[[test]]", "\"src/main.rs\"").is_ok();
            Ok(Self { name, folder, is_one_test })
        };
        members.split('"').skip(1).step_by(2).map(read).collect()
    }

    fn has_binary(&self) -> bool {
        !self.is_one_test && self.folder.join("src/main.rs").exists()
    }

    fn has_library(&self) -> bool {
        self.folder.join("src/lib.rs").exists()
    }

    fn targets_for(&self, file: &Path) -> Vec<String> {
        let is_fast = |target: &String| !SLOW_TARGETS.contains(&target.as_str());
        let flag = |target: String| format!("--test={target}");
        let tests = self.test_targets();
        let has_file = |target: &&String| {
            let path = self.folder.join("tests").join(target);
            file.starts_with(&path) || file == path.with_extension("rs")
        };
        if let Some(target) = tests.iter().find(has_file) {
            return Some(target.clone()).filter(is_fast).map(flag).into_iter().collect();
        }
        let mut targets = Vec::new();
        if self.is_one_test {
            targets.push(flag(self.name.clone()));
        }
        if self.has_binary() {
            targets.push(format!("--bin={}", self.name));
        }
        if self.has_library() {
            targets.push("--lib".to_owned());
        }
        if self.has_library() || file.starts_with(self.folder.join("tests")) {
            targets.extend(tests.into_iter().filter(is_fast).map(flag));
        }
        targets
    }

    /// As cargo finds them: `tests/NAME.rs` and `tests/NAME/main.rs`.
    fn test_targets(&self) -> Vec<String> {
        let entries = std::fs::read_dir(self.folder.join("tests")).into_iter().flatten().flatten();
        let is_target = |path: &PathBuf| {
            path.extension().is_some_and(|it| it == "rs") || path.join("main.rs").exists()
        };
        let targets = entries.map(|entry| entry.path()).filter(is_target);
        targets.filter_map(|path| Some(path.file_stem()?.to_str()?.to_owned())).collect()
    }
}

/// The text of a manifest between the first `start` and the next `end`.
fn between(manifest: &Path, start: &str, end: &str) -> Result<String> {
    let shown = manifest.display();
    let text = std::fs::read_to_string(manifest).context(&format!("cannot read {shown}"))?;
    let found = text.split_once(start).and_then(|(_, rest)| rest.split_once(end));
    let (inner, _) = found.ok_or_else(|| format!("{shown} must contain {start:?}"))?;
    Ok(inner.to_owned())
}
