//! Which backups of a corrupt member a recovery skips.

use std::time::Duration;

use api::sidecar_protocol::BackupOrder;
use serde_json::json;
use testbed::{cluster::Cluster, eventually, programs::Version, until};

use crate::{harness::Archive, sidecar::Site};

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_of_a_corrupt_member_is_skipped_only_while_others_have_its_writes() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let site = Site::of(&cluster, &archive, 3600, 9);
    site.change(
        "policy",
        json!({"backupIntervalInSecond": 3600, "maxBackups": 9, "changeLog": {}}),
    );
    let running = site.start(&archive, &[]).await;
    let (sidecar, etcd) = (site.client(), cluster.client(0).await);
    until("the log can be restored", async || {
        let status: serde_json::Value = site.get("/v1/status").await.json();
        status["log"]["since"].is_string().then_some(())
    })
    .await;
    let revision = etcd.put(b"/fig", b"leaf").await.unwrap().unsigned_abs();
    eventually("the log has the write", async || {
        (sidecar.flushed_revision().await.ok()? == Some(revision)).then_some(())
    })
    .await;
    let order = BackupOrder { reason: "on-demand".into(), ..BackupOrder::default() };
    let ordered = sidecar.order("after", &order, Duration::from_mins(1)).await.unwrap();
    let newest = ordered.backup.unwrap().id;
    let members = sidecar.live_members().await.unwrap();
    let corrupt = [members[0].id.as_str()];

    let all = sidecar.suspects(&corrupt, &[]).await.unwrap();

    assert!(all[0].id == newest && all[0].is_skipped, "{all:?}");
    assert!(!all.last().unwrap().is_skipped, "{all:?}");
    let earlier: Vec<_> = all[1..].iter().map(|one| one.id.as_str()).collect();
    let left = sidecar.suspects(&corrupt, &earlier).await.unwrap();
    assert!(left.len() == 1 && !left[0].is_skipped, "{left:?}");
    assert_eq!(sidecar.suspects(&["abc"], &[]).await.unwrap(), []);
    sidecar.record_drill(&newest, &api::init_protocol::drill::Verdict::Proven).await.unwrap();
    let checked = sidecar.suspects(&corrupt, &[]).await.unwrap();
    assert!(checked[0].is_proven && checked[0].is_skipped, "{checked:?}");
    running.stop().await;
}
