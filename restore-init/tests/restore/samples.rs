//! etcd serves the same keys as it did when a release stored the samples in `backup-sidecar/tests/golden`.

use std::{fs, path::Path};

use serde_json::Value;
use testbed::programs::Version;

use crate::{
    original::{Target, keys},
    program::Program,
};

const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../backup-sidecar/tests/golden");

/// Restores the latest data, and revision 5, which lies between two backups and has been compacted since.
async fn check(folder: &str, version: Version, flags: &[&str]) {
    let (sample, store) = (Path::new(GOLDEN).join(folder), tempfile::tempdir().unwrap());
    // A restore writes a marker into its store.
    let mut copy = std::process::Command::new("cp");
    assert!(copy.arg("-r").arg(sample.join("v1")).arg(store.path()).status().unwrap().success());
    let url = format!("file://{}", store.path().display());
    let recorded = fs::read_to_string(sample.join("etcd.jsonl")).unwrap();
    let states: Vec<Value> = recorded.lines().map(|it| serde_json::from_str(it).unwrap()).collect();
    let fifth = states.iter().find(|state| state["header"]["revision"] == 5);
    for (at, state) in [("--at=latest", states.last()), ("--at=5", fifth)] {
        let target = Target::new();
        let program = Program::from(&url, &target, version).args(["--cluster=kv", at]);
        program.args(flags).run().await.restored();
        let _restored = target.start(version, &[]).await;
        assert_eq!(keys(version, &target.place, &[]), state.unwrap()["kvs"], "{folder} {at}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn backups_of_the_first_release_are_restored_equal() {
    check("dbf227e-once-3.5", Version::V3_5, &[]).await;
    check("dbf227e-once", Version::V3_6, &[]).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn change_logs_are_restored_equal() {
    check("eb27553c-follow", Version::V3_6, &[]).await;
    check("2170df61-serve", Version::V3_6, &["--namespace=shop"]).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn encrypted_archives_and_imports_are_restored_equal() {
    let key = format!("--key-file={GOLDEN}/encrypted/key.txt");
    check("2170df61-standalone", Version::V3_6, &[&key]).await;
    check("2170df61-import", Version::V3_6, &[&key]).await;
}
