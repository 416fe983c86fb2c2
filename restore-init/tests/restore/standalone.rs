//! The flags that the chart `etcd-backup` passes to `drill`, or prints for `run`.

use api::drill::DrillResult;
use api::restore::REVISION_JUMP;
use testbed::programs::Version;

use crate::{
    backup::Stored,
    drills::{command, run},
    original::{Original, Target},
    program::{Program, path_with},
};

const V: Version = Version::V3_6;

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_drill_with_too_old_an_etcd_names_the_setting_and_blames_no_backup() {
    let original = Original::start(Version::V3_7).await;
    let backup = Stored::of(&original).await;
    let mut drill = command(&backup, &original);
    drill.env("PATH", path_with(V)).arg("--version-setting=drill.etcdVersion");

    let report = run(&mut drill, DrillResult::Undecided).await;

    let advice = format!("set drill.etcdVersion to {}", backup.manifest.source.etcd_version);
    assert!(report.message.ends_with(&advice), "{report:?}");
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
