//! The first step of `cargo xtask`: checks the machine, chooses how to compile, and then has cargo build and run xtask.
//!
//! xtask shares crates with the tests. If it chose these settings itself, those crates would be compiled twice.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use xtask_start::compiler::{compile_once, use_huge_pages};
use xtask_start::machine::{Machine, Need};
use xtask_start::program::on_path;
use xtask_start::{fast, small_demo, suite_build};

const LINTER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/lint-and-compile");

fn main() -> ExitCode {
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    let Err(error) = start(&arguments) else { return ExitCode::SUCCESS };
    eprintln!("error: {error}");
    ExitCode::FAILURE
}

/// Runs the fast tests, or replaces this process with cargo or the small demo.
fn start(arguments: &[OsString]) -> Result<(), String> {
    match words(arguments).as_slice() {
        words if asks_for_help(words) => {}
        ["demo", flags @ ..] if is_small_demo(flags)? => {
            return small_demo::exec(flags.contains(&"--keep")).map(drop);
        }
        ["test", flags @ ..] if has(flags, "--fast") && only(flags, &["--fast", "--strict"]) => {
            return fast::run();
        }
        ["test", flags @ ..] => {
            check_for_tests(flags)?;
            coalesce_timers();
        }
        _ => {}
    }
    let build =
        Build::for_command(&words(arguments), || suite_build::is_current().unwrap_or(false));
    if build == Build::Suite {
        suite_build::record()?;
    }
    let mut cargo = cargo_run(arguments, build);
    use_huge_pages(&mut cargo);
    Err(format!("cannot start cargo: {}", cargo.exec()))
}

/// Fails if the flags need what the machine lacks. Invalid flags are left for xtask to refuse.
fn is_small_demo(flags: &[&str]) -> Result<bool, String> {
    if has(flags, "--context") {
        on_path("kubectl").ok_or("--context needs kubectl on PATH")?;
    } else if only(flags, &["--no-kubernetes", "--keep"]) {
        if has(flags, "--no-kubernetes") || small_demo::is_fallback(false)? {
            return Ok(true);
        }
        eprintln!("This demo builds and starts a local Kubernetes, which takes a while.");
        eprintln!("For a quicker one, press Ctrl-C and run `cargo xtask demo --no-kubernetes`.");
    } else if ["--tls", "--no-backups", "--s3-image"].iter().any(|flag| has(flags, flag)) {
        small_demo::is_fallback(true)?;
    }
    Ok(false)
}

/// Only xtask knows what each `--stage` needs, and which flags conflict with `--fast`.
fn check_for_tests(flags: &[&str]) -> Result<(), String> {
    if has(flags, "--fast") || has(flags, "--stage") {
        return Ok(());
    }
    let machine = Machine::inspect();
    for flag in flags {
        match *flag {
            "--all" | "--strict" => machine.require(flag, &Need::ALL)?,
            "--keep" => machine.require(flag, &[Need::Kubernetes])?,
            _ => {}
        }
    }
    if !machine.obstacles.is_empty() {
        let lacking = machine.describe(&Need::ALL);
        eprintln!("This machine cannot run every test. It leaves out those that need:\n{lacking}");
    }
    Ok(())
}

fn words(arguments: &[OsString]) -> Vec<&str> {
    arguments.iter().filter_map(|word| word.to_str()).collect()
}

fn asks_for_help(words: &[&str]) -> bool {
    has(words, "--help") || has(words, "-h")
}

fn has(flags: &[&str], name: &str) -> bool {
    flags.iter().any(|flag| flag.split('=').next() == Some(name))
}

fn only(flags: &[&str], allowed: &[&str]) -> bool {
    flags.iter().all(|flag| allowed.contains(flag))
}

/// How our own crates are compiled. All three use the same compiled dependencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Build {
    /// As plain cargo does, which is quickest after an edit.
    Plain,
    /// Without incremental data and debug information.
    Once,
    /// As `Once`, and each crate is linted while it is compiled.
    Suite,
}

impl Build {
    fn for_command(words: &[&str], is_suite_current: impl Fn() -> bool) -> Self {
        match words {
            ["test", flags @ ..] if only(flags, &["--strict", "--keep"]) => Self::Suite,
            ["demo", ..] => Self::Suite,
            ["images", "--dev"] | ["kube", ..] if is_suite_current() => Self::Suite,
            // Without the linter, because this also compiles other profiles and earlier releases.
            ["test", flags @ ..] if flags.contains(&"--all") => Self::Once,
            _ => Self::Plain,
        }
    }
}

fn cargo_run(arguments: &[OsString], build: Build) -> Command {
    let mut cargo = Command::new("cargo");
    // Not by its package: libraries then get the features of the whole workspace, so the tests can reuse them.
    cargo.args(["run", "--bin", "xtask"]);
    if let ["bench", ..] | ["help", "bench", ..] = words(arguments).as_slice() {
        cargo.args(["--features", "xtask/bench"]);
    }
    if build != Build::Plain {
        compile_once(&mut cargo);
    }
    if build == Build::Suite {
        cargo.env("RUSTC_WORKSPACE_WRAPPER", LINTER);
    }
    cargo.arg("--").args(arguments);
    cargo
}

/// Lets every timer of this process and its descendants fire up to 2 ms late. Go's runtime otherwise wakes up every
/// few microseconds, which takes a fifth of etcd's CPU time in a virtual machine.
fn coalesce_timers() {
    // Without it, the tests only take longer.
    std::fs::write("/proc/self/timerslack_ns", "2000000").ok();
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build(line: &str, is_suite_current: bool) -> Build {
        Build::for_command(&line.split(' ').collect::<Vec<_>>(), || is_suite_current)
    }

    fn variables(line: &str) -> Vec<OsString> {
        let cargo = cargo_run(&[], build(line, false));
        cargo.get_envs().map(|(name, _)| name.to_owned()).collect()
    }

    #[test]
    fn ci_compiles_as_the_readmes_command_does() {
        let ci = include_str!("../../../.ci/run").split_once("cargo xtask ").unwrap().1;
        assert_eq!(variables(ci.trim_end_matches(" \"$@\"\n")), variables("test"));
        assert!(variables("test").contains(&"RUSTC_WORKSPACE_WRAPPER".into()));
    }

    #[test]
    fn the_tests_reuse_what_the_demo_on_kubernetes_has_compiled() {
        assert_eq!(variables("demo"), variables("test"));
    }

    #[test]
    fn the_commands_of_daily_work_compile_as_plain_cargo_does() {
        for line in ["test --changed --keep", "images --dev", "kube up"] {
            assert!(variables(line).is_empty(), "{line}");
        }
    }

    #[test]
    fn until_the_next_edit_the_image_and_kubernetes_reuse_what_the_suite_has_compiled() {
        assert_eq!(build("images --dev", true), Build::Suite);
        assert_eq!(build("kube load", true), Build::Suite);
        assert_eq!(build("images", true), Build::Plain);
    }
}
