//! `cargo xtask test --all` and `--stage`: every test, in parts that run alone and in any order.

use std::time::{Duration, Instant};

use ::tests::command::{self, command};
use ::tests::localkube::programs::{self, Etcd, Kubernetes};
use ::tests::localkube::stores;
use anyhow::{Result, ensure};
use clap::ValueEnum;

use super::commands::cargo;
use super::nextest::Nextest;
use super::options::{Options, Part};
use super::results::{self, Outcome, Results};
use super::run::Run;
use super::{checks, filters, install, kubernetes, runner, scripts};
use crate::images::{self, Profile};
use crate::{arm64_image, previous_release};

/// With this variable, the properties try all their cases and not only CI's.
const THOROUGH: &str = "THOROUGH_TESTS";
/// Overrides the fixed seed of the properties in `.cargo/config.toml`.
const SEED: &str = "PROPTEST_RNG_SEED";
const FIXED_PLANS: [&str; 9] = [
    "broken-members",
    "tenants",
    "full-database",
    "volumes-and-git",
    "tls-on-and-off",
    "copy-becomes-first-store",
    "rehearsal",
    "declined-rehearsal",
    "rehearsal-without-git",
];
const CLEAN_LIMIT: Duration = Duration::from_mins(10);

/// Runs the parts that `options` ask for. Fails at the end if the last run of any of them has failed.
pub(super) async fn run(run: &mut Run, options: &Options) -> Result<()> {
    let asked = if options.all { Part::value_variants() } else { &options.stage };
    let mut results = Results::of_checkout().await?;
    let mut parts = Parts { run, free_disk: options.free_disk, has_images: false };
    if options.free_disk {
        Box::pin(parts.build_large_things_first()).await?;
    }
    for part in asked {
        if options.resume && results.last(&part.name()).is_some() {
            continue;
        }
        eprintln!("\n==== part {}", part.name());
        let start = Instant::now();
        let error = Box::pin(parts.run(*part)).await.err().map(|error| format!("{error:#}"));
        if let Some(error) = &error {
            eprintln!("error: {error}");
        }
        ensure!(
            results.are_current().await?,
            "files changed while the part {} ran, so its result belongs to no commit; run it again",
            part.name()
        );
        results.add(Outcome { part: part.name(), seconds: start.elapsed().as_secs(), error })?;
    }
    let all: Vec<String> = Part::value_variants().iter().map(|part| part.name()).collect();
    eprintln!("\n{}", results.summary(&all)?);
    run.finish().await?;
    eprintln!("\n{}", results::last_commits(&all).await?);
    let has_failed = |name: &String| results.last(name).is_some_and(|last| last.error.is_some());
    let failed: Vec<String> = asked.iter().map(|part| part.name()).filter(has_failed).collect();
    ensure!(
        failed.is_empty(),
        "to repeat what failed: cargo xtask test --stage {}",
        failed.join(",")
    );
    Ok(())
}

/// Chooses a seed for the properties, and prints it.
fn new_seed() -> String {
    let seed = fastrand::u32(..).to_string();
    eprintln!(
        "to repeat the cases of the properties, run cargo test with {SEED}={seed} {THOROUGH}=1"
    );
    seed
}

struct Parts<'a> {
    run: &'a mut Run,
    free_disk: bool,
    /// Whether this process has packed the images. With `--free-disk` a second time would compile them again.
    has_images: bool,
}

