//! Thousands of backups.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Instant;

use archive::base::digest::Digest;
use archive::formats::{layout::BackupId, manifest::Manifest};
use archive::stores::location::Location;
use archive::stores::{Put, Store, Timeouts};
use bytes::Bytes;
use futures::StreamExt;
use jiff::SignedDuration;
use testbed::cluster::Cluster;
use testbed::programs::Version;
use testbed::{s3, sample_or_all};

use crate::{
    harness::{Archive, inside},
    proxy::{Deed, Proxy},
};

const DATA: &[u8] = b"plums";
/// S3 needs several pages to list their objects.
const ON_S3: usize = 600;

/// Copies of this manifest, each an hour earlier than the one before, with their own IDs.
fn earlier_than(newest: &Manifest, many: usize) -> Vec<Manifest> {
    let earlier = |hours: usize| {
        let mut one = newest.clone();
        let age = SignedDuration::from_hours(i64::try_from(hours).unwrap());
        (one.started, one.finished) = (newest.started - age, newest.finished - age);
        one.id = BackupId::new(one.revision, one.started);
        one.stored.size = u64::try_from(DATA.len()).unwrap();
        one.stored.sha256 = Digest::of(DATA);
        one
    };
    (1..many).map(earlier).collect()
}

async fn put(store: &dyn Store, manifest: Manifest) {
    let archive = manifest.archive().unwrap();
    let [data, committed] =
        [archive.data(manifest.id).unwrap(), archive.manifest(manifest.id).unwrap()];
    for (key, bytes) in
        [(data, Bytes::from_static(DATA)), (committed, manifest.to_bytes().unwrap())]
    {
        assert_eq!(store.put_if_absent(&key, bytes, None).await.unwrap(), Put::Created);
    }
}

async fn are_listed_and_pruned(archive: &Archive, many: usize) {
    let start = Instant::now();
    let list = archive.json(&["list"]).await;
    let listed = start.elapsed();
    let list = list.as_array().unwrap();
    assert_eq!(list.len(), many);
    assert!(list.iter().all(|one| one["damaged"].is_null() && one["etcdVersion"].is_string()));

    let start = Instant::now();
    let pruned = archive.run(&["prune", "--keep-last", "5"]).await;
    let took = start.elapsed();
    assert_eq!(pruned.code, Some(0), "{}", pruned.stderr);
    assert_eq!(pruned.stdout.matches("no rule keeps it").count(), list.len() - 5);
    let left: Vec<_> = list[..5].iter().map(|one| one["id"].as_str().unwrap().to_owned()).collect();
    assert_eq!(archive.ids().await, left);
    println!("{many} backups listed in {listed:?}, pruned in {took:?}");
}

async fn newest(archive: &Archive) -> Manifest {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    archive.take(&cluster, &[]).await
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn many_backups_in_a_folder_are_listed_and_pruned() {
    // The larger number is one backup for each hour of more than half a year.
    let many = sample_or_all(250, 5_000);
    let archive = Archive::in_a_folder();
    let folder = archive.scratch("");
    for manifest in earlier_than(&newest(&archive).await, many) {
        // Written directly, because the store's fsync takes long.
        let path = manifest.archive().unwrap();
        let data = folder.join(path.data(manifest.id).unwrap().as_str());
        std::fs::create_dir_all(data.parent().unwrap()).unwrap();
        std::fs::write(&data, DATA).unwrap();
        let committed = folder.join(path.manifest(manifest.id).unwrap().as_str());
        std::fs::write(committed, manifest.to_bytes().unwrap()).unwrap();
    }
    are_listed_and_pruned(&archive, many).await;
    assert_eq!(archive.files_with_unfinished().len(), 5 * 2 + 1, "and nothing else is left");
}

/// The newest manifest, for the child of this test, which writes the others.
const MANIFEST: &str = "FAULTS_TEST_MANIFEST";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS"]
async fn more_backups_than_s3_lists_at_once_are_listed_and_pruned() {
    if let Some(url) = inside() {
        return write(&url, &std::env::var(MANIFEST).unwrap()).await;
    }
    let server = s3::Server::start().await;
    let archive = Archive::on(&server, "plums").await;
    let manifest = serde_json::to_string(&newest(&archive).await).unwrap();
    let test = "many::more_backups_than_s3_lists_at_once_are_listed_and_pruned";
    archive.inside(test, &[(MANIFEST, &manifest)]).await;
    let pages = (on_s3() * 2 + 1).div_ceil(1_000);
    assert_eq!(requests_of_list(&archive, &server).await, pages + on_s3());
    are_listed_and_pruned(&archive, on_s3()).await;
}

async fn requests_of_list(archive: &Archive, server: &s3::Server) -> usize {
    let requests = Arc::new(AtomicUsize::new(0));
    let counted = requests.clone();
    let proxy = Proxy::start(server, move |_| {
        counted.fetch_add(1, SeqCst);
        Deed::Pass
    });
    let run = archive.run(&["list", "--store", &proxy.url("plums")]).await;
    assert_eq!(run.code, Some(0), "{}", run.stderr);
    requests.load(SeqCst)
}

/// The number of backups on S3. A number above the default makes the test slow to write them.
fn on_s3() -> usize {
    std::env::var("FAULTS_TEST_MANY").map_or(ON_S3, |many| many.parse().unwrap())
}

async fn write(url: &str, manifest: &str) {
    let store = url.parse::<Location>().unwrap().open(Timeouts::default()).await.unwrap();
    let manifests = earlier_than(&serde_json::from_str(manifest).unwrap(), on_s3());
    let writing = manifests.into_iter().map(|manifest| {
        let store = store.clone();
        tokio::spawn(async move { put(&*store, manifest).await })
    });
    let done: Vec<_> = futures::stream::iter(writing).buffer_unordered(32).collect().await;
    assert!(done.into_iter().all(|one| one.is_ok()));
}
