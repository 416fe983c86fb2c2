//! The program is killed at each stage of a backup: no unfinished backup is ever listed, its objects are deleted
//! after a day, and the next attempt works.

use std::time::{SystemTime, UNIX_EPOCH};

use archive::deleting::abandoned;
use archive::formats::layout::{ArchivePath, OUTSIDE_KUBERNETES};
use archive::stores::{Timeouts, location::Location};
use futures::TryStreamExt;
use jiff::{SignedDuration, Timestamp};
use testbed::{cluster::Cluster, programs::Version, s3};

use crate::harness::{Archive, Run, fill, inside};

/// The points of a backup in `crates/fault/src/points.rs` that come before its manifest.
const BEFORE_THE_COMMIT: [&str; 5] =
    ["after-attempt", "mid-upload", "after-parts", "before-data", "after-data"];
/// More than three parts of a multipart upload, so that a part is stored before the end.
const MEGABYTES: usize = 26;

/// The child that checks the store runs the test with this name.
async fn killed_at_each_stage(archive: &Archive, version: Version, test: &str) {
    let cluster = Cluster::start(version, 1).await;
    fill(&cluster, MEGABYTES).await;
    for fault in BEFORE_THE_COMMIT {
        killed(archive, &cluster, fault).await;
        assert_eq!(archive.ids().await, [""; 0], "{fault}");
        let verified = archive.run(&["verify", "--all"]).await;
        assert!(verified.fails(1).contains("nothing was verified"), "{fault}: {verified:?}");
    }
    archive.inside(&format!("faults::{test}"), &[]).await;
    killed(archive, &cluster, "after-manifest").await;
    let [committed] = &archive.ids().await[..] else { panic!("the manifest is the commit") };
    assert_eq!(archive.run(&["verify", committed]).await.code, Some(0));

    let next = archive.take(&cluster, &[]).await;
    assert_eq!(archive.ids().await[0], next.id.to_string());
    assert_eq!(archive.ids().await.len(), 2);
}

/// Cleans up as a sidecar does, with a store's clock that is a day ahead. No object may be left.
async fn is_gone_after_a_day(url: &str) {
    let store = url.parse::<Location>().unwrap().open(Timeouts::default()).await.unwrap();
    let folder = ArchivePath::folder_of_name(OUTSIDE_KUBERNETES, "kv").unwrap();
    let now: SystemTime = UNIX_EPOCH + UNIX_EPOCH.elapsed().unwrap();
    let tomorrow = Timestamp::try_from(now).unwrap() + SignedDuration::from_hours(25);

    let found = abandoned::find(&*store, &folder, tomorrow).await.unwrap();
    assert!(!found.uploads.is_empty() && found.objects().next().is_some(), "{found:?}");
    abandoned::remove_as_of(&*store, &found, tomorrow).await.unwrap();

    assert_eq!(store.list(&folder).try_collect::<Vec<_>>().await.unwrap(), []);
    assert_eq!(store.unfinished(&folder).await.unwrap(), []);
}

async fn killed(archive: &Archive, cluster: &Cluster, fault: &str) {
    let run =
        Run::of(archive.once(cluster, &[]).env("ETCD_FAULT_POINT", fault).spawn().unwrap()).await;
    assert_eq!(run.code, None, "{fault} ends the program as a crash does: {}", run.stderr);
}

/// etcd 3.5 has no storage version, and its code for snapshots differs from that of 3.6 and 3.7.
#[tokio::test]
#[ignore = "needs etcd"]
async fn no_stage_leaves_half_a_backup_of_etcd_3_5_in_a_folder() {
    if let Some(url) = inside() {
        return is_gone_after_a_day(&url).await;
    }
    let test = "no_stage_leaves_half_a_backup_of_etcd_3_5_in_a_folder";
    killed_at_each_stage(&Archive::in_a_folder(), Version::V3_5, test).await;
}

#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn no_stage_leaves_half_a_backup_on_s3() {
    if let Some(url) = inside() {
        return is_gone_after_a_day(&url).await;
    }
    let server = s3::Server::start().await;
    let test = "no_stage_leaves_half_a_backup_on_s3";
    killed_at_each_stage(&Archive::on(&server, "plums").await, Version::V3_7, test).await;
}
