//! A store that fails while a backup is written.

use testbed::{DEADLINE, TIMEOUT, cluster::Cluster, programs::Version, s3::Server};
use tokio::process::Child;

use crate::{
    harness::{Archive, Run, fill},
    proxy::{Deed, Proxy, is, is_part},
};

const BUCKET: &str = "plums";
/// The program's default timeout, which no healthy call reaches on a busy machine.
const NEVER: &str = "60s";
/// For a test that waits for the timeout.
const SOON: &str = "3s";

/// The requests that fail, how they fail, and words of the error message.
type Fault = (fn(&str) -> bool, Deed, &'static str);

/// A cluster, a store, and an archive that is used without the proxies.
struct Place {
    cluster: Cluster,
    server: Server,
    archive: Archive,
}

impl Place {
    async fn with(megabytes: usize) -> Self {
        let (cluster, server) = tokio::join!(Cluster::start(Version::V3_6, 1), Server::start());
        fill(&cluster, megabytes).await;
        let archive = Archive::on(&server, BUCKET).await;
        Self { cluster, server, archive }
    }

    fn once_through(&self, proxy: &Proxy, timeout: &str) -> Child {
        let mut once = self.archive.once(&self.cluster, &["--json"]);
        once.env("ETCD_BACKUP_STORE", proxy.url(BUCKET)).env("ETCD_BACKUP_PATIENCE", timeout);
        once.spawn().unwrap()
    }

    /// Checks that each attempt fails with its sentence, and that the next one works. They run at once, because they
    /// spend most of their time in the pauses between retries.
    async fn all_fail(&self, faults: &[Fault], timeout: &str) {
        let before = [self.archive.take(&self.cluster, &[]).await.id.to_string()];
        let attempts = faults.iter().map(|&(meant, deed, words)| async move {
            let proxy =
                Proxy::start(&self.server, move |head| if meant(head) { deed } else { Deed::Pass });

            let run = after_retries(self.once_through(&proxy, timeout)).await;

            assert!(proxy.has_seen(meant), "{deed:?}: {run:?}");
            let sentence = run.fails(1);
            assert!(sentence.contains(words), "{deed:?}: {sentence}");
        });
        futures::future::join_all(attempts).await;
        assert_eq!(self.archive.ids().await, before);
        self.works().await;
    }

    /// Checks that an attempt without faults works, and that all stored backups are good.
    async fn works(&self) {
        let next = self.archive.take(&self.cluster, &[]).await;
        assert_eq!(self.archive.ids().await[0], next.id.to_string());
        assert_eq!(self.archive.run(&["verify", "--all"]).await.code, Some(0));
    }
}

/// Waits for a program whose pauses between retries alone may take most of the usual deadline.
async fn after_retries(mut child: Child) -> Run {
    tokio::time::timeout(TIMEOUT * 2, child.wait()).await.expect(DEADLINE).unwrap();
    Run::of(child).await
}

/// Whether the request completes a multipart upload.
fn is_end(head: &str) -> bool {
    head.starts_with("post") && head.contains("uploadid=")
}

fn is_look_at_data(head: &str) -> bool {
    is(head, "head", "data.db.gz")
}

fn is_data(head: &str) -> bool {
    is(head, "put", "data.db.gz")
}

fn is_manifest(head: &str) -> bool {
    is(head, "put", "manifest")
}

const CANNOT: &str = "the store is failing or cannot be reached";
const SLOWER: &str = "the store is throttling requests";

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_upload_of_parts_that_fails_is_no_backup() {
    let faults: [Fault; 5] = [
        (is_part, Deed::Refuse(500, "InternalError"), CANNOT),
        (is_part, Deed::CutRequest, CANNOT),
        (is_part, Deed::DropAnswer, CANNOT),
        (is_end, Deed::Refuse(500, "InternalError"), CANNOT),
        (is_end, Deed::Lie, "finishing the upload of"),
    ];
    Place::with(10).await.all_fail(&faults, NEVER).await;
}

/// The program retries throttled calls for a time that grows with the timeout.
#[tokio::test]
#[ignore = "needs etcd"]
async fn an_upload_that_stays_throttled_is_no_backup() {
    let throttled: Fault = (is_part, Deed::Refuse(503, "SlowDown"), SLOWER);
    Place::with(10).await.all_fail(&[throttled], "10s").await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_success_for_what_is_not_stored_is_no_success() {
    let faults: [Fault; 5] = [
        (is_data, Deed::Lie, "data.db.gz is not in the store"),
        (is_data, Deed::CutRequest, CANNOT),
        (is_look_at_data, Deed::Shorten, "bytes were written, but the store shows"),
        (is_manifest, Deed::Lie, "is not in the store"),
        (is_manifest, Deed::Refuse(500, "InternalError"), CANNOT),
    ];
    Place::with(0).await.all_fail(&faults, NEVER).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn one_failure_of_the_store_is_outlasted() {
    let place = Place::with(10).await;
    let first = std::sync::atomic::AtomicBool::new(true);
    let proxy = Proxy::start(&place.server, move |head| {
        let fails = is_part(head) && first.swap(false, std::sync::atomic::Ordering::SeqCst);
        if fails { Deed::Refuse(503, "SlowDown") } else { Deed::Pass }
    });
    let run = Run::of(place.once_through(&proxy, NEVER)).await;
    assert_eq!(run.code, Some(0), "{}", run.stderr);
    assert_eq!(place.archive.ids().await.len(), 1);
}

/// Starts a backup and holds it in the middle of a part.
async fn begun(place: &Place, timeout: &str) -> (Proxy, Child) {
    let hold = |head: &str| if is_part(head) { Deed::Hold } else { Deed::Pass };
    let proxy = Proxy::start(&place.server, hold);
    let child = place.once_through(&proxy, timeout);
    proxy.holds().await;
    (proxy, child)
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_store_that_stands_still_in_mid_upload_times_out() {
    let place = Place::with(10).await;
    let (proxy, child) = begun(&place, SOON).await;
    place.server.signal("STOP");
    proxy.release();
    let run = after_retries(child).await;
    place.server.signal("CONT");
    assert!(run.fails(1).contains("check the connection to the store"), "{}", run.stderr);
    assert_eq!(place.archive.ids().await, [""; 0]);
    place.works().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_store_that_is_killed_in_mid_part_fails_the_backup() {
    let mut place = Place::with(10).await;
    let (proxy, child) = begun(&place, NEVER).await;
    place.server.kill();
    proxy.release();
    let run = after_retries(child).await;
    // A warning may come too: the parts are still in the store, which refuses the call to remove them.
    assert!(run.code == Some(1) && run.stderr.contains(CANNOT), "{run:?}");
    place.server.restart().await;
    assert_eq!(place.archive.ids().await, [""; 0]);
    place.works().await;
}
