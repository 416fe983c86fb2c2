//! A sidecar that gets SIGTERM during a backup.

use axum::http::Method;
use testbed::{cluster::Cluster, programs::Version, until};

use crate::{
    harness::{Archive, fill, hold::FaultPoints},
    sidecar::{Running, Site},
};

/// The database is larger than the buffers of the connections and the program, so the member is still sending when the
/// test stops it.
const MEGABYTES: usize = 64;

/// A sidecar in the middle of its first backup: the member was stopped with SIGSTOP.
async fn in_mid_upload(cluster: &Cluster, archive: &Archive) -> (Site, Running) {
    fill(cluster, MEGABYTES).await;
    let points = FaultPoints::listen().await;
    let site = Site::of(cluster, archive, 3600, 0).with_variable(fault::VARIABLE, points.address());
    // A sidecar that is held may not answer its probe, so the test does not wait for that first.
    let stop_member = async {
        let held = points.hold_at("mid-upload").await;
        cluster.members[0].signal("STOP");
        held.release();
    };
    let (running, ()) = tokio::join!(site.start(archive, &[]), stop_member);
    (site, running)
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_that_is_under_way_is_finished_before_the_end() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let (site, running) = in_mid_upload(&cluster, &archive).await;

    running.signal("TERM");
    // An order that arrives before the signal is accepted, and is then answered as known.
    let mut orders = 0;
    until("nothing new is begun", async || {
        orders += 1;
        let path = format!("/v1/requests/u-{orders}");
        let answer = site.ask(Method::PUT, &path, r#"{"reason": "on-demand"}"#).await;
        (answer.status == 503).then_some(())
    })
    .await;
    assert_eq!(site.status().await.running.as_deref(), Some("scheduled"));
    cluster.members[0].signal("CONT");

    assert_eq!(running.end().await, Some(0));
    assert_eq!(archive.ids().await.len(), 1);
    assert_eq!(archive.run(&["verify", "--all"]).await.code, Some(0));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_sidecar_killed_during_an_upload_leaves_nothing_in_the_list_and_the_next_starts_over() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let (site, running) = in_mid_upload(&cluster, &archive).await;
    running.kill().await;
    cluster.members[0].signal("CONT");
    assert_eq!(archive.ids().await, [""; 0]);

    let running = site.start(&archive, &[]).await;
    site.wait("it is made up for", |status| status.backups == 1).await;
    running.stop().await;
    assert_eq!(archive.run(&["verify", "--all"]).await.code, Some(0));
}
