//! The first step of `cargo xtask`: chooses how to compile, and then has cargo build and run xtask.
//!
//! xtask shares crates with the tests. If it chose these settings itself, those crates would be compiled twice.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

const LINTER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/lint-and-compile");
/// The settings of rustc's allocator.
const JEMALLOC: &str = "MALLOC_CONF";

fn main() -> ExitCode {
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    let mut cargo = cargo_run(&arguments);
    use_huge_pages(&mut cargo);
    if arguments.first().is_some_and(|task| task == "test") {
        coalesce_timers();
    }
    let error = cargo.exec();
    eprintln!("error: cannot start cargo: {error}");
    ExitCode::FAILURE
}

fn cargo_run(arguments: &[OsString]) -> Command {
    let words: Vec<&str> = arguments.iter().filter_map(|word| word.to_str()).collect();
    let mut cargo = Command::new("cargo");
    // Not by its package: libraries then get the features of the whole workspace, so the tests can reuse them.
    cargo.args(["run", "--bin", "xtask"]);
    match words.as_slice() {
        ["bench", ..] | ["help", "bench", ..] => {
            cargo.args(["--features", "xtask/bench"]);
        }
        ["test", flags @ ..] if flags.iter().all(|flag| ["--strict", "--keep"].contains(flag)) => {
            compile_once(&mut cargo);
            cargo.env("RUSTC_WORKSPACE_WRAPPER", LINTER);
        }
        // Without the linter, because this also compiles other profiles and earlier releases.
        ["test", flags @ ..] if flags.contains(&"--all") => compile_once(&mut cargo),
        _ => {}
    }
    cargo.arg("--").args(arguments);
    cargo
}

/// Incremental data and debug information only pay off while you edit.
fn compile_once(cargo: &mut Command) {
    cargo.env("CARGO_INCREMENTAL", "0").env("CARGO_PROFILE_DEV_DEBUG", "false");
}

/// rustc needs about a tenth less CPU time with huge pages. Many kernels hand them out only on request.
fn use_huge_pages(cargo: &mut Command) {
    let mode = std::fs::read_to_string("/sys/kernel/mm/transparent_hugepage/enabled");
    if mode.is_ok_and(|mode| mode.contains("[madvise]")) && std::env::var_os(JEMALLOC).is_none() {
        cargo.env(JEMALLOC, "thp:always,metadata_thp:always");
    }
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

    fn variables(line: &str) -> Vec<OsString> {
        let arguments: Vec<OsString> = line.split(' ').map(OsString::from).collect();
        cargo_run(&arguments).get_envs().map(|(name, _)| name.to_owned()).collect()
    }

    #[test]
    fn ci_compiles_as_the_readmes_command_does() {
        let ci = include_str!("../../../.ci/run").split_once("cargo xtask ").unwrap().1;
        assert_eq!(variables(ci.trim_end_matches(" \"$@\"\n")), variables("test"));
        assert!(variables("test").contains(&"RUSTC_WORKSPACE_WRAPPER".into()));
    }

    #[test]
    fn the_commands_of_daily_work_compile_as_plain_cargo_does() {
        for line in ["test --fast", "test --changed --keep", "images --dev", "demo"] {
            assert!(variables(line).is_empty(), "{line}");
        }
    }
}
