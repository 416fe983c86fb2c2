//! `cargo xtask test`: what CI runs, and what to run before a commit.
//!
//! The cheap stages come first. Each shows its name, its time and, if it fails, the command that runs it alone.
//! The last line counts the tests of all stages.

mod changed;
mod checks;
mod features;
mod filters;
mod kubernetes;
mod report;
mod selection;
mod sources;
mod stage;
pub(crate) mod tools;

use std::process::ExitCode;
use std::time::Duration;

use ::tests::command::{self, command};
use ::tests::localkube::programs::{self, Etcd};
use ::tests::localkube::{self, LocalKube, stores, workspace};
use ::tests::progress::Progress;
use anyhow::Result;
use tokio::process::Command;

use crate::images::{self, Profile};
use crate::{arm64_image, first_release};
use selection::Selection;
use stage::Stages;
use tools::Tools;

/// The profiles in `.config/nextest.toml`.
const DEFAULT: &str = "default";
const SCENARIOS: &str = "scenarios";

/// The seed of proptest's random cases, so that the same commit gives the same result. `--fast` and `--all` try
/// other cases in each run.
const SEED: (&str, &str) = ("PROPTEST_RNG_SEED", "1");

const CLEAN_LIMIT: Duration = Duration::from_mins(10);

#[derive(clap::Args)]
#[allow(clippy::struct_excessive_bools, reason = "these are flags")]
pub(crate) struct Options {
    /// Only tests that need no other program, neither etcd nor a store nor Kubernetes: under a minute once
    /// everything is compiled
    #[arg(long, group = "which")]
    fast: bool,
    /// Only the tests that the difference from the branch main can affect, uncommitted files included
    #[arg(long, group = "which")]
    changed: bool,
    /// Also the scenarios that are marked as ignored: an hour more. They check the same with another store, or
    /// rare cases; run them before a release
    #[arg(long, group = "which")]
    all: bool,
    /// With --all, for a small disk: delete Go's caches and the folder `target` as soon as they are no longer needed
    #[arg(long, requires = "all", conflicts_with_all = ["fast", "changed", "keep"])]
    free_disk: bool,
    /// Leave the local Kubernetes up
    #[arg(long, conflicts_with = "fast")]
    keep: bool,
}

/// Runs the stages until one fails.
pub(crate) async fn run(options: Options) -> Result<ExitCode> {
    let selection =
        if options.changed { changed::select().await? } else { Selection::everything() };
    let scenarios = selection.on_kubernetes().filter(|_| !options.fast);
    let own_stages = match &scenarios {
        _ if options.fast => 1,
        _ if options.all => 13,
        Some(_) => 6,
        None => 3,
    };
    let (mut stages, progress) = (Stages::new(1 + checks::STAGES + own_stages), Progress::new());
    let tools = stages.work("tools", "cargo xtask test --fast", Tools::get(&progress)).await?;
    let mut run = Run { stages, tools, progress, options, selection, scenarios };
    let outcome = Box::pin(run.all_stages()).await;
    if let Some(total) = run.stages.total() {
        eprintln!("{total}");
    }
    outcome.map(|()| ExitCode::SUCCESS)
}

struct Run {
    stages: Stages,
    tools: Tools,
    progress: Progress,
    options: Options,
    selection: Selection,
    /// The filter of the tests on Kubernetes, if any are to run.
    scenarios: Option<String>,
}

impl Run {
    async fn all_stages(&mut self) -> Result<()> {
        if self.options.fast {
            checks::run(&mut self.stages, &self.tools).await?;
            let mut fast = self.nextest(DEFAULT, filters::FAST);
            return self.stages.tests("tests without other programs", DEFAULT, &mut fast).await;
        }
        self.check_and_build().await?;
        let Some(scenarios) = self.scenarios.clone() else {
            return self.without_kubernetes().await;
        };
        let stays_up = self.options.keep || LocalKube::attach().is_ok();
        let outcome = if self.options.all {
            Box::pin(self.all_tests(&scenarios)).await
        } else {
            Box::pin(self.usual_tests(&scenarios)).await
        };
        let down = if stays_up { Ok(()) } else { localkube::down(&Progress::Silent).await };
        outcome.and(down.map_err(Into::into))?;
        if self.options.all { self.arm64_image().await } else { Ok(()) }
    }

    /// Runs the static checks and compiles the tests. What the tests need is installed and built meanwhile.
    async fn check_and_build(&mut self) -> Result<()> {
        let (has_scenarios, all) = (self.scenarios.is_some(), self.options.all);
        if self.options.free_disk {
            // Both builds leave gigabytes for a while, so they are done before `target` grows.
            build_programs(has_scenarios, all, &self.progress).await?;
            command::run(command("go").args(["clean", "-cache", "-modcache"]), CLEAN_LIMIT).await?;
            first_release::build(&self.progress).await?;
        }
        // The stage below waits for this build and reports its errors.
        tokio::spawn(async move { build_programs(has_scenarios, all, &Progress::Silent).await });
        let installing = async {
            crate::page::install_browser(&Progress::Silent).await?;
            if has_scenarios {
                kubernetes::install_packages(&Progress::Silent).await
            } else {
                Ok(())
            }
        };
        // Not `try_join`: a failed check must not kill apt in the middle of an installation.
        let (checked, installed) =
            tokio::join!(checks::run(&mut self.stages, &self.tools), installing);
        checked.and(installed)?;
        let mut compile = cargo(&["test", "--workspace", "--locked", "--no-run", "--quiet"]);
        self.stages.command("compile the tests", &mut compile).await?;
        let building = build_programs(has_scenarios, all, &self.progress);
        self.stages.work("etcd and other programs", "cargo xtask test", building).await
    }

