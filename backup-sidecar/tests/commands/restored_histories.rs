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
        let (_, file) = fetch(&archive, &["latest", "--bump-revision=1000"]).await;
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
