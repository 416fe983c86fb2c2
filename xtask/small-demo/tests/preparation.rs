//! What `xtask/start` builds for the demo. `xtask/tests/anywhere.rs` runs the demo itself.

#![cfg(test)]

use std::collections::BTreeSet;
use std::process::Command;

use etcd_version::Version;
use xtask_start::demo_etcd::is_supported;
use xtask_start::small_demo::{BINARIES, FEATURES};

/// Each package from a registry, with its features.
fn libraries(selection: impl IntoIterator<Item = String>) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--locked", "--edges=no-dev", "--prefix=none", "--format={p} {f}"]);
    let output = cargo.args(selection).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tree = String::from_utf8(output.stdout).unwrap();
    let lines = tree.lines().filter(|line| !line.contains(" (/"));
    lines.map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

fn package(name: &str) -> String {
    format!("--package={name}")
}

#[test]
#[ignore = "needs cargo and bash"]
fn libraries_have_the_same_features_as_in_the_whole_workspace() {
    let demo = libraries(BINARIES.into_iter().chain([FEATURES]).map(package));
    let suite = libraries(["--workspace".to_owned()]);
    let twice: Vec<&String> = demo.difference(&suite).collect();
    assert!(twice.is_empty(), "add the features that these lack to xtask/{FEATURES}: {twice:#?}");
}

#[test]
#[ignore = "needs cargo and bash"]
fn the_demo_compiles_no_kubernetes_client() {
    assert!(!libraries(BINARIES.map(package)).iter().any(|line| line.starts_with("kube ")));
}

#[test]
fn the_demo_takes_the_releases_of_etcd_that_the_operator_supports() {
    for minor in 3..12 {
        for patch in 0..30 {
            let number = format!("3.{minor}.{patch}");
            let version: Version = number.parse().unwrap();
            assert_eq!(is_supported(&number), version.is_supported(), "{number}");
        }
    }
    assert!(!is_supported("3.7.0-rc.1") && !is_supported(""));
}