impl Parts<'_> {
    async fn run(&mut self, part: Part) -> Result<()> {
        match part {
            Part::Checks => checks::all(&mut self.run.stages, &self.run.machine).await,
            Part::CargoTest => self.cargo_test().await,
            Part::Servers => {
                self.with_servers("tests with etcd and stores", &filters::without_own_part()).await
            }
            Part::Model => self.model().await,
            Part::Azurite => {
                stores::azurite(&self.run.progress).await?;
                self.with_servers("tests with Azurite", filters::WITH_AZURITE).await
            }
            Part::Scripts => Box::pin(scripts::run(self.run)).await,
            Part::Programs => self.programs().await,
            Part::Image => Box::pin(self.images()).await,
            Part::Oldest => Box::pin(self.oldest()).await,
            Part::Ipv6 => Box::pin(self.ipv6()).await,
            Part::Scenarios1 => Box::pin(self.scenarios(1)).await,
            Part::Scenarios2 => Box::pin(self.scenarios(2)).await,
            Part::Scenarios3 => Box::pin(self.scenarios(3)).await,
            Part::Scenarios4 => Box::pin(self.scenarios(4)).await,
            Part::Scenarios5 => Box::pin(self.scenarios(5)).await,
            Part::Scenarios6 => Box::pin(self.scenarios(6)).await,
            Part::Applications => Box::pin(self.applications()).await,
            Part::Robustness => Box::pin(self.robustness()).await,
            Part::Random => Box::pin(self.random()).await,
            Part::Arm64 => Box::pin(self.arm64()).await,
        }
    }

    /// Each of these builds needs gigabytes for a while, so they are done before `target` grows. The disk is then
    /// fullest during the scenarios, with about 13 of a hosted runner's 14 GB. By `du`: `target` 3.8, Rust, Go and
    /// Debian's packages 1.7, the cache 1.8, three idle nodes 1.5. Estimated: the rest of the job's container 1.0, and
    /// 25 members with 128 MB of preallocated WAL each 3.2.
    async fn build_large_things_first(&mut self) -> Result<()> {
        install::programs(&self.run.machine, true, &self.run.progress).await?;
        self.programs().await?;
        command::run(command("go").args(["clean", "-cache", "-modcache"]), CLEAN_LIMIT).await?;
        previous_release::build(&self.run.progress).await
    }

    async fn cargo_test(&mut self) -> Result<()> {
        let mut tests = cargo(&["test", "--locked", "--no-fail-fast", "--quiet"]);
        tests.args(runner::bare().await?).env(THOROUGH, "1").env(SEED, new_seed());
        self.run.stages.command("cargo test", &mut tests).await
    }

    async fn with_servers(&mut self, name: &str, filter: &str) -> Result<()> {
        self.run.build(false).await?;
        let tests = Nextest::ignored(filter).await?.with_etcd().await?;
        let tests = tests.env(THOROUGH, "1").env(SEED, new_seed());
        self.run.stages.tests(name, &tests).await
    }

    async fn model(&mut self) -> Result<()> {
        let tests = Nextest::of_workspace(filters::MODEL).await?.env("PLANNER_MODEL", "thorough");
        self.run.stages.tests("the thorough model", &tests).await
    }

    async fn programs(&mut self) -> Result<()> {
        programs::build_for(Kubernetes::Newest, Etcd::Scenarios, &self.run.progress).await?;
        Box::pin(programs::robustness(&self.run.progress)).await?;
        Ok(())
    }

    async fn images(&mut self) -> Result<()> {
        if self.has_images {
            return Ok(());
        }
        self.run
            .stages
            .work("images", "cargo xtask images", images::make(Profile::Release))
            .await?;
        self.has_images = true;
        if self.free_disk {
            command::run(&mut cargo(&["clean", "--release"]), CLEAN_LIMIT).await?;
        }
        Ok(())
    }

    /// Starts a fresh Kubernetes, so that what a failed part has left does not fail this one.
    async fn prepare(&mut self, version: Kubernetes, is_ipv6: bool) -> Result<()> {
        self.run.build(true).await?;
        Box::pin(self.images()).await?;
        let starting = kubernetes::start_fresh(version, is_ipv6, &self.run.progress);
        self.run.stages.work("local Kubernetes", "cargo xtask kube up", starting).await
    }

    async fn oldest(&mut self) -> Result<()> {
        self.prepare(Kubernetes::Oldest, false).await?;
        let tests = Nextest::on_kubernetes(filters::ON_KUBERNETES).await?;
        self.run.stages.tests("scenarios on the oldest Kubernetes", &tests).await
    }

    async fn ipv6(&mut self) -> Result<()> {
        self.prepare(Kubernetes::Newest, true).await?;
        let tests =
            Nextest::on_kubernetes(filters::WITH_IPV6).await?.args(["--run-ignored", "all"]);
        self.run.stages.tests("scenarios with IPv6 alone", &tests).await
    }

    /// The scenarios are dealt out in turn, so the six parts have the same size.
    async fn scenarios(&mut self, number: u8) -> Result<()> {
        Box::pin(previous_release::pack(&self.run.progress)).await?;
        self.prepare(Kubernetes::Newest, false).await?;
        let with_own_part = format!("({}) or ({})", filters::APPLICATIONS, filters::ROBUSTNESS);
        let filter = format!("{} and not ({with_own_part})", filters::ON_KUBERNETES);
        let tests = Nextest::on_kubernetes(&filter).await?;
        let tests =
            tests.args(["--run-ignored", "all", "--partition", &format!("slice:{number}/6")]);
        self.run.stages.tests(&format!("scenarios {number}"), &tests).await
    }

    async fn applications(&mut self) -> Result<()> {
        self.prepare(Kubernetes::Newest, false).await?;
        let tests =
            Nextest::on_kubernetes(filters::APPLICATIONS).await?.args(["--run-ignored", "all"]);
        self.run.stages.tests("applications", &tests).await
    }

    async fn robustness(&mut self) -> Result<()> {
        Box::pin(programs::robustness(&self.run.progress)).await?;
        self.prepare(Kubernetes::Newest, false).await?;
        let tests =
            Nextest::on_kubernetes(filters::ROBUSTNESS).await?.args(["--run-ignored", "all"]);
        self.run.stages.tests("robustness", &tests).await
    }

    /// Only the debug binaries have fault points. Their image takes the place of the released one.
    async fn random(&mut self) -> Result<()> {
        self.run.build(true).await?;
        self.has_images = false;
        let packing = images::make(Profile::Dev);
        self.run.stages.work("images", "cargo xtask images --dev", packing).await?;
        let starting = kubernetes::start_fresh(Kubernetes::Newest, false, &self.run.progress);
        self.run.stages.work("local Kubernetes", "cargo xtask kube up", starting).await?;
        let mut plans = cargo(&["run", "--locked", "--bin", "random-tester", "--"]);
        plans.args(["--kubernetes", "--jobs=2", "--out=target/random-kubernetes"]);
        plans.args(FIXED_PLANS.map(|name| format!("--replay=tests/random/kubernetes/{name}.json")));
        self.run.stages.command("the fixed plans on Kubernetes", &mut plans).await?;
        let mut tester = cargo(&["run", "--locked", "--bin", "random-tester", "--"]);
        tester.args(["--kubernetes", "--seeds=12", "--jobs=6", "--out=target/random-kubernetes"]);
        self.run.stages.command("the random tester on Kubernetes", &mut tester).await
    }

    async fn arm64(&mut self) -> Result<()> {
        self.run.finish().await?;
        if self.free_disk {
            command::run(&mut cargo(&["clean"]), CLEAN_LIMIT).await?;
        }
        let checking = Box::pin(arm64_image::check());
        self.run
            .stages
            .work("the image for arm64", "cargo xtask images --try-arm64", checking)
            .await
    }
}
