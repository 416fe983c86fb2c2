//! What `cargo xtask test --fast` selects in this repository.

#![cfg(test)]

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use tests::localkube::workspace;
use xtask_start::checkout::edited_files;
use xtask_start::fast::{Plan, slow_tests};

fn plan(files: &[&str]) -> Plan {
    Plan::new(&workspace(), &files.iter().map(PathBuf::from).collect()).unwrap()
}

fn targets(files: &[&str]) -> String {
    Vec::from_iter(plan(files).targets).join(" ")
}

fn output(folder: &Path, program: &str, arguments: &[&str]) -> String {
    let mut command = Command::new(program);
    command.current_dir(folder).env("GIT_CONFIG_GLOBAL", "/dev/null");
    let output = command.args(arguments).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn an_edit_selects_only_the_fast_targets_of_its_own_package() {
    assert_eq!(targets(&["operator/src/main.rs"]), "--bin=etcd-operator");
    assert_eq!(targets(&["backup-sidecar/src/main.rs"]), "--bin=etcd-backup-sidecar");
    assert_eq!(targets(&["backup-sidecar/tests/log/scene.rs"]), "--test=log");
    assert_eq!(targets(&["restore-init/tests/leave.rs"]), "--test=leave");
    assert_eq!(targets(&["crates/planner/src/lib.rs"]), "--lib --test=behaviour --test=properties");
    assert_eq!(targets(&["xtask/small-demo/src/main.rs"]), "--bin=small-demo");
    let packages = plan(&["crates/planner/src/lib.rs"]).package_flags().collect::<Vec<_>>();
    assert!(packages.contains(&"--package=planner".into()), "{packages:?}");
    assert!(!packages.contains(&"--package=api".into()), "{packages:?}");
}

#[test]
fn files_without_fast_tests_are_reported() {
    let files =
        ["Cargo.lock", "crates/planner/tests/model/main.rs", "tests/tests/scenarios/tls.rs"];
    assert_eq!(plan(&files).untested, files.map(PathBuf::from));
    assert_eq!(targets(&files), "");
}

#[test]
fn cargo_knows_every_target_that_an_edit_selects() {
    let json = output(&workspace(), "cargo", &["metadata", "--format-version=1", "--no-deps"]);
    let metadata: Value = serde_json::from_str(&json).unwrap();
    let mut test_targets = BTreeSet::new();
    for package in metadata["packages"].as_array().unwrap() {
        let flag = |target: &Value| match target["kind"][0].as_str().unwrap() {
            "lib" => "--lib".to_owned(),
            kind => format!("--{kind}={}", target["name"].as_str().unwrap()),
        };
        let known: BTreeSet<_> = package["targets"].as_array().unwrap().iter().map(flag).collect();
        // Cargo looks for the name in all selected packages.
        for target in known.iter().filter(|it| it.starts_with("--test=")) {
            assert!(test_targets.insert(target.clone()), "rename one of the two targets {target}");
        }
        let selected = plan(&[package["manifest_path"].as_str().unwrap()]).targets;
        assert!(!selected.is_empty() && selected.is_subset(&known), "{selected:?} of {known:?}");
    }
}

#[test]
#[ignore = "needs cargo and bash"]
fn dependencies_keep_the_features_that_they_have_in_the_whole_workspace() {
    let libraries = |packages: Vec<String>| -> BTreeSet<String> {
        let mut arguments = vec!["tree", "--locked", "--prefix=none", "--format={p} {f}"];
        arguments.extend(packages.iter().map(String::as_str));
        let tree = output(&workspace(), "cargo", &arguments);
        tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
    };
    let fast = libraries(plan(&["crates/planner/src/lib.rs"]).package_flags().collect());
    let whole = libraries(vec!["--workspace".into()]);
    let twice: Vec<_> = fast.difference(&whole).collect();
    assert!(twice.is_empty(), "add the features that these lack to xtask/Cargo.toml: {twice:#?}");
}

#[test]
fn every_listed_slow_test_exists() {
    let arguments = [
        "-c",
        "safe.directory=*",
        "grep",
        "--untracked",
        "-ohE",
        "fn [a-z0-9_]{12,}",
        "--",
        "*.rs",
    ];
    let functions = output(&workspace(), "git", &arguments);
    let functions: BTreeSet<&str> = functions.lines().map(|it| &it["fn ".len()..]).collect();
    let exists = |test: &&str| test.split("::").any(|part| functions.contains(part));
    let missing: Vec<&str> = slow_tests().filter(|test| !exists(test)).collect();
    assert!(missing.is_empty(), "correct these in xtask/start/slow-tests.txt: {missing:#?}");
}

#[test]
fn committed_uncommitted_untracked_and_renamed_files_count_but_not_later_ones_of_main() {
    let script = "
        commit() { git add . && git -c user.name=t -c user.email=t@example.com commit -m step; }
        git init --initial-branch=main
        for file in same edited old; do echo $file >$file; done
        echo ignored >.gitignore && commit
        git branch topic && touch later && commit
        git checkout topic && git mv old new && commit
        echo more >>edited && touch 'not tracked' ignored";
    let folder = tempfile::tempdir().unwrap();
    output(folder.path(), "sh", &["-ec", script]);
    let expected = ["edited", "new", "not tracked", "old"].map(PathBuf::from);
    assert_eq!(edited_files(folder.path()).unwrap(), expected.into());
}
