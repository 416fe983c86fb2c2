//! `cargo xtask test`: what CI runs, and what to run before a commit.
//!
//! The cheap stages come first. Each shows its name, its time and, if it fails, the command that runs it alone.
//! nextest's summary is printed last.

mod stage;
pub(crate) mod tools;

use std::process::ExitCode;
use std::time::Duration;

use ::tests::command::{self, CommandError, command};
use ::tests::localkube::programs::{self, Etcd};
use ::tests::localkube::{self, LocalKube, layout, layout::MOST_NODES, workspace};
use ::tests::progress::Progress;
use ::tests::scenario::XTASK;
use anyhow::{Context, Result, ensure};
use tokio::process::Command;

use crate::images::Profile;
use stage::Stages;
use tools::Tools;

/// Tests that start no other program: units, properties, the model, the API's rules.
const FAST: &str = "not (kind(test) and package(/^(archive|etcd|etcd-backup-sidecar|etcd-restore-init|snapshot|testbed|tests)$/)) and not test(/_on_real_etcd$/)";
/// All tests but the scenarios, which need a Kubernetes.
const WITHOUT_KUBERNETES: &str = "not (package(tests) and kind(test))";
/// The tests that run the programs of the first release.
const WITH_FIRST_RELEASE: &str = "test(/(^|::)released::/)";
const SCENARIOS: &str = "package(tests) and kind(test)";
/// The scenarios that also run on a Kubernetes with IPv6 alone: members, services, TLS, backups and restores.
const WITH_IPV6: &str =
    "package(tests) and test(/^(lifecycle::a_cluster_of_three_is|tls::with_auto)/)";

/// The seed of proptest's random cases, so that the same commit gives the same result. `--fast` and `--all` try
/// other cases in each run.
const SEED: (&str, &str) = ("PROPTEST_RNG_SEED", "1");

/// The fuzz targets are a workspace of their own.
const FUZZ_TARGETS: [&str; 5] = [
    "check",
    "--manifest-path",
    "crates/snapshot/fuzz/Cargo.toml",
    "--no-default-features",
    "--locked",
];

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Only tests that need no other program, neither etcd nor a store nor Kubernetes: under a minute once
    /// everything is compiled
    #[arg(long)]
    fast: bool,
    /// Also the scenarios that are marked as ignored: an hour more. They check the same with another store, or
    /// rare cases; run them before a release
    #[arg(long, conflicts_with = "fast")]
    all: bool,
    /// Leave the local Kubernetes up
    #[arg(long, conflicts_with = "fast")]
    keep: bool,
}

