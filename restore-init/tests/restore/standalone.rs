//! The flags that the chart `etcd-backup` passes to `drill`, or prints for `run`.

use api::init_protocol::{drill::DrillResult, restore_report::REVISION_JUMP};
use testbed::{on_each_version, programs::Version, within};
use tokio::process::Command;

use crate::{
    backup::Stored,
    drills::{command, run},
    original::{Original, Target},
    program::{Program, path_with},
};

const V: Version = Version::V3_6;

on_each_version!(the_charts_two_etcds_prove_a_backup);

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_drill_with_too_old_an_etcd_names_the_setting_and_blames_no_backup() {
    let original = Original::start(Version::V3_7).await;
    let backup = Stored::of(&original).await;
    let mut drill = command(&backup, &original);
    drill.env("PATH", path_with(V)).arg("--version-setting=drill.etcdVersion");
    let advice = format!("set drill.etcdVersion to {}", backup.manifest.source.etcd_version);

    let report = run(&mut drill, DrillResult::Undecided).await;
    assert!(report.message.ends_with(&advice), "{report:?}");

    drill.arg("--fallback-etcd").arg(Version::V3_5.program("etcd"));
    let report = run(&mut drill, DrillResult::Undecided).await;
    assert!(report.message.ends_with(&advice), "{report:?}");
}

/// The variables are those of the chart's containers.
async fn the_charts_two_etcds_prove_a_backup(version: Version) {
    let tools = tempfile::tempdir().unwrap();
    let certificates = tools.path().join("ca-certificates.crt");
    std::fs::write(&certificates, "certificates").unwrap();
    let mut install = std::process::Command::new(env!("CARGO_BIN_EXE_etcd-restore-init"));
    install.arg("install").arg("--to").arg(tools.path()).arg("--certificates").arg(certificates);
    install.env("ETCD_INSTALL_ETCD", Version::V3_7.program("etcd"));
    assert!(install.status().unwrap().success());
    let original = Original::start(version).await;
    let backup = Stored::of(&original).await;
    let mut drill = command(&backup, &original);
    drill.env("PATH", path_with(V)).env("ETCD_DRILL_FALLBACK_ETCD", tools.path().join("etcd"));

    let report = run(&mut drill, DrillResult::Proven).await;

    let started = if version == Version::V3_7 { "etcd 3.7." } else { "etcd 3.6." };
    assert!(report.message.starts_with(started), "{report:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_automatic_bump_starts_at_the_highest_stored_revision() {
    let original = Original::start(V).await;
    let backup = Stored::of(&original).await;
    let client = original.client().await;
    let highest = client.put(b"/later", b"undone").await.unwrap();
    backup.add_later(&original).await;
    let flags = ["--backup", &backup.id(), "--bump-revision=auto"];

    let report = Program::new(&backup, &Target::new(), V).args(flags).run().await.restored();

    assert_eq!(report.revision, Some(backup.manifest.revision));
    assert_eq!(report.bumped_revision, Some(u64::try_from(highest).unwrap() + REVISION_JUMP));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_watch_from_an_earlier_restore_is_cancelled_although_that_one_has_no_backup() {
    let backup = Stored::of(&Original::start(V).await).await;
    let mut seen = backup.manifest.revision;
    // A cluster of one is a new restore even if it has the same token.
    for (jumps, bump) in [(1, "1000000000"), (2, "auto"), (3, "auto")] {
        let target = Target::new();
        let flags = ["--bump-revision", bump, "--initial-cluster-token=same"];
        let report = Program::new(&backup, &target, V).args(flags).run().await.restored();
        let raised = backup.manifest.revision + jumps * REVISION_JUMP;
        assert_eq!(report.bumped_revision, Some(raised));

        let _etcd = target.start(V, &[]).await;
        let words = ["watch", "/fig", &format!("--rev={}", seen + 1)];
        let mut watch = Command::from(V.etcdctl_command(&target.place.client_url, &words));
        let ended = within("the watch ends", watch.kill_on_drop(true).output()).await.unwrap();
        assert!(String::from_utf8_lossy(&ended.stderr).contains("compacted"), "{ended:?}");
        V.etcdctl(&target.place.client_url, &["put", "/fig", "undone"]);
        seen = raised + 1;
    }
}
