//! Runs fixed lists of operations, and the shrunk lists of faults that were found before.
//!
//! Only `new_seeds` uses the generator, so a change to it does not change what CI runs.

#![cfg(test)]

use std::{path::Path, process::Command};

use tests::{
    localkube::{cache, programs::Kubernetes},
    progress::Progress,
};

const PACKAGE: &str = env!("CARGO_MANIFEST_DIR");

/// A failure never has the mark of a missed deadline, so it is never retried.
fn run(name: &str, arguments: &[String]) {
    let out = Path::new(env!("CARGO_TARGET_TMPDIR")).join("random").join(name);
    let mut tester = Command::new(env!("CARGO_BIN_EXE_random-tester"));
    let status = tester.args(arguments).arg("--out").arg(&out).status().unwrap();
    assert!(status.success(), "the random tester failed; see {}", out.display());
}

macro_rules! plans {
    ($($name:ident: $file:literal),+) => { $(
        #[test]
        #[ignore = "needs etcd"]
        fn $name() {
            run(stringify!($name), &[format!("--replay={PACKAGE}/plans/{}.json", $file)]);
        }
    )+ };
}

plans!(
    first_seed: "mixed-1",
    second_seed: "mixed-2",
    third_seed: "mixed-3",
    fourth_seed: "mixed-4",
    objects_and_files: "objects-and-files",
    reverted_mistakes: "revert"
);

/// Each command is held while the service merges the pieces that it has listed, and again while it prunes them.
#[test]
#[ignore = "needs etcd"]
fn merging_and_pruning_disturb_no_reader() {
    run("races", &["--no-skips".to_owned(), format!("--replay={PACKAGE}/plans/races.json")]);
}

/// The lists mostly wait, so they are dealt out to tests that run at the same time.
mod earlier_faults_stay_fixed {
    use super::*;

    fn run_quarter(index: usize) {
        let folder = Path::new(PACKAGE).join("regressions");
        let files = std::fs::read_dir(folder).unwrap().map(|it| it.unwrap().path());
        let mut files: Vec<_> = files.collect();
        // A longer list takes more time.
        files.sort_by_key(|it| (it.metadata().unwrap().len(), it.clone()));
        let own = files.iter().skip(index).step_by(4);
        let arguments: Vec<_> = own.map(|it| format!("--replay={}", it.display())).collect();
        assert!(!arguments.is_empty());
        run(&format!("regressions-{index}"), &arguments);
    }

    macro_rules! quarters {
        ($($name:ident: $index:literal),+) => { $(
            #[test]
            #[ignore = "needs etcd"]
            fn $name() {
                run_quarter($index);
            }
        )+ };
    }

    quarters!(first_quarter: 0, second_quarter: 1, third_quarter: 2, fourth_quarter: 3);
}

/// Only `cargo xtask test --all` runs this. The output names each seed.
#[tokio::test]
#[ignore = "needs etcd"]
async fn new_seeds() {
    // Installing would switch the link to another version, which other tests may be using.
    if !cache::folder().unwrap().join("kubernetes/kube-apiserver").exists() {
        Box::pin(Kubernetes::usual().unwrap().programs(&Progress::Silent)).await.unwrap();
    }
    // Few seeds get as far as the API server.
    run("applications", &[format!("--replay={PACKAGE}/plans/applications.json")]);
    run("new", &["--minutes=10".to_owned()]);
}

/// CI's run of the central rule of `--service`. The plan has no fault, so the status must turn green.
#[test]
#[ignore = "needs etcd"]
fn a_green_service_survives_a_disaster() {
    let plan = format!("--replay={PACKAGE}/service/routine-work.json");
    run("disaster", &["--service".to_owned(), "--no-skips".to_owned(), plan]);
}

/// Each of these runs waits for minutes, so only `cargo xtask test --all` has them.
mod service {
    use super::*;

    #[test]
    #[ignore = "needs etcd"]
    fn a_green_status_survives_the_written_plans() {
        let files = std::fs::read_dir(Path::new(PACKAGE).join("service")).unwrap();
        let replays = files.map(|it| format!("--replay={}", it.unwrap().path().display()));
        let flags = ["--service", "--jobs=8"].map(String::from);
        run("service-plans", &flags.into_iter().chain(replays).collect::<Vec<_>>());
    }

    #[test]
    #[ignore = "needs etcd"]
    fn a_green_status_survives_new_seeds() {
        run("service-seeds", &["--service", "--jobs=6", "--seeds=12"].map(String::from));
    }
}
