//! What `once` concludes if an address of the earlier etcd refuses it.

use testbed::{cluster::Cluster, programs::Version};

use crate::{
    followed::{Followed, fetch},
    harness::Archive,
    restored::Restored,
};

fn require_password(cluster: &Cluster) {
    for line in ["user add root:secret", "user grant-role root root", "auth enable"] {
        cluster.etcdctl(line);
    }
}

/// Changes the only manifest.
fn edit_manifest(archive: &Archive, from: &str, to: &str) {
    let file = archive.file("manifest-");
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replace(from, to)).unwrap();
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_rehearsal_that_production_refuses_is_reported_until_production_is_silent() {
    for needs_tls in [false, true] {
        let Followed { mut cluster, archive, .. } = Followed::in_a_folder().await;
        archive.take(&cluster, &[]).await;
        let (_, file) = fetch(&archive, &["latest", "--bump-revision=1000"]).await;
        let spare = Restored::start(Version::V3_6, &std::fs::read(file).unwrap(), &[]).await;
        if needs_tls {
            edit_manifest(&archive, "http://", "https://");
        } else {
            require_password(&cluster);
        }
        let once = ["once", "--cluster=kv", "--endpoints", &spare.place.client_url];
        let run = archive.run(&once).await;
        assert!(run.code == Some(0) && run.stderr.contains("may still be running"), "{run:?}");

        cluster.members[0].kill();
        archive.json(&once).await;
        assert!(archive.file("succession-").to_str().unwrap().contains("-0-restored"));
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_refusal_by_the_newcomer_itself_is_ignored() {
    let (earlier, newcomer) = (Followed::in_a_folder().await, Followed::in_a_folder().await);
    let archive = &earlier.archive;
    archive.take(&earlier.cluster, &[]).await;
    let [old, new] = [&earlier, &newcomer].map(|it| &it.cluster.members[0].place.client_url);
    edit_manifest(archive, old, new);
    require_password(&newcomer.cluster);
    archive.take(&newcomer.cluster, &["--user=root:secret"]).await;
    assert!(archive.file("succession-").to_str().unwrap().contains("-0-restored"));
}
