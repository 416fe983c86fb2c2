//! A member that cannot read its own disk sends an endless snapshot.

use testbed::{cluster::Cluster, endless, programs::Version};

use crate::harness::{Archive, Run, fill};

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_member_whose_snapshot_comes_to_no_end_gives_way_to_another() {
    let cluster = Cluster::start(Version::V3_6, 3).await;
    let archive = Archive::in_a_folder();
    fill(&cluster, 2).await;
    let members: Vec<_> = cluster.members.iter().map(|it| it.place.client_url.as_str()).collect();
    let endpoints = endless(&members).await.join(",");

    let run = archive.run(&["once", "--cluster", "kv", "--endpoints", &endpoints]).await;

    assert_eq!(run.code, Some(0), "{}", run.stderr);
    assert!(run.stderr.contains("cannot read the last 65536 bytes"), "{}", run.stderr);
    assert_eq!(archive.files().iter().filter(|file| file.ends_with("attempt.json")).count(), 1);
    assert_eq!(archive.run(&["verify", "--all"]).await.code, Some(0));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn where_there_is_no_other_member_it_is_reported_and_the_next_backup_works() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    fill(&cluster, 2).await;
    let url = endless(&[&cluster.members[0].place.client_url]).await.remove(0);
    let once = async || {
        let words = ["once", "--cluster", "kv", "--endpoints", &url, "--json"];
        Run::of(archive.command(&words).spawn().unwrap()).await
    };
    assert!(once().await.fails(1).contains("check that member's disk"));
    assert_eq!(archive.files_with_unfinished(), [""; 0].map(std::path::PathBuf::from));
    assert_eq!(once().await.code, Some(0));
}
