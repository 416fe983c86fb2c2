//! `drill` does not take the word of the member that was backed up, and does not blame a backup for a full database.

use std::os::unix::fs::FileExt;
use std::path::Path;

use api::init_protocol::drill::{Blame, DrillResult};
use archive::formats::manifest::EtcdId;
use testbed::{cluster::Cluster, cluster::answered, on_each_version, programs::Version, until};

use crate::{
    alarms::{QUOTA, full},
    backup::Stored,
    drills::{command, run},
    original::Original,
};

on_each_version!(a_backup_of_a_full_database_is_proven);

/// A backup of the first member that names it as its source.
async fn backup_of(original: &Original) -> Stored {
    let status = original.client().await.status().await.unwrap();
    Stored::of_bytes(&original.snapshot(), &status.version, |manifest| {
        manifest.cluster.etcd_cluster_id = EtcdId(status.cluster_id.0);
        manifest.source.member_id = EtcdId(status.member_id.0);
    })
    .await
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_from_before_the_first_write_is_called_empty() {
    let original = Original::of(Version::V3_6, Cluster::start(Version::V3_6, 1).await);
    let backup = backup_of(&original).await;
    let client = original.client().await;
    answered(async || client.put(b"later", b"1").await).await.unwrap();

    let report = run(&mut command(&backup, &original), DrillResult::Proven).await;

    let words = "is empty, because etcd had no keys at revision 1, as of 2";
    assert!(report.message.contains(words), "{report:?}");
}

/// Changes the value in the file of a running member, as a failing disk would.
fn corrupt(database: &Path) {
    let file = std::fs::File::options().write(true).open(database).unwrap();
    for (at, bytes) in (0..).zip(std::fs::read(database).unwrap().windows(11)) {
        if bytes == b"AMOUNT-1000" {
            file.write_all_at(b"9", at + 7).unwrap();
        }
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_corrupt_member_is_named_and_does_not_prove_its_own_backup() {
    let cluster = Cluster::start(Version::V3_6, 3).await;
    let urls: Vec<_> = cluster.members.iter().map(|it| it.place.client_url.clone()).collect();
    let database = cluster.members[0].data_dir().join("member/snap/db");
    let original = Original::of(Version::V3_6, cluster);
    let client = original.client().await;
    answered(async || client.put(b"balance", b"AMOUNT-1000").await).await.unwrap();
    client.get(b"balance").await.unwrap();
    let good = backup_of(&original).await;
    let drill = |backup: &Stored| {
        let mut drill = command(backup, &original);
        drill.env("ETCDCTL_ENDPOINTS", urls.join(","));
        drill
    };
    let report = run(&mut drill(&good), DrillResult::Proven).await;
    assert!(report.message.ends_with("keys match the running etcd"), "{report:?}");

    until("the member returns the wrong value", async || {
        corrupt(&database);
        // etcd serves recent values from memory until the next write.
        client.put(b"other", b"1").await.ok()?;
        (client.get(b"balance").await.ok()??.value == b"AMOUNT-9000").then_some(())
    })
    .await;
    let bad = backup_of(&original).await;

    let report = run(&mut drill(&bad), DrillResult::Disproven).await;
    assert_eq!(report.blame, Some(Blame::Backup));
    assert_eq!(report.outvoted.iter().map(|it| &it.name).collect::<Vec<_>>(), [&urls[0]]);
    let of_good = run(&mut drill(&good), DrillResult::Undecided).await;
    assert!(of_good.members_differ && of_good.outvoted == report.outvoted, "{of_good:?}");
    let alone = run(&mut command(&bad, &original), DrillResult::Proven).await;
    assert!(alone.message.contains("no member other than the backup's source"), "{alone:?}");
    let all = run(command(&bad, &original).arg("--all-members"), DrillResult::Disproven).await;
    assert_eq!(all.outvoted, report.outvoted);
}

async fn a_backup_of_a_full_database_is_proven(version: Version) {
    let original = full(version).await;
    let backup = backup_of(&original).await;
    let mut drill = command(&backup, &original);

    let report = run(drill.args(["--quota-backend-bytes", QUOTA]), DrillResult::Proven).await;

    assert!(report.message.contains("the database is full"), "{report:?}");
}