    /// Kubernetes starts during the tests that do not need it.
    async fn usual_tests(&mut self, scenarios: &str) -> Result<()> {
        self.stages.work("images", "cargo xtask images --dev", images::make(Profile::Dev)).await?;
        let starting = Box::pin(kubernetes::start(Etcd::All, &Progress::Silent));
        let (tested, started) = tokio::join!(self.without_kubernetes(), starting);
        tested?;
        let progress = &self.progress;
        let started = async {
            let Err(error) = started else { return Ok(()) };
            // The tests have had both cores, so a component may have missed its deadline.
            progress.say(&format!(
                "starting again, because the start beside the tests failed: {error:#}"
            ));
            Box::pin(kubernetes::start(Etcd::All, progress)).await
        };
        self.stages.work("local Kubernetes", "cargo xtask kube up", started).await?;
        self.on_kubernetes("scenarios on the local Kubernetes", scenarios).await
    }

    async fn all_tests(&mut self, scenarios: &str) -> Result<()> {
        self.without_kubernetes().await?;
        let installing = async { Ok(stores::azurite(&self.progress).await?) };
        self.stages.work("Azurite", "cargo xtask test --all", installing).await?;
        let mut azurite = self.nextest(DEFAULT, filters::WITH_AZURITE);
        self.stages
            .tests("tests with Azurite", DEFAULT, azurite.args(["--run-ignored", "all"]))
            .await?;
        let building = first_release::build(&self.progress);
        self.stages.work("the first release", "cargo xtask test --all", building).await?;
        let mut released = self.with_etcd(DEFAULT, filters::WITH_FIRST_RELEASE).await?;
        released.args(["--run-ignored", "all"]);
        self.stages.tests("tests with the first release", DEFAULT, &mut released).await?;
        self.stages.work("images", "cargo xtask images", images::make(Profile::Release)).await?;
        if self.options.free_disk {
            command::run(&mut cargo(&["clean", "--release"]), CLEAN_LIMIT).await?;
        }
        let starting = kubernetes::start_ipv6(&self.progress);
        self.stages
            .work("Kubernetes with IPv6 alone", "cargo xtask kube up --ipv6", starting)
            .await?;
        self.on_kubernetes("scenarios with IPv6 alone", filters::WITH_IPV6).await?;
        localkube::down(&self.progress).await?;
        let starting = kubernetes::start(Etcd::Scenarios, &self.progress);
        self.stages.work("local Kubernetes", "cargo xtask kube up", starting).await?;
        self.on_kubernetes("scenarios on the local Kubernetes", scenarios).await
    }

    async fn without_kubernetes(&mut self) -> Result<()> {
        let mut tests = self.with_etcd(DEFAULT, &self.selection.without_kubernetes()).await?;
        if !self.options.all {
            tests.env(SEED.0, SEED.1);
        }
        self.stages.tests("tests without Kubernetes", DEFAULT, &mut tests).await
    }

    async fn on_kubernetes(&mut self, name: &str, filter: &str) -> Result<()> {
        let mut tests = self.with_etcd(SCENARIOS, filter).await?;
        if self.options.all {
            tests.args(["--run-ignored", "all"]);
        }
        self.stages.tests(name, SCENARIOS, &mut kubernetes::inside(&tests)?).await
    }

    async fn arm64_image(&mut self) -> Result<()> {
        if self.options.free_disk {
            command::run(&mut cargo(&["clean"]), CLEAN_LIMIT).await?;
        }
        let name = "the image for arm64, by its Containerfile";
        self.stages
            .work(name, "cargo xtask images --try-arm64", Box::pin(arm64_image::check()))
            .await
    }

    /// Always the whole workspace, so that its features stay the same and nothing is compiled twice.
    fn nextest(&self, profile: &str, filter: &str) -> Command {
        let mut nextest = command(&self.tools.cargo_nextest);
        nextest.current_dir(workspace()).args(["nextest", "run", "--workspace", "--locked"]);
        nextest.args(["--profile", profile, "--filterset", filter]);
        nextest
    }

    /// As [`Self::nextest`], with the variables that name the folders of etcd's programs.
    async fn with_etcd(&self, profile: &str, filter: &str) -> Result<Command> {
        let mut tests = self.nextest(profile, filter);
        for built in programs::etcd_versions(&self.progress).await? {
            let mut numbers = built.version.trim_start_matches('v').split('.');
            let (major, minor) = (numbers.next().unwrap_or(""), numbers.next().unwrap_or(""));
            tests.env(format!("ETCD_BIN_DIR_{major}_{minor}"), &built.dir);
        }
        Ok(tests)
    }
}

/// Builds or installs the programs that the tests need and that are missing.
async fn build_programs(has_scenarios: bool, all: bool, progress: &Progress) -> Result<()> {
    programs::etcd_versions(progress).await?;
    stores::minio(progress).await?;
    localkube::packages::unpacked("age", progress).await?;
    if all {
        programs::newest_kubernetes(progress).await?;
    }
    if has_scenarios {
        programs::build(if all { Etcd::Scenarios } else { Etcd::All }, progress).await?;
        programs::helm(progress).await?;
        localkube::patroni::patronictl(progress).await?;
    }
    Ok(())
}

fn cargo(args: &[&str]) -> Command {
    let mut cargo = command("cargo");
    cargo.current_dir(workspace()).args(args);
    cargo
}
