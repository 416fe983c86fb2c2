//! Builds nextest's command lines.
//!
//! Outside Kubernetes, a test is marked as ignored if it needs another program. So plain `cargo test` runs the others.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ::tests::command::{command, run};
use ::tests::localkube::{programs, tools, workspace};
use ::tests::progress::Progress;
use anyhow::{Context, Result};
use tokio::process::Command;

use super::commands::cargo;
use super::kubernetes;

/// The profiles in `.config/nextest.toml`.
const DEFAULT: &str = "default";
const SCENARIOS: &str = "scenarios";
/// Listing tests may first have to compile them.
const LIST_LIMIT: Duration = Duration::from_hours(1);

/// Always the whole workspace, so that its features stay the same and nothing is compiled twice. `--tests` would leave
/// out the tests on Kubernetes.
pub(super) const TARGETS: [&str; 6] = ["--workspace", "--locked", "--lib", "--bins", "--test", "*"];

/// The tests on Kubernetes.
pub(super) const SCENARIO_TARGETS: [&str; 4] =
    ["--workspace", "--locked", "--test=admission", "--test=scenarios"];

/// Compiles these tests.
pub(super) fn compile(targets: &[&str]) -> Command {
    let mut compile = cargo(&["test", "--no-run", "--quiet"]);
    compile.args(targets);
    compile
}

/// One run of nextest.
pub(super) struct Nextest {
    program: PathBuf,
    root: PathBuf,
    profile: &'static str,
    pub(super) filter: String,
    /// The arguments that choose what cargo compiles.
    targets: &'static [&'static str],
    /// A list of the compiled targets. With it, nextest leaves cargo's lock of the build folder to others.
    binaries: Option<PathBuf>,
    args: Vec<OsString>,
    env: Vec<(String, OsString)>,
}

impl Nextest {
    /// The tests that are not ignored.
    pub(super) async fn of_workspace(filter: &str) -> Result<Self> {
        Ok(Self { targets: &TARGETS, ..Self::new(&workspace(), filter).await? })
    }

    /// The tests that are ignored because they need other programs.
    pub(super) async fn ignored(filter: &str) -> Result<Self> {
        Ok(Self::of_workspace(filter).await?.args(["--run-ignored", "only"]))
    }

    /// Scenarios, inside the local Kubernetes. It has no network, but the tests are compiled already.
    pub(super) async fn on_kubernetes(filter: &str) -> Result<Self> {
        let tests = Self::new(&workspace(), filter).await?;
        let mut tests = Self { profile: SCENARIOS, targets: &SCENARIO_TARGETS, ..tests };
        tests.binaries = Some(tests.list_binaries().await?);
        tests.env("CARGO_NET_OFFLINE", "true").with_etcd().await
    }

    async fn list_binaries(&self) -> Result<PathBuf> {
        let mut list = self.list();
        list.args(["--list-type=binaries-only", "--message-format=json"]);
        let json = run(&mut list, LIST_LIMIT).await?;
        let file = self.root.join(format!("target/{}-binaries.json", self.profile));
        std::fs::write(&file, json).with_context(|| format!("writing {}", file.display()))?;
        Ok(file)
    }

    fn list(&self) -> Command {
        let mut list = command(&self.program);
        list.current_dir(&self.root).args(["nextest", "list"]).args(self.targets);
        list
    }

    /// Tests of the workspace in `root`.
    pub(super) async fn new(root: &Path, filter: &str) -> Result<Self> {
        Ok(Self {
            program: tools::nextest(&Progress::Silent).await?,
            root: root.to_owned(),
            profile: DEFAULT,
            filter: filter.to_owned(),
            targets: &[],
            binaries: None,
            args: Vec::new(),
            env: Vec::new(),
        })
    }

    /// Sets the variables that name the folders of etcd's programs.
    pub(super) async fn with_etcd(mut self) -> Result<Self> {
        for built in programs::etcd_versions(&Progress::Silent).await? {
            let mut numbers = built.version.trim_start_matches('v').split('.');
            let (major, minor) = (numbers.next().unwrap_or(""), numbers.next().unwrap_or(""));
            self = self.env(&format!("ETCD_BIN_DIR_{major}_{minor}"), built.dir);
        }
        Ok(self)
    }

    pub(super) fn args(mut self, args: impl IntoIterator<Item = impl Into<OsString>>) -> Self {
        self.args.extend(args.into_iter().map(Into::into));
        self
    }

    pub(super) fn env(mut self, name: &str, value: impl Into<OsString>) -> Self {
        self.env.push((name.to_owned(), value.into()));
        self
    }

    /// How many tests there are. None of them runs.
    pub(super) async fn count(&self) -> Result<usize> {
        let mut list = self.list();
        list.args(&self.args).args(["--message-format=oneline", "--filterset", &self.filter]);
        Ok(run(&mut list, LIST_LIMIT).await?.lines().count())
    }

    /// The file in which nextest reports its last run.
    pub(super) fn junit(&self) -> PathBuf {
        self.root.join("target/nextest").join(self.profile).join("junit.xml")
    }

    /// The command for the tests of `filter`, which is [`Self::filter`] or a part of it.
    pub(super) fn command(&self, filter: &str) -> Result<Command> {
        self.command_with(self.binaries.as_deref(), filter)
    }

    /// The command that repeats this run after an edit, so it also compiles.
    pub(super) fn by_hand(&self) -> Result<Command> {
        self.command_with(None, &self.filter)
    }

    fn command_with(&self, binaries: Option<&Path>, filter: &str) -> Result<Command> {
        let mut nextest = if self.profile == SCENARIOS {
            kubernetes::inside(&self.program)?
        } else {
            command(&self.program)
        };
        nextest.current_dir(&self.root).args(["nextest", "run", "--profile", self.profile]);
        match binaries {
            Some(file) => nextest.arg("--binaries-metadata").arg(file),
            None => nextest.args(self.targets),
        };
        nextest.args(&self.args).args(["--filterset", filter]).envs(self.env.iter().cloned());
        // Dozens of Go programs run at once. With one thread and fewer collections, each needs less CPU time.
        nextest.env("GOMAXPROCS", "1").env("GOGC", "300");
        Ok(nextest)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The other stages leave these targets out, so one that is missing here would never run.
    #[test]
    fn every_target_on_kubernetes_is_compiled_for_its_stage() {
        let entries = std::fs::read_dir(workspace().join("tests/tests")).unwrap();
        let name = |entry: std::fs::DirEntry| entry.path().file_stem().unwrap().to_owned();
        let found: BTreeSet<OsString> = entries.map(Result::unwrap).map(name).collect();
        let named = SCENARIO_TARGETS.iter().filter_map(|flag| flag.strip_prefix("--test="));
        assert_eq!(named.map(OsString::from).collect::<BTreeSet<_>>(), found);
    }
}
