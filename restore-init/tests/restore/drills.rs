//! `drill` proves good backups, finds what `verify` cannot, and never blames a backup for its own failures.

use std::{os::unix::fs::PermissionsExt, process::Stdio};

use api::init_protocol::drill::{Blame, DrillReport, DrillResult};
use archive::base::digest::Digest;
use etcd::{Endpoint, MemberClient, Tls};
use testbed::{TIMEOUT, cluster::TIMEOUTS, on_each_version, programs::Version, until, within};
use tokio::process::Command;

use crate::{backup::Stored, logged::Logged, original::Original, program::path_with};

const V: Version = Version::V3_6;

on_each_version!(a_backup_with_its_log_is_proven, one_wrong_value_is_found);

pub(crate) fn command(backup: &Stored, original: &Original) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_etcd-restore-init"));
    command.args([
        "drill",
        "--json",
        "--namespace=orchard",
        "--cluster=quince",
        "--from",
        &backup.url(),
    ]);
    command.env("PATH", path_with(original.version));
    command.env("ETCDCTL_ENDPOINTS", &original.place().client_url);
    command.stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// Runs a drill that must end with this result and leave no file.
pub(crate) async fn run(command: &mut Command, expected: DrillResult) -> DrillReport {
    let folder = tempfile::tempdir().unwrap();
    let output =
        within("the drill exits", command.env("TMPDIR", folder.path()).output()).await.unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    let report: DrillReport = serde_json::from_slice(&output.stdout).expect(&said);
    assert_eq!(
        (report.result, output.status.code()),
        (expected, Some(expected.exit_code().into())),
        "{said}"
    );
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    report
}

async fn a_backup_with_its_log_is_proven(version: Version) {
    let log = Logged::start(version).await;
    let client = log.original.client().await;
    let keys = client.get_prefix(b"").await.unwrap().len().try_into().ok();
    let later = client.put(b"/trees/001", b"later").await.unwrap();
    let mut drill = command(&log.backup, &log.original);

    let report = run(&mut drill, DrillResult::Proven).await;

    assert_eq!((report.revision, report.keys, report.compared), (Some(log.last), keys, keys));
    assert_eq!(client.status().await.unwrap().revision, later);

    client.compact(later, TIMEOUT).await.unwrap();
    let report = run(drill.arg("--rto=1ms"), DrillResult::TooSlow).await;
    assert!(report.message.contains("; the restore waited "), "{}", report.message);
    assert_eq!(report.compared, keys.map(|keys: u64| keys - 1));
}

