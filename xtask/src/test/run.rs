//! The order of the stages in CI, and the steps that the parts of `--all` share with it.

use ::tests::localkube::programs::Kubernetes;
use ::tests::localkube::{self, LocalKube, SpareCpu};
use ::tests::progress::Progress;
use anyhow::{Context, Result};
use tokio::process::Command;
use xtask_start::machine::{Machine, Need};

use super::needs::{self, Blocked};
use super::nextest::{self, Nextest};
use super::selection::Selection;
use super::stage::Stages;
use super::{checks, filters, install, kubernetes, runner};
use crate::images::{self, Profile};

pub(super) struct Run {
    pub(super) machine: Machine,
    pub(super) stages: Stages,
    pub(super) progress: Progress,
    /// Whether the local Kubernetes stays up afterwards.
    stays_up: bool,
}

impl Run {
    pub(super) fn new(machine: Machine, keep: bool) -> Self {
        let stays_up = keep || LocalKube::attach().is_ok();
        Self { machine, stages: Stages::default(), progress: Progress::new(), stays_up }
    }

    /// What CI runs, as far as the machine allows. It stops at the first stage that fails.
    ///
    /// Scenarios leave the CPUs idle for a third of their time. So they come first, and all other tests are compiled
    /// meanwhile.
    pub(super) async fn suite(&mut self) -> Result<()> {
        if !self.machine.has(Need::Kubernetes) {
            return Box::pin(self.selected(&Selection::everything())).await;
        }
        let compiling = [("compile the scenarios", nextest::compile(&nextest::SCENARIO_TARGETS))];
        Box::pin(self.check_and_build(compiling.into(), true)).await?;
        let outcome = Box::pin(self.scenarios_beside_the_compiler()).await;
        outcome.and(self.finish().await)?;
        Box::pin(self.without_kubernetes(filters::OUTSIDE_KUBERNETES)).await
    }

    async fn scenarios_beside_the_compiler(&mut self) -> Result<()> {
        let (name, scenarios) = Box::pin(self.start_kubernetes(filters::ON_KUBERNETES)).await?;
        let spare = SpareCpu::reserve()?;
        let compiling = async {
            for (name, check) in checks::compiling() {
                let name = format!("{name}, beside the scenarios");
                Stages::default().command(&name, &mut spare.limit(&check)).await?;
            }
            Ok(())
        };
        let testing = self.stages.tests(&name, &scenarios);
        // Not `try_join`: nextest and cargo would leave their children running.
        let (tested, compiled) = tokio::join!(Box::pin(testing), Box::pin(compiling));
        tested.and(compiled)
    }

    /// The selected tests, as far as the machine allows. The cheap stages come first.
    pub(super) async fn selected(&mut self, selection: &Selection) -> Result<()> {
        let scenarios = selection.on_kubernetes();
        let obstacle = self.machine.obstacles.get(&Need::Kubernetes).cloned();
        let mut compiling = checks::compiling();
        compiling.push(("compile the tests", nextest::compile(&nextest::TARGETS)));
        Box::pin(self.check_and_build(compiling, scenarios.is_some() && obstacle.is_none()))
            .await?;
        Box::pin(self.without_kubernetes(&selection.without_kubernetes())).await?;
        let Some(scenarios) = scenarios else { return Ok(()) };
        if let Some(why) = obstacle {
            let count = Nextest::of_workspace(&scenarios).await?.count().await?;
            self.stages.left_out.add_tests(count, Need::Kubernetes, &why);
            return Ok(());
        }
        let outcome = Box::pin(self.on_kubernetes(&scenarios)).await;
        outcome.and(self.finish().await)
    }

    /// Takes the local Kubernetes down, unless it was up before or is to be kept.
    pub(super) async fn finish(&self) -> Result<()> {
        if !self.stays_up && LocalKube::attach().is_ok() {
            localkube::down(&Progress::Silent).await?;
        }
        Ok(())
    }

