//! `run` says if other data than it restores may be meant.

use std::{fs, os::unix::fs::PermissionsExt};

use testbed::programs::Version;

use crate::{
    backup::Stored,
    network,
    original::{Original, Target},
    program::Program,
    sidecar::{DAMAGED_ID, Sidecar},
};

const V: Version = Version::V3_6;

#[tokio::test]
#[ignore = "needs etcd"]
async fn ignored_variables_and_later_data_are_named() {
    let backup = Stored::of(&Original::start(V).await).await;
    let stderr = async |variables: &[(&str, &str)]| {
        let ended = Program::new(&backup, &Target::new(), V)
            .args(["--uid=0e1f-77"])
            .envs(variables)
            .run()
            .await;
        assert_eq!(ended.code, Some(0), "{ended:?}");
        ended.stderr
    };
    let url = backup.url();
    let same = [
        ("ETCD_BACKUP_STORE", &*url),
        ("ETCD_BACKUP_NAMESPACE", "orchard"),
        ("ETCD_BACKUP_CLUSTER", "quince"),
        ("ETCD_BACKUP_UID", "0e1f-77"),
    ];
    assert_eq!(stderr(&same).await, "");
    assert_eq!(stderr(&[("ETCD_BACKUP_UID", ""), ("ETCD_BACKUP_KEY_FILE", "")]).await, "");
    let said = stderr(&same.map(|(name, _)| (name, "other"))).await;
    for (name, _) in same {
        assert!(said.contains(&format!("warning: {name} names other data")), "{said}");
    }

    let later = backup.folder.path().join("v1/orchard/quince/next/snapshots/20261123T000000Z");
    fs::create_dir_all(&later).unwrap();
    fs::write(later.join("data.db.gz"), "not yet copied in full").unwrap();
    let said = stderr(&[]).await;
    assert!(said.contains("orchard/quince/next has a later backup"), "{said}");

    // A writer that was killed in a backup is an ordinary disaster.
    Program::new(&backup, &Target::new(), V).run().await.restored();
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_later_uid_behind_a_sidecar_is_named() {
    let (backup, target) = (Stored::of(&Original::start(V).await).await, Target::new());
    let sidecar = Sidecar::start(&backup, []).await;

    let report = network::exact(&sidecar, &target).args(["--uid=0e1f-77"]).run().await.restored();

    let named = format!("UID next has the later backup {DAMAGED_ID}");
    assert!(report.message.contains(&named), "{report:?}");
    assert!(report.message.contains("--uid next"), "{report:?}");
}

#[tokio::test]
#[ignore = "needs etcd and root"]
async fn an_unreadable_folder_is_named_and_only_a_later_one_needs_consent() {
    let backup = Stored::of(&Original::start(V).await).await;
    let run = async |folder: &str, more: &[&str]| {
        let path = backup.folder.path().join("v1/orchard/quince").join(folder);
        fs::create_dir_all(&path).unwrap();
        fs::set_permissions(&path, PermissionsExt::from_mode(0o000)).unwrap();
        let ended = Program::new(&backup, &Target::new(), V).unprivileged().args(more).run().await;
        assert!(ended.stderr.contains(&format!("quince/{folder} (")), "{ended:?}");
        ended
    };
    run("0e1f-77/snapshots/20261121T000000Z", &[]).await.restored();
    run("other", &[]).await.failed(3, "Doubtful");
    let named = ["--uid=0e1f-77", "--backup", &backup.id(), "--bump-revision=1000000000"];
    run("other", &named[..3]).await.failed(3, "Doubtful");
    run("other", &named).await.restored();
    let later = "0e1f-77/snapshots/20261123T000000Z";
    run(later, &["--strict=false"]).await.failed(3, "Inexact");
    run(later, &["--strict=false", "--allow-inexact"]).await.restored();
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_that_turns_out_to_be_damaged_is_refused_with_the_one_before_it() {
    let original = Original::start(V).await;
    let backup = Stored::of(&original).await;
    backup.add_later(&original).await;
    let flip = |file: &std::path::Path| {
        let mut bytes = fs::read(file).unwrap();
        // The middle is random data. Elsewhere, a changed bit may still decode to the same database.
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        fs::write(file, bytes).unwrap();
    };
    let snapshots = backup.folder.path().join("v1/orchard/quince/0e1f-77/snapshots");
    flip(&snapshots.join("20261122T165006Z/data.db.gz"));
    let run =
        async |flags: &[&str]| Program::new(&backup, &Target::new(), V).args(flags).run().await;

    let refused = run(&[]).await.failed(3, "Damaged");

    let advice = format!("--backup {} --at latest", backup.id());
    assert!(refused.message.ends_with(&advice), "{refused:?}");
    let flags: Vec<_> = advice.split(' ').collect();
    assert_eq!(run(&flags).await.restored().backup, Some(backup.id()));
    flip(&backup.data());
    assert!(!run(&flags).await.failed(3, "Damaged").message.contains("--backup"));
}
