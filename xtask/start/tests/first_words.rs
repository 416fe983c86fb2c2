//! What `cargo xtask` says on a machine without Go, before it compiles any dependency.

#![cfg(test)]

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use xtask_start::program::on_path;

/// Returns stderr. There is no cargo on PATH, so the command ends where it would begin to compile.
fn said(line: &str, has_cached_etcd: bool) -> String {
    let name = format!("{line} {has_cached_etcd} {}", std::process::id());
    let home = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let cached = home.join(".cache/etcd-operator/etcd-3.6");
    fs::create_dir_all(&cached).unwrap();
    if has_cached_etcd {
        fs::write(cached.join("etcd"), "").unwrap();
    }
    for program in ["timeout", "id"] {
        symlink(on_path(program).unwrap(), home.join(program)).unwrap();
    }
    let mut start = Command::new(env!("CARGO_BIN_EXE_xtask-start"));
    start.args(line.split(' ')).env("PATH", &home).env("HOME", &home).env_remove("XDG_CACHE_HOME");
    let output = start.output().unwrap();
    fs::remove_dir_all(home).unwrap();
    String::from_utf8(output.stderr).unwrap()
}

const COMPILES: &str = "cannot start cargo";
const NO_GO: &str = "Go 1.27 is not on PATH";

#[test]
#[ignore = "needs timeout and id"]
fn a_command_that_lacks_a_tool_fails_before_it_compiles() {
    for (line, reason) in [
        ("demo", NO_GO),
        ("demo --no-kubernetes", NO_GO),
        ("demo --tls", "cannot run the local Kubernetes"),
        ("demo --context=kind", "kubectl"),
        ("test --strict", NO_GO),
        ("test --all", "npm is not on PATH"),
        ("test --keep", "the local Kubernetes"),
    ] {
        let said = said(line, false);
        assert!(said.contains(reason) && !said.contains(COMPILES), "{line}: {said}");
    }
}

#[test]
#[ignore = "needs timeout and id"]
fn the_tests_first_say_what_they_leave_out() {
    let said = said("test", false);
    assert!(said.contains(NO_GO) && said.contains(COMPILES), "{said}");
}

#[test]
#[ignore = "needs timeout and id"]
fn help_and_a_demo_that_finds_etcd_need_no_go() {
    for line in ["test --all --help", "demo --no-kubernetes"] {
        let said = said(line, true);
        assert!(!said.contains(NO_GO) && said.contains(COMPILES), "{line}: {said}");
    }
}

#[test]
#[ignore = "needs timeout and id"]
fn the_fast_tests_start_without_go_and_without_compiling_xtask() {
    assert_eq!(said("test --fast --strict", false), "error: git is not on PATH; install it\n");
}
