//! `prune` after restores.

use testbed::programs::Version;

use crate::{
    followed::{Followed, fetch},
    restored::Restored,
};

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_history_that_was_restored_into_its_successor_ages_like_any_other() {
    let Followed { cluster, client, archive } = Followed::in_a_folder().await;
    for key in ["/a", "/b", "/c"] {
        client.put(key.as_bytes(), b"secret").await.unwrap();
    }
    archive.take(&cluster, &[]).await;
    drop(cluster);
    for key in ["/a", "/b", "/c"] {
        let (_, file) = fetch(&archive, &["latest", "--bump-revision=auto"]).await;
        let next = Restored::start(Version::V3_6, &std::fs::read(file).unwrap(), &[]).await;
        next.client.delete(key.as_bytes()).await.unwrap();
        for _ in 0..2 {
            archive.json(&["once", "--cluster=kv", "--endpoints", &next.place.client_url]).await;
        }
    }
    // A backup that was read stays for a day.
    archive.age(25);
    let all = archive.ids().await;

    // The later runs have only the remaining backups as evidence.
    for count in [5, 2] {
        let run = archive.run(&["prune", &format!("--keep-last={count}")]).await;
        assert_eq!(archive.ids().await, all[..count], "{run:?}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_last_backup_of_an_etcd_that_was_not_restored_stays_even_if_another_is_accepted() {
    let Followed { cluster, archive, .. } = Followed::in_a_folder().await;
    let last = archive.take(&cluster, &[]).await.id.to_string();
    drop(cluster);
    let other = testbed::cluster::Cluster::start(Version::V3_6, 1).await;
    other.etcdctl("put /other data");
    let uid = archive.take(&other, &[]).await.cluster.uid;
    for flags in [&[][..], &["--accept-uid", &uid]] {
        archive.take(&other, flags).await;
        archive.json(&["prune", "--keep-last=1"]).await;
        assert_eq!(archive.ids().await[1..], [last.as_str()], "{flags:?}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_last_backup_from_before_a_reverted_disk_stays() {
    let Followed { cluster, client, archive } = Followed::in_a_folder().await;
    archive.take(&cluster, &[]).await;
    let (_, disk) = fetch(&archive, &["latest", "--keep-revisions"]).await;
    client.put(b"/only", b"in this backup").await.unwrap();
    let last = archive.take(&cluster, &[]).await.id.to_string();
    drop(cluster);
    let reverted = Restored::start(Version::V3_6, &std::fs::read(disk).unwrap(), &[]).await;
    archive
        .json(&["once", "--cluster=kv", "--uid=second", "--endpoints", &reverted.place.client_url])
        .await;
    archive.age(25);

    archive.json(&["prune", "--keep-last=1"]).await;

    assert!(archive.ids().await.contains(&last));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_restore_releases_only_the_history_that_it_came_from() {
    for is_of_first in [true, false] {
        let Followed { cluster, archive, .. } = Followed::in_a_folder().await;
        let first = archive.take(&cluster, &[]).await.id.to_string();
        drop(cluster);
        let other = testbed::cluster::Cluster::start(Version::V3_6, 1).await;
        // Backups of the same revision and second would have the same ID.
        for _ in 0..2 {
            other.etcdctl("put /other data");
        }
        let uid = archive.take(&other, &[]).await.cluster.uid;
        let second = archive.take(&other, &["--accept-uid", &uid]).await.id.to_string();
        drop(other);
        let (source, unrelated) = if is_of_first { (&first, &second) } else { (&second, &first) };
        let (_, file) = fetch(&archive, &[source, "--bump-revision=auto"]).await;
        let next = Restored::start(Version::V3_6, &std::fs::read(file).unwrap(), &[]).await;
        archive.json(&["once", "--cluster=kv", "--endpoints", &next.place.client_url]).await;
        archive.age(25);

        archive.json(&["prune", "--keep-last=1"]).await;
        assert_eq!(archive.ids().await[1..], [unrelated.as_str()], "{is_of_first}");

        // The record of the acceptance may be deleted with its archive.
        if !is_of_first {
            std::fs::remove_dir_all(archive.scratch("v1/_/kv").join(&uid)).unwrap();
            archive.json(&["prune", "--keep-last=1"]).await;
            assert_eq!(archive.ids().await[1..], [first.as_str()]);
        }
    }
}
