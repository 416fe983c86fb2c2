//! A second run on a directory that the first one has restored.

use std::{fs, process::Stdio};

use serde_json::Value;
use testbed::{cluster::Cluster, on_each_version, programs::Version, within};
use tokio::{io::AsyncWriteExt, process::Command};

use crate::{
    backup::Stored,
    logged::Logged,
    network,
    original::{Original, Target},
    program::{Program, path_with},
    sidecar::Sidecar,
};

const V: Version = Version::V3_6;
const NOTHING_RESTORED: &str = "warning: nothing was restored now";

on_each_version!(it_says_what_has_become_of_the_directory);

async fn small(version: Version) -> Original {
    Original::of(version, Cluster::start(version, 1).await)
}

async fn it_says_what_has_become_of_the_directory(version: Version) {
    let backup = Stored::of(&small(version).await).await;
    let target = Target::new();
    let run = async || Program::new(&backup, &target, version).run().await;
    let member = target.data_dir().join("member");
    assert!(!run().await.stderr.contains(NOTHING_RESTORED));
    let unused = run().await;
    assert!(unused.stderr.contains(NOTHING_RESTORED), "{unused:?}");
    assert!(unused.restored().remarks.is_empty());

    let etcd = target.start(version, &[]).await;
    // A snapshot commits the database.
    let copy = tempfile::NamedTempFile::new().unwrap();
    version.etcdctl(&target.place.client_url, &["snapshot", "save", copy.path().to_str().unwrap()]);
    drop(etcd);
    let used = run().await.restored();
    assert!(used.already_restored && used.message.contains("etcd has used"), "{used:?}");

    fs::remove_dir_all(member.join("wal")).unwrap();
    assert!(run().await.restored().message.contains("member/wal has no log"));
    fs::File::options().write(true).open(member.join("snap/db")).unwrap().set_len(8192).unwrap();
    assert!(run().await.failed(3, "DataDirNotEmpty").message.contains("is damaged"));
    fs::remove_dir_all(member.join("snap")).unwrap();
    assert!(run().await.failed(3, "DataDirNotEmpty").message.contains("has lost member/snap/db"));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn every_repeated_run_warns_except_that_of_a_members_pod() {
    let original = small(V).await;
    let backup = Stored::of(&original).await;
    let sidecar = Sidecar::start(&backup, []).await;
    let id = backup.id();
    for (is_from_sidecar, flag, warns) in [
        (false, "--strict=false", true),
        (false, "--restore-id=7", true),
        (true, "--allow-inexact", true),
        (true, "--restore-id=7", false),
    ] {
        let target = Target::new();
        let run = async || {
            let program = if is_from_sidecar {
                network::exact(&sidecar, &target).args(["--backup", id.as_str()])
            } else {
                Program::new(&backup, &target, V)
            };
            program.args([flag]).run().await
        };
        let first = run().await.restored();

        let again = run().await;

        assert_eq!(again.stderr.contains(NOTHING_RESTORED), warns, "{flag}: {again:?}");
        assert_eq!(again.stderr.contains("move the directory away"), warns, "{flag}: {again:?}");
        let again = again.restored();
        assert!(again.already_restored && again.remarks == first.remarks, "{flag}: {again:?}");
    }
}

/// Returns the exit code.
async fn piped(from: &str, bytes: &[u8], target: &Target) -> Option<i32> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_etcd-restore-init"));
    command.args(["run", "--from", from, "--data-dir"]).arg(target.data_dir());
    command.env("PATH", path_with(V)).stdin(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().unwrap();
    // A run that does not read its input closes the pipe.
    drop(child.stdin.take().unwrap().write_all(bytes).await);
    within("the program exits", child.wait()).await.unwrap().code()
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_snapshot_is_recognized_by_its_bytes() {
    let original = small(V).await;
    let first = original.snapshot();
    original.cluster.etcdctl("put /plum ripe");
    let second = original.snapshot();
    for from in ["-", "/dev/stdin"] {
        let target = Target::new();
        for (bytes, code) in [(&first[..], 0), (&first, 0), (&second, 3), (b"", 3)] {
            assert_eq!(piped(from, bytes, &target).await, Some(code), "{from}");
        }
    }

    let file = tempfile::NamedTempFile::new().unwrap();
    let target = Target::new();
    let run = async |bytes: &[u8]| {
        fs::write(&file, bytes).unwrap();
        file.as_file().set_modified(std::time::UNIX_EPOCH).unwrap();
        Program::from(file.path().to_str().unwrap(), &target, V).run().await
    };
    run(&first).await.restored();
    assert!(run(&first).await.restored().already_restored);
    run(&second).await.failed(3, "DataDirNotEmpty");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_inexact_result_needs_the_same_consent_again() {
    const TIME: &str = "2026-11-22T16:50:00Z";
    let backup = Logged::start(V).await.backup;
    let run = async |target: &Target, flags: &[&str]| {
        Program::new(&backup, target, V).args(flags).run().await
    };

    let target = Target::new();
    run(&target, &["--at", TIME, "--allow-inexact"]).await.restored();
    run(&target, &["--at", TIME]).await.failed(3, "Inexact");
    assert!(run(&target, &["--at", TIME, "--allow-inexact"]).await.restored().already_restored);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_directory_from_the_previous_release_is_recognized_and_nothing_claims_a_restore() {
    let (backup, target) = (Stored::of(&small(V).await).await, Target::new());
    let [first, _] = Program::new(&backup, &target, V).output_texts().await;
    assert!(first.contains("\nRestored: "), "{first}");

    let path = target.data_dir().join("member/etcd-restore.json");
    let mut marker: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    marker["flags"] = format!(
        "--namespace=orchard --cluster=quince --name={} --initial-advertise-peer-urls={} --bump-revision=1000000000",
        target.place.name, target.place.peer_url
    )
    .into();
    marker["lacksOnlyLog"] = false.into();
    fs::write(&path, marker.to_string()).unwrap();
    // A unit's `ExecStartPre` has etcd's own variables.
    let program =
        Program::new(&backup, &target, V).env("ETCD_INITIAL_CLUSTER", "a=http://a:1,b=http://b:1");
    let [again, warnings] = program.output_texts().await;
    assert!(again.starts_with("Nothing was restored: ") && !again.contains("Restored:"), "{again}");
    assert!(warnings.contains("to restore afresh"), "{warnings}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn another_manifest_digest_is_another_restore() {
    let backup = Stored::of(&small(V).await).await;
    let target = Target::new();
    let run = async |digest: &str| {
        let flags = ["--backup", &backup.id(), "--manifest-digest", digest];
        Program::new(&backup, &target, V).args(flags).run().await
    };
    for _ in 0..2 {
        run(&backup.digest.to_string()).await.restored();
    }
    run(&"0".repeat(64)).await.failed(3, "DataDirNotEmpty");
}