/// Runs the stages until one fails.
pub(crate) async fn run(options: Options) -> Result<ExitCode> {
    let progress = Progress::new();
    let mut stages = Stages::new(match (options.fast, options.all) {
        (true, _) => 9,
        (_, false) => 12,
        (_, true) => 17,
    });
    let tools = stages.work("tools", "cargo xtask test --fast", Tools::get(&progress)).await?;
    if !options.fast {
        // Builds missing programs while the other stages run. The stage that needs them waits for this build
        // and reports its errors.
        tokio::spawn(async move {
            let built = programs::build(Etcd::All, &Progress::Silent).await;
            if built.is_ok() && options.all {
                programs::newest_kubernetes(&Progress::Silent).await.ok();
                programs::helm(&Progress::Silent).await.ok();
            }
        });
    }
    static_checks(&mut stages, &tools).await?;
    if options.fast {
        let mut fast = nextest(&tools, "default", FAST);
        stages.command("tests without other programs", &mut fast, true).await?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut unit = nextest(&tools, "default", WITHOUT_KUBERNETES);
    if !options.all {
        unit.env(SEED.0, SEED.1);
    }
    set_etcd_folders(&mut unit, &progress).await?;
    stages.command("tests without Kubernetes", &mut unit, false).await?;
    if options.all {
        with_first_release(&mut stages, &tools, &progress).await?;
    }
    with_kubernetes(&mut stages, &tools, &progress, &options).await?;
    if options.all {
        let name = "the image for arm64, by its Containerfile";
        let check = Box::pin(crate::arm64_image::check());
        stages.work(name, "cargo xtask images --try-arm64", check).await?;
    }
    Ok(ExitCode::SUCCESS)
}

async fn with_first_release(stages: &mut Stages, tools: &Tools, progress: &Progress) -> Result<()> {
    let building = crate::first_release::build(progress);
    stages.work("the first release", "cargo xtask test --all", building).await?;
    let mut tests = nextest(tools, "default", WITH_FIRST_RELEASE);
    set_etcd_folders(tests.args(["--run-ignored", "all"]), progress).await?;
    stages.command("tests with the first release", &mut tests, false).await
}

async fn static_checks(stages: &mut Stages, tools: &Tools) -> Result<()> {
    stages.command("format", &mut cargo(&["fmt", "--all", "--check"]), false).await?;
    let clippy = ["clippy", "--workspace", "--all-targets", "--locked", "--", "-D", "warnings"];
    stages.command("lints", &mut cargo(&clippy), false).await?;
    stages.command("fuzz targets", &mut cargo(&FUZZ_TARGETS), false).await?;
    let tree = "cargo tree --workspace --locked --invert ring";
    stages.work("one TLS provider", tree, check_tls_provider()).await?;
    let mut deny = command(&tools.cargo_deny);
    deny.current_dir(workspace()).args([
        "--workspace",
        "check",
        "--hide-inclusion-graph",
        "licenses",
        "bans",
        "sources",
    ]);
    stages.command("licences and sources", &mut deny, false).await?;
    // The files are named because actionlint finds them only beside a folder `.git`, which a worktree does not
    // have.
    let mut actionlint = command(&tools.actionlint);
    actionlint.current_dir(workspace().join(".github/workflows"));
    actionlint.args(["-shellcheck=", "-pyflakes=", "test.yaml", "release.yaml"]);
    stages.command("workflows", &mut actionlint, false).await?;
    let generated = async { crate::manifests::run(true) };
    stages.work("generated files", "cargo xtask manifests --check", generated).await
}

/// Two TLS providers in one program make the Kubernetes client panic, so ring must not be a dependency.
async fn check_tls_provider() -> Result<()> {
    let mut tree = cargo(&["tree", "--workspace", "--locked", "--invert", "ring"]);
    let users = match command::run(&mut tree, Duration::from_mins(5)).await {
        // ring is not in Cargo.lock.
        Err(CommandError::Failed { output, .. })
            if output.contains("did not match any packages") =>
        {
            return Ok(());
        }
        other => other?,
    };
    ensure!(
        users.trim().is_empty(),
        "the TLS provider ring came in beside aws-lc-rs; switch the feature off that brings it:\n{users}"
    );
    Ok(())
}

/// Takes the local Kubernetes down afterwards, unless it was up before.
async fn with_kubernetes(
    stages: &mut Stages,
    tools: &Tools,
    progress: &Progress,
    options: &Options,
) -> Result<()> {
    let was_up = LocalKube::attach().is_ok();
    let profile = if options.all { Profile::Release } else { Profile::Dev };
    stages.work("images", "cargo xtask images", crate::images::make(profile)).await?;
    let result = on_kubernetes(stages, tools, progress, options.all).await;
    if !was_up && !options.keep {
        // Prints nothing, so that the tests' summary stays the last output.
        localkube::down(&Progress::Silent).await?;
    }
    result
}

async fn on_kubernetes(
    stages: &mut Stages,
    tools: &Tools,
    progress: &Progress,
    all: bool,
) -> Result<()> {
    if all {
        let by_hand = "cargo xtask kube up --ipv6";
        stages.work("Kubernetes with IPv6 alone", by_hand, start_ipv6(progress)).await?;
        let name = "scenarios with IPv6 alone";
        stages.command(name, &mut scenarios(tools, WITH_IPV6, all, progress).await?, false).await?;
        localkube::down(progress).await?;
    }
    let etcd = if all { Etcd::Scenarios } else { Etcd::All };
    stages.work("local Kubernetes", "cargo xtask kube up", start(etcd, progress)).await?;
    let mut scenarios = scenarios(tools, SCENARIOS, all, progress).await?;
    stages.command("scenarios on the local Kubernetes", &mut scenarios, true).await
}

/// These scenarios on the Kubernetes that is up.
async fn scenarios(tools: &Tools, filter: &str, all: bool, progress: &Progress) -> Result<Command> {
    let mut scenarios = nextest(tools, "scenarios", filter);
    if all {
        programs::helm(progress).await?;
        localkube::etcd_alerts::file(progress).await?;
        scenarios.args(["--run-ignored", "all"]);
    }
    set_etcd_folders(&mut scenarios, progress).await?;
    scenarios.env(XTASK, std::env::current_exe().context("finding this program")?);
    Ok(inside(&LocalKube::attach()?, &scenarios))
}

async fn start_ipv6(progress: &Progress) -> Result<()> {
    localkube::down(progress).await?;
    programs::newest_kubernetes(progress).await?;
    layout::use_ipv6(true);
    Ok(localkube::up(MOST_NODES, Etcd::All, progress).await?)
}

/// Starts the local Kubernetes, and tests `up` on the way: with one node, with all nodes after the API server was
/// killed, and once more with nothing to do. If it was up before, it is neither killed nor restarted.
async fn start(etcd: Etcd, progress: &Progress) -> Result<()> {
    let is_up = LocalKube::attach().is_ok();
    layout::use_ipv6(false);
    if !is_up {
        localkube::up(1, etcd, progress).await?;
        LocalKube::attach()?.kill_api_server().await?;
    }
    localkube::up(MOST_NODES, etcd, progress).await?;
    Ok(localkube::up(MOST_NODES, etcd, progress).await?)
}

fn cargo(args: &[&str]) -> Command {
    let mut cargo = command("cargo");
    cargo.current_dir(workspace()).args(args);
    cargo
}

/// Always the whole workspace, so that its features stay the same and nothing is compiled twice.
fn nextest(tools: &Tools, profile: &str, filter: &str) -> Command {
    let mut nextest = command(&tools.cargo_nextest);
    nextest.current_dir(workspace()).args(["nextest", "run", "--workspace", "--locked"]);
    nextest.args(["--profile", profile, "--filterset", filter]);
    nextest
}

/// The same command in the control namespace, which has no network. The stage before has compiled these tests
/// too.
fn inside(kube: &LocalKube, outside: &Command) -> Command {
    let outside = outside.as_std();
    let mut inside = Command::from(kube.inside(outside.get_program(), outside.get_args()));
    inside.arg("--offline").current_dir(workspace()).kill_on_drop(true);
    inside.envs(outside.get_envs().filter_map(|(name, value)| Some((name, value?))));
    inside
}

/// Sets the variables with the folders of etcd's programs, for tests with real etcd processes.
async fn set_etcd_folders(tests: &mut Command, progress: &Progress) -> Result<()> {
    for built in programs::etcd_versions(progress).await? {
        let mut numbers = built.version.trim_start_matches('v').split('.');
        let (major, minor) = (numbers.next().unwrap_or(""), numbers.next().unwrap_or(""));
        tests.env(format!("ETCD_BIN_DIR_{major}_{minor}"), &built.dir);
    }
    Ok(())
}
