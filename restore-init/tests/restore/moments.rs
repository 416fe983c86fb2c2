//! Restores to a revision within a backup, and to a time.

use testbed::{on_each_version, programs::Version};

use crate::{
    backup::Stored,
    logged::Logged,
    network,
    original::{Original, Target, keys},
    program::Program,
    sidecar::Sidecar,
};

const V: Version = Version::V3_6;

on_each_version!(any_revision_in_a_backup_comes_back_as_it_was);

async fn any_revision_in_a_backup_comes_back_as_it_was(version: Version) {
    let original = Original::start(version).await;
    let backup = Stored::of(&original).await;
    for back in [1, 9, 30, 150] {
        let (target, revision) = (Target::new(), backup.manifest.revision - back);
        let program = Program::new(&backup, &target, version);
        let report = program.args(["--at", &revision.to_string()]).run().await.restored();
        assert_eq!(report.revision, Some(revision));
        assert_eq!(report.backup, Some(backup.id()));
        let restored = target.start(version, &[]).await;
        let then = keys(version, original.place(), &["--rev", &revision.to_string()]);
        assert_eq!(keys(version, &target.place, &[]), then);
        drop(restored);
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn what_no_backup_has_is_refused_with_what_can_be_had() {
    let original = Original::start(V).await;
    let (backup, target) = (Stored::of(&original).await, Target::new());
    let last = backup.manifest.revision;
    let refused = async |to: &str, more: &[&str]| {
        let program = Program::new(&backup, &target, V).args(["--at", to]).args(more);
        program.run().await.failed(3, "NoBackup").message
    };
    let id = backup.id();
    for more in [&[][..], &["--backup", &id]] {
        let beyond = refused(&(last + 1).to_string(), more).await;
        assert!(
            beyond.contains(&format!("the nearest is {last}. "))
                && beyond.ends_with("--allow-inexact"),
            "{beyond}"
        );
        let early = refused("2026-11-22T16:49:05Z", more).await;
        assert!(early.ends_with("the first is from 2026-11-22T16:49:06Z"), "{early}");
    }
    assert_eq!(target.files(), Vec::<std::path::PathBuf>::new());
    let program = || Program::new(&backup, &target, V).args(["--at", "2026-11-22 17:00 UTC"]);
    let inexact = program().run().await.failed(3, "Inexact").message;
    assert!(inexact.contains(&format!("revision {last} as of 2026-11-22T16:49:06Z")), "{inexact}");
    let ended = program().args(["--allow-inexact"]).run().await;
    assert!(ended.stderr.contains("no change log covers"), "{}", ended.stderr);
    assert_eq!(ended.restored().revision, Some(last));
    // `--at` has another value, so the existing data directory is not the result of this restore.
    let program = Program::new(&backup, &target, V).args(["--at", &last.to_string()]);
    program.run().await.failed(3, "DataDirNotEmpty");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_time_that_no_log_covers_needs_consent() {
    const TIME: &str = "2026-11-22T16:50:00Z";
    let Logged { backup, .. } = &Logged::start(V).await;
    let sidecar = Sidecar::start(backup, []).await;
    let programs =
        |target: &Target| [Program::new(backup, target, V), network::exact(&sidecar, target)];
    let is_refused = async |flags: [&str; 2], reason: &str| {
        let target = Target::new();
        for program in programs(&target) {
            program.args(flags).run().await.failed(3, reason);
        }
    };
    is_refused(["--at", TIME], "Inexact").await;

    std::fs::remove_dir_all(backup.folder.path().join("v1/orchard/quince/0e1f-77/log")).unwrap();

    is_refused(["--at", TIME], "Inexact").await;
    is_refused(["--at", "2100-01-01T00:00:00Z"], "Inexact").await;
    is_refused(["--at", &(backup.manifest.revision + 1).to_string()], "NoBackup").await;
    let target = Target::new();
    let removed = Program::new(backup, &target, V).args([format!("--to={TIME}")]).run().await;
    assert!(removed.code == Some(2) && removed.stderr.contains("moment as --at"), "{removed:?}");
    for program in programs(&target) {
        let ended = program.args(["--at", TIME, "--allow-inexact"]).run().await;
        let warning = ended.stderr.lines().find(|line| line.starts_with("warning: "));
        assert!(warning.is_some_and(|it| it.contains("no change log covers")), "{}", ended.stderr);
        let report = ended.restored();
        assert_eq!(report.revision, Some(backup.manifest.revision));
        assert!(report.log_refused.unwrap().starts_with("no change log covers"));
        std::fs::remove_dir_all(target.data_dir()).unwrap();
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_sidecar_gives_any_revision_too_and_a_kill_is_made_good() {
    let original = Original::start(V).await;
    let (backup, target) = (Stored::of(&original).await, Target::new());
    let sidecar = Sidecar::start(&backup, []).await;
    let revision = (backup.manifest.revision - 40).to_string();
    let program = || network::exact(&sidecar, &target).args(["--at", &revision]);
    for stage in ["downloaded", "restoring"] {
        let ended = program().dying_at(stage).start().wait().await.unwrap();
        assert!(!ended.success() && !target.data_dir().exists());
    }

    program().run().await.restored();

    let _restored = target.start(V, &[]).await;
    let then = keys(V, original.place(), &["--rev", &revision]);
    assert_eq!(keys(V, &target.place, &[]), then);
}
