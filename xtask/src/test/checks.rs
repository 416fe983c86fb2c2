//! The stages that run no test: format, lints, dependencies, workflows and generated files.

use std::path::{Path, PathBuf};
use std::time::Duration;

use ::tests::command::{self, CommandError, command};
use ::tests::localkube::{programs, tools, workspace};
use ::tests::progress::Progress;
use anyhow::{Context, Result, ensure};
use tokio::process::Command;
use xtask_start::machine::{Machine, Need};

use super::commands::cargo;
use super::nextest;
use super::stage::Stages;

/// The variable that `xtask/start` sets, and the script that it names.
const WRAPPER: (&str, &str) = ("RUSTC_WORKSPACE_WRAPPER", "xtask/start/lint-and-compile");

pub(super) async fn all(stages: &mut Stages, machine: &Machine) -> Result<()> {
    without_compiling(stages, machine).await?;
    for (name, mut check) in compiling() {
        stages.command(name, &mut check).await?;
    }
    Ok(())
}

/// The checks that take seconds.
pub(super) async fn without_compiling(stages: &mut Stages, machine: &Machine) -> Result<()> {
    stages.command("format", &mut cargo(&["fmt", "--all", "--check"])).await?;
    let name = "the Go code's format";
    if stages.left_out.allows_check(machine, Need::Go, name) {
        stages.work(name, "gofmt -l tests/programs", check_go_format()).await?;
    }
    let name = "workflows";
    if stages.left_out.allows_check(machine, Need::Go, name) {
        // The files are named because actionlint finds them only beside a folder `.git`, which a worktree does not
        // have.
        let folder = workspace().join(".github/workflows");
        let mut actionlint = command(programs::actionlint(&Progress::Silent).await?);
        actionlint.current_dir(&folder).args(["-shellcheck=", "-pyflakes="]);
        stages.command(name, actionlint.args(files_in(&folder)?)).await?;
    }
    let generated = async { crate::manifests::run(true) };
    stages.work("generated files", "cargo xtask manifests --check", generated).await?;
    let name = "the history page's scripts";
    if stages.left_out.allows_check(machine, Need::Node, name) {
        let page = crate::page::run(true, &Progress::Silent);
        stages.work(name, "cargo xtask page --check", page).await?;
    }
    let tree = "cargo tree --workspace --locked --invert ring";
    stages.work("one TLS provider", tree, check_tls_provider()).await?;
    let mut deny = command(tools::deny(&Progress::Silent).await?);
    deny.current_dir(workspace()).args(["--workspace", "check", "--hide-inclusion-graph"]);
    stages.command("licences and sources", deny.args(["licenses", "bans", "sources"])).await
}

/// The checks that take minutes, with their names.
pub(super) fn compiling() -> Vec<(&'static str, Command)> {
    // The fuzz targets are a workspace of their own.
    let mut fuzz = cargo(&["check", "--manifest-path", "tests/fuzz/Cargo.toml", "--locked"]);
    let target = std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
    fuzz.args(["--no-default-features", "--target-dir"]).arg(target).env_remove(WRAPPER.0);
    // `cargo install` of the sidecar or of restore-init does not enable the workspace's features.
    let mut api = cargo(&["check", "--locked", "--package=api"]);
    api.env_remove(WRAPPER.0);
    lints().into_iter().chain([("fuzz targets", fuzz), ("api without its CRDs", api)]).collect()
}

fn lints() -> [(&'static str, Command); 2] {
    // With the wrapper, compiling a crate also lints it.
    if std::env::var_os(WRAPPER.0).is_some_and(|path| Path::new(&path).ends_with(WRAPPER.1)) {
        let rest = cargo(&["build", "--workspace", "--locked", "--all-targets"]);
        return [
            ("lint and compile the tests", nextest::compile(&nextest::TARGETS)),
            ("lint and compile the rest", rest),
        ];
    }
    let clippy =
        |targets| cargo(&["clippy", "--workspace", "--locked", targets, "--", "-Dwarnings"]);
    // `--all-targets` leaves out the tests on Kubernetes, and cannot be combined with `--test`.
    [("lints", clippy("--all-targets")), ("lints of the scenarios", clippy("--test=*"))]
}

fn files_in(folder: &Path) -> Result<Vec<PathBuf>> {
    let files = std::fs::read_dir(folder).and_then(|all| all.map(|it| Ok(it?.path())).collect());
    files.with_context(|| format!("listing {}", folder.display()))
}

async fn check_go_format() -> Result<()> {
    const LIMIT: Duration = Duration::from_mins(1);
    // Only `go` has to be on PATH.
    let root = command::run(command("go").args(["env", "GOROOT"]), LIMIT).await?;
    let mut gofmt = command(Path::new(root.trim()).join("bin/gofmt"));
    gofmt.current_dir(workspace()).args(["-l", "tests/programs"]);
    let files = command::run(&mut gofmt, LIMIT).await?;
    ensure!(files.is_empty(), "these files are not formatted; run `gofmt -w` on them:\n{files}");
    Ok(())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[ignore = "needs clippy and bash"]
    async fn the_wrapper_compiles_a_clean_crate_and_refuses_one_with_a_warning_of_clippy() {
        let folder = tempfile::tempdir().unwrap();
        let write =
            |file: &str, text: &str| std::fs::write(folder.path().join(file), text).unwrap();
        write(
            "Cargo.toml",
            "package = { name = 'a', edition = '2024' }\nbin = [{ name = 'a', path = 'a.rs' }]",
        );
        let run = async |verb: &str| {
            let mut cargo = command("cargo");
            cargo.current_dir(&folder).env(WRAPPER.0, workspace().join(WRAPPER.1));
            cargo.args([verb, "--offline", "--target-dir", "target"]);
            command::run(&mut cargo, Duration::from_mins(2)).await
        };
        // `cfg(clippy)` would be set if clippy had made the binary.
        write("a.rs", r#"fn main() { print!("{}", cfg!(clippy)); }"#);
        assert_eq!(run("run").await.unwrap(), "false");
        write("a.rs", r#"fn main() { print!("{}", [1].to_vec().len() == 0); }"#);
        for verb in ["run", "test"] {
            let error = run(verb).await.unwrap_err().to_string();
            assert!(error.contains("clippy::len_zero"), "{error}");
        }
    }
}