/// The backup is well-formed, and all its digests match.
async fn one_wrong_value_is_found(version: Version) {
    let original = Original::start(version).await;
    original.client().await.put(b"/price", b"one hundred").await.unwrap();
    let mut raw = original.snapshot();
    raw.truncate(raw.len() - 32);
    while let Some(at) = raw.windows(11).position(|some| some == b"one hundred") {
        raw[at..at + 3].copy_from_slice(b"two");
    }
    raw.extend(*Digest::of(&raw).as_bytes());
    let backup = Stored::of_snapshot(&original, &raw).await;
    let mut drill = command(&backup, &original);

    let report = run(&mut drill, DrillResult::Disproven).await;

    assert_eq!(report.blame, Some(Blame::Backup));
    assert!(
        report.message.contains("the key /price was restored with another value"),
        "{report:?}"
    );
    let report = run(drill.env_remove("ETCDCTL_ENDPOINTS"), DrillResult::Proven).await;
    assert!(report.compared.is_none() && report.message.contains("not compared"), "{report:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_log_that_lacks_one_change_is_blamed_and_not_its_backup() {
    let one_of_many = |it: &snapshot::Record| it.is_deletion && it.key == b"/trees/065";
    let log = Logged::edited(V, &[], |records| records.retain(|it| !one_of_many(it))).await;
    let report = run(&mut command(&log.backup, &log.original), DrillResult::Disproven).await;
    assert_eq!(report.blame, Some(Blame::Log));
    assert!(
        report.message.contains("/trees/065 was restored, but is not in the running etcd"),
        "{report:?}"
    );

    log.lose_first_piece();
    let report = run(&mut command(&log.backup, &log.original), DrillResult::Disproven).await;
    assert_eq!(report.blame, Some(Blame::Log));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn damaged_bytes_are_told_from_the_drills_own_failures() {
    let original = Original::start(V).await;
    let backup = Stored::of(&original).await;
    let killed = backup.folder.path().join("killed");
    std::fs::write(&killed, "#!/bin/sh\nkill -9 $$\n").unwrap();
    std::fs::set_permissions(&killed, PermissionsExt::from_mode(0o755)).unwrap();
    let other = Original::start(V).await;
    for flag in [
        format!("--etcd={}", killed.display()),
        format!("--work-dir={}/missing", backup.folder.path().display()),
        format!("--endpoints={}", other.place().client_url),
    ] {
        run(command(&backup, &original).arg(flag), DrillResult::Undecided).await;
    }

    let mut bytes = std::fs::read(backup.data()).unwrap();
    bytes[50_000] ^= 1;
    std::fs::write(backup.data(), bytes).unwrap();
    let report = run(&mut command(&backup, &original), DrillResult::Disproven).await;
    assert_eq!(report.blame, Some(Blame::Bytes));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_restored_etcd_refuses_other_local_clients() {
    let original = Original::start(V).await;
    let backup = Stored::of(&original).await;
    // The drill waits for this reference, which never answers, while its etcd runs.
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (folder, mut drill) = (tempfile::tempdir().unwrap(), command(&backup, &original));
    drill.env("ETCDCTL_ENDPOINTS", silent.local_addr().unwrap().to_string());
    let _drill = drill.arg("--work-dir").arg(folder.path()).spawn().unwrap();
    let _waiting = within("the drill connects", silent.accept()).await;
    let urls = until("etcd runs", async || {
        let lines = std::fs::read_dir("/proc").unwrap().flatten();
        let mut lines =
            lines.filter_map(|it| std::fs::read_to_string(it.path().join("cmdline")).ok());
        let line = lines
            .find(|it| it.contains(folder.path().to_str().unwrap()) && it.contains("--listen-"))?;
        let urls =
            line.split('\0').filter_map(|word| word.strip_prefix("--listen-")?.split_once('='));
        Some(urls.map(|(_, url)| url.to_owned()).collect::<Vec<_>>())
    })
    .await;
    assert_eq!(urls.len(), 2);
    let own = std::fs::read_dir(folder.path()).unwrap().next().unwrap().unwrap().path();
    assert!(urls.iter().all(|url| url.starts_with("https://127.0.0.1:")), "{urls:?}");
    let [ca, certificate, key] = ["ca.crt", "tls.crt", "tls.key"].map(|name| own.join(name));
    let is_served = async |own| {
        let (endpoint, tls) = (
            Endpoint { url: urls[0].clone(), server_name: None },
            Tls::from_files(&ca, own).unwrap(),
        );
        let client = MemberClient::connect_tls(&endpoint, &tls, &TIMEOUTS).await.ok()?;
        client.get(b"/leased").await.ok()
    };
    assert!(is_served(Some((&certificate, &key))).await.is_some());
    assert!(is_served(None).await.is_none());
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_hundred_drills_under_writes_leases_and_compaction_raise_no_false_alarm() {
    let original = Original::start(V).await;
    let client = original.client().await;
    let writing = async {
        for number in 0_u32..=u32::MAX {
            let key = format!("/trees/{:03}", fastrand::u8(..));
            let revision = client.put(key.as_bytes(), &number.to_be_bytes()).await.unwrap();
            client.delete(format!("/trees/{:03}", fastrand::u8(..)).as_bytes()).await.unwrap();
            if number % 150 == 0 {
                client.compact(revision, TIMEOUT).await.unwrap();
            }
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    };
    let drilling = async {
        for round in 0..100 {
            let lease = original.cluster.grant_lease(2);
            original.cluster.etcdctl(&format!("put /leased/{round} leaf --lease {lease:x}"));
            run(&mut command(&Stored::of(&original).await, &original), DrillResult::Proven).await;
        }
    };
    tokio::select! { () = writing => {}, () = drilling => {} }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_report_names_an_invalid_field_of_the_manifest() {
    let original = Original::start(V).await;
    let backup = Stored::of_bytes(&original.snapshot(), "3.6.0", |manifest| {
        manifest.lineage = serde_json::from_value("plum".into()).unwrap();
    })
    .await;
    let mut drill = command(&backup, &original);

    let report = run(drill.env_remove("ETCDCTL_ENDPOINTS"), DrillResult::Proven).await;

    assert!(report.message.contains("ignoring the invalid field lineage"), "{report:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_next_drill_removes_what_a_killed_one_has_left() {
    let original = Original::start(Version::V3_6).await;
    let (backup, folder) = (Stored::of(&original).await, tempfile::tempdir().unwrap());
    let [mut killed, mut next] = [(); 2].map(|()| command(&backup, &original));
    killed.arg("--work-dir").arg(folder.path()).env("ETCD_FAULT_POINT", "workspace");
    within("the drill dies", killed.output()).await.unwrap();
    assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 1);

    run(next.arg("--work-dir").arg(folder.path()), DrillResult::Proven).await;
    assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 0);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn data_that_a_restore_would_refuse_is_not_proven_until_it_is_named() {
    let log = Logged::start(V).await;
    let named = log.backup.id();
    let drill = async |flags: &[&str], expected| {
        run(command(&log.backup, &log.original).args(flags), expected).await
    };
    let refused =
        command(&log.backup, &log.original).args(["--backup", &named]).output().await.unwrap();
    assert_eq!(refused.status.code(), Some(2), "the log goes on after that backup");
    assert_eq!(
        drill(&["--at", &named], DrillResult::Proven).await.revision,
        Some(log.backup.manifest.revision)
    );

    let earlier = log.backup.manifest.id;
    log.backup
        .add_edited(&log.original, |manifest| {
            let first = archive::formats::lineage::Lineage::first(earlier);
            manifest.lineage = Some(first.next(&manifest.cluster.uid, earlier, manifest.id)).into();
        })
        .await;
    assert!(drill(&[], DrillResult::Undecided).await.message.contains(&named));
    let report = drill(&["--backup", &named, "--at=latest"], DrillResult::Proven).await;
    assert_eq!(report.revision, Some(log.last));
}
