//! The keys of the running etcd, as a drill reads them.

use etcd::Fingerprints;
use testbed::{cluster::Cluster, programs::Version};

use crate::{harness::Archive, sidecar::Site};

#[tokio::test]
#[ignore = "needs etcd"]
async fn only_the_keys_of_the_requested_range_are_read() {
    let (cluster, archive) = (Cluster::start(Version::V3_6, 1).await, Archive::in_a_folder());
    let client = cluster.client(0).await;
    let mut revision = 0;
    for key in [b"a", b"b", b"c"] {
        revision = client.put(key, b"fig").await.unwrap();
    }
    let site = Site::of(&cluster, &archive, 3600, 5);
    let _running = site.start(&archive, &[]).await;
    site.wait("there is a backup", |status| status.backups == 1).await;

    for (range, expected) in [("until=", "abc"), ("until=63", "ab"), ("from=62&until=63", "b")] {
        let page: Fingerprints =
            site.get(&format!("/v1/live?revision={revision}&{range}")).await.json();
        let keys: Vec<u8> = page.keys.into_iter().flat_map(|one| one.key).collect();
        assert_eq!((keys.as_slice(), page.more), (expected.as_bytes(), false), "{range}");
    }
    assert_eq!(site.get(&format!("/v1/live?revision={revision}&until=x")).await.status, 400);
}
