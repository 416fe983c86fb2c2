//! Runs fixed seeds, and the shrunk lists of faults that were found before.

#![cfg(test)]

use std::{path::Path, process::Command};

/// A failure never has the mark of a missed deadline, so it is never retried.
fn run(name: &str, arguments: &[String]) {
    let out = Path::new(env!("CARGO_TARGET_TMPDIR")).join("random").join(name);
    let mut tester = Command::new(env!("CARGO_BIN_EXE_random-tester"));
    let status = tester.args(arguments).arg("--out").arg(&out).status().unwrap();
    assert!(status.success(), "the random tester failed; see {}", out.display());
}

macro_rules! seeds {
    ($($name:ident: $seed:literal),+) => { $(
        #[test]
        #[ignore = "needs etcd"]
        fn $name() {
            run(stringify!($name), &[format!("--seed={}", $seed)]);
        }
    )+ };
}

seeds!(first_seed: 1, second_seed: 2, third_seed: 3, fourth_seed: 4);

#[test]
#[ignore = "needs etcd"]
fn earlier_faults_stay_fixed() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("regressions");
    let files = std::fs::read_dir(folder).unwrap().map(|it| it.unwrap().path());
    let mut arguments: Vec<_> = files.map(|it| format!("--replay={}", it.display())).collect();
    arguments.sort();
    assert!(!arguments.is_empty());
    run("regressions", &arguments);
}

/// Only `cargo xtask test --all` runs this. The output names each seed.
#[test]
#[ignore = "needs etcd"]
fn new_seeds() {
    run("new", &["--minutes=10".to_owned()]);
}
