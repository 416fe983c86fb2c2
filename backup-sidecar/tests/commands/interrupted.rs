//! Events during a backup.

use testbed::{cluster::Cluster, member::send_signal, programs::Version, s3, until};

use crate::harness::{Archive, Run, fill, hold::FaultPoints};

/// The database is larger than the buffers of the connections and the program, so the member is still sending when the
/// test interrupts the backup.
const MEGABYTES: usize = 64;

testbed::on_default_version!(
    a_change_of_leader_in_mid_stream_does_no_harm,
    a_member_that_restarts_in_mid_stream_fails_the_backup_and_the_next_one_works,
);

async fn a_change_of_leader_in_mid_stream_does_no_harm(version: Version) {
    let cluster = Cluster::start(version, 3).await;
    let archive = Archive::in_a_folder();
    fill(&cluster, MEGABYTES).await;
    let leader = cluster.leader().await;
    let next = (leader + 1) % 3;
    let (child, held) = archive.hold_in_mid_upload(&cluster, leader).await;

    let to = cluster.client(next).await.status().await.unwrap().member_id;
    cluster.client(leader).await.move_leader(to).await.unwrap();
    held.release();

    let run = Run::of(child).await;
    assert_eq!(run.code, Some(0), "{}", run.stderr);
    assert_eq!(archive.run(&["verify", "--all"]).await.code, Some(0));
}

async fn a_member_that_restarts_in_mid_stream_fails_the_backup_and_the_next_one_works(
    version: Version,
) {
    let mut cluster = Cluster::start(version, 1).await;
    let archive = Archive::in_a_folder();
    fill(&cluster, MEGABYTES).await;
    let (child, held) = archive.hold_in_mid_upload(&cluster, 0).await;

    cluster.members[0].restart();
    held.release();

    let run = Run::of(child).await;
    let sentence = run.fails(1);
    assert!(sentence.contains("the snapshot is incomplete"), "{sentence}");
    assert_eq!(archive.ids().await, [""; 0]);
    assert_eq!(
        archive.files_with_unfinished(),
        [""; 0].map(std::path::PathBuf::from),
        "it cleans up after itself"
    );
    cluster.client(0).await;
    until("etcd serves again", async || cluster.client(0).await.member_list().await.ok()).await;
    archive.take(&cluster, &[]).await;
}

#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn a_store_that_is_down_fails_the_backup_and_the_next_one_works() {
    let mut server = s3::Server::start().await;
    let archive = Archive::on(&server, "plums").await;
    let cluster = Cluster::start(Version::V3_6, 1).await;
    server.kill();
    let child = archive.once(&cluster, &[]).env("ETCD_BACKUP_LOG", "warn").spawn().unwrap();

    let run = Run::of(child).await;
    run.fails(1);
    server.restart().await;
    assert_eq!(archive.ids().await, [""; 0]);
    archive.take(&cluster, &[]).await;
    assert_eq!(archive.run(&["verify", "--all"]).await.code, Some(0));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_interrupted_backup_or_fetch_is_reported_and_leaves_no_file() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    fill(&cluster, MEGABYTES).await;
    let (child, held) = archive.hold_in_mid_upload(&cluster, 0).await;
    send_signal(child.id().unwrap(), "INT");
    held.release();

    let run = Run::of(child).await;
    assert_eq!(run.fails(1), "interrupted; the partial backup was removed");
    assert_eq!(archive.files_with_unfinished(), [""; 0].map(std::path::PathBuf::from));

    let id = archive.take(&cluster, &[]).await.id.to_string();
    let file = archive.scratch("kv.db");
    let points = FaultPoints::listen().await;
    let mut fetch = archive.command(&["fetch", &id, "-o", file.to_str().unwrap()]);
    let fetching = fetch.env(fault::VARIABLE, points.address()).spawn().unwrap();
    let others = || {
        let names = std::fs::read_dir(file.parent().unwrap()).unwrap();
        let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name.contains("kv.db")).collect::<Vec<_>>()
    };
    let held = points.hold_at("downloading").await;
    assert!(!others().is_empty() && !file.exists(), "{:?}", others());
    send_signal(fetching.id().unwrap(), "TERM");
    held.release();

    let run = Run::of(fetching).await;
    assert!(run.fails(1).starts_with("interrupted"), "{}", run.stderr);
    assert_eq!(others(), [""; 0]);
}