    /// Runs the quick checks, and then the stages `compiling`. What the tests need is installed and built meanwhile.
    async fn check_and_build(
        &mut self,
        compiling: Vec<(&str, Command)>,
        has_scenarios: bool,
    ) -> Result<()> {
        // The checks and `install::packages` both need these, and two runs of apt would get in each other's way.
        let tools = install::tools(&self.machine, &self.progress);
        self.stages.work("tools", "cargo xtask test", tools).await?;
        let machine = self.machine.clone();
        let installing = Box::pin(async move {
            install::packages(&machine, has_scenarios, &Progress::Silent).await?;
            // `install` waits for this and reports its errors.
            tokio::spawn(async move {
                install::programs(&machine, has_scenarios, &Progress::Silent).await
            });
            Ok::<(), anyhow::Error>(())
        });
        // Not `try_join`: a failed check must not kill apt in the middle of an installation.
        let checking = Box::pin(async {
            checks::without_compiling(&mut self.stages, &self.machine).await?;
            for (name, mut command) in compiling {
                self.stages.command(name, &mut command).await?;
            }
            Ok::<(), anyhow::Error>(())
        });
        let (checked, installed) = tokio::join!(checking, installing);
        checked.and(installed)?;
        self.install(has_scenarios).await
    }

    /// Compiles the tests, and installs or builds the programs that they need.
    pub(super) async fn build(&mut self, has_scenarios: bool) -> Result<()> {
        self.stages.command("compile the tests", &mut nextest::compile(&nextest::TARGETS)).await?;
        self.install(has_scenarios).await
    }

    async fn install(&mut self, has_scenarios: bool) -> Result<()> {
        let building = async {
            install::packages(&self.machine, has_scenarios, &self.progress).await?;
            install::programs(&self.machine, has_scenarios, &self.progress).await
        };
        self.stages.work("etcd and other programs", "cargo xtask test", building).await
    }

    async fn without_kubernetes(&mut self, filter: &str) -> Result<()> {
        let tests = Nextest::of_workspace(filter).await?.args(runner::bare().await?);
        self.stages.tests("tests without other programs", &tests).await?;

        let filter = format!("({filter}) and not ({})", filters::only_with_all());
        let division = needs::divide(&filter, &self.machine);
        for Blocked { filter, need, why } in division.blocked {
            let count = Nextest::ignored(&filter).await?.count().await?;
            self.stages.left_out.add_tests(count, need, why);
        }
        let (allowed, root) = (division.allowed, needs::with_root());
        let ordinary = Nextest::ignored(&format!("{allowed} and not {root}")).await?;
        let ordinary = ordinary.args(runner::without_root().await?);
        self.with_etcd("tests with etcd and stores", ordinary).await?;
        let privileged = Nextest::ignored(&format!("{allowed} and {root}")).await?;
        self.with_etcd("tests with root", privileged).await
    }

    async fn with_etcd(&mut self, name: &str, tests: Nextest) -> Result<()> {
        if tests.count().await? == 0 {
            return Ok(());
        }
        self.stages.tests(name, &tests.with_etcd().await?).await
    }

    async fn on_kubernetes(&mut self, filter: &str) -> Result<()> {
        let (name, scenarios) = Box::pin(self.start_kubernetes(filter)).await?;
        self.stages.tests(&name, &scenarios).await
    }

    /// Returns the name and the tests of the scenarios' stage. Kubernetes runs only for that stage, because even an idle
    /// one would take CPU time from the other tests.
    async fn start_kubernetes(&mut self, filter: &str) -> Result<(String, Nextest)> {
        let version = match LocalKube::attach() {
            Ok(running) => running.version()?,
            Err(_) => Kubernetes::usual()?,
        };
        let progress = &self.progress;
        if version != Kubernetes::Oldest {
            progress.say(
                "warning: this run does not test the oldest Kubernetes that we promise. That needs micromamba on \
                 PATH, and no other version may be up",
            );
        }
        self.stages.work("images", "cargo xtask images --dev", images::make(Profile::Dev)).await?;
        let starting = Box::pin(kubernetes::start(version, progress));
        self.stages.work("local Kubernetes", "cargo xtask kube up", starting).await?;
        let messages = ::tests::scenario::messages::report_file();
        if messages.exists() {
            std::fs::remove_file(&messages).context("removing the last report of messages")?;
        }
        let name = format!("scenarios on Kubernetes {}", version.programs(progress).await?.version);
        Ok((name, Nextest::on_kubernetes(filter).await?))
    }
}
