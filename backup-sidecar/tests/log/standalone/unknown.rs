//! What cannot be checked yet is pending, and a slow etcd is no problem.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use testbed::{programs::Version, s3::Server};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use super::newcomers::back_up_and_replace_data;
use super::process::{Standalone, WITH_LOG, WITHOUT_LOG};
use crate::{
    harness::{Archive, hold::FaultPoints},
    proxy::{Deed, Proxy, is},
    scene::Scene,
};

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_status_vouches_for_nothing_between_the_choice_of_the_archive_and_its_checks() {
    let mut scene = Scene::with(Version::V3_6, &[], Archive::in_a_folder()).await;
    let points = FaultPoints::listen().await;
    scene.archive.environment.push((fault::VARIABLE.into(), points.address()));
    let running = Standalone::spawn(&scene, WITHOUT_LOG, &[]).await;

    let held = points.hold_at("before-session").await;
    let status = running.status().await;
    assert!(!status.ready && !status.pending.is_empty(), "{status:?}");

    held.release();
    let status = running.wait("all is checked", |it| it.pending.is_empty()).await;
    assert!(status.problems.is_empty(), "{status:?}");
    running.stop().await;
}

#[tokio::test]
#[ignore = "needs etcd and SeaweedFS"]
async fn a_bucket_that_refuses_writes_is_reported_after_each_start_although_etcd_is_idle() {
    let server = Server::start().await;
    let scene = Scene::with(Version::V3_5, &[], Archive::on(&server, "plums").await).await;
    Standalone::start(&scene, WITHOUT_LOG, &[]).await.stop().await;
    let is_denied = Arc::new(AtomicBool::new(true));
    let denies = is_denied.clone();
    let proxy = Proxy::start(&server, move |head| {
        if head.starts_with("put ") && denies.load(SeqCst) {
            Deed::Refuse(403, "AccessDenied")
        } else {
            Deed::Pass
        }
    });
    let running = Standalone::spawn(&scene, WITHOUT_LOG, &["--store", &proxy.url("plums")]).await;
    let status = running.wait("all is checked", |it| it.pending.is_empty()).await;
    assert_eq!(status.problems[0].reason, "Denied");

    is_denied.store(false, SeqCst);
    running.wait("a write has worked", |it| it.problems.is_empty()).await;
    running.stop().await;
    assert_eq!(scene.archive.ids().await.len(), 1);
}

#[tokio::test]
#[ignore = "needs etcd and SeaweedFS"]
async fn a_newcomer_is_pending_while_the_databases_are_downloaded() {
    let server = Server::start().await;
    let mut scene = Scene::with(Version::V3_5, &[], Archive::on(&server, "plums").await).await;
    back_up_and_replace_data(&mut scene).await;
    let is_download = |head: &str| is(head, "get", "data.db.gz") && !head.contains("bytes=0-0");
    let proxy = Proxy::start(
        &server,
        move |head| if is_download(head) { Deed::Slow(300) } else { Deed::Pass },
    );
    let running = Standalone::spawn(&scene, WITHOUT_LOG, &["--store", &proxy.url("plums")]).await;
    let is_compared = |it: &api::sidecar_protocol::standalone::StandaloneStatus| {
        it.ready && !it.pending.concat().contains("earlier one")
    };
    let status = running.wait("it is compared", is_compared).await;
    assert!(status.problems.iter().any(|it| it.reason == "UnrelatedEtcd"), "{status:?}");
    running.stop().await;
}

/// Passes connections on to `address`, and delays each answer.
async fn delay_answers(listener: TcpListener, address: String, delay: Duration) {
    loop {
        let (mut requests, mut to_client) = listener.accept().await.unwrap().0.into_split();
        let (mut answers, mut to_etcd) = TcpStream::connect(&address).await.unwrap().into_split();
        let (send, mut delayed) = mpsc::unbounded_channel();
        tokio::spawn(async move { tokio::io::copy(&mut requests, &mut to_etcd).await });
        tokio::spawn(async move {
            let mut bytes = vec![0; 1 << 16];
            while let Ok(count @ 1..) = answers.read(&mut bytes).await {
                drop(send.send((Instant::now() + delay, bytes[..count].to_vec())));
            }
        });
        tokio::spawn(async move {
            while let Some((due, bytes)) = delayed.recv().await {
                sleep_until(due).await;
                drop(to_client.write_all(&bytes).await);
            }
        });
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_etcd_that_answers_after_600_ms_gets_one_backup_and_no_alarm() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let mut scene =
        Scene::with(Version::V3_5, &["--advertise-client-urls", &url], Archive::in_a_folder())
            .await;
    let direct = std::mem::replace(&mut scene.cluster.members[0].place.client_url, url);
    tokio::spawn(delay_answers(
        listener,
        direct.replace("http://", ""),
        Duration::from_millis(600),
    ));
    let running = Standalone::start(&scene, &WITH_LOG.replace(": 1,", ": 99,"), &[]).await;
    running.wait("all is checked", |it| it.pending.is_empty()).await;
    for _ in 0..8 {
        sleep(Duration::from_secs(1)).await;
        assert_eq!(running.status().await.problems, []);
    }
    scene.is_protected("late").await;
    running.stop().await;
    assert_eq!(scene.backups().await.len(), 1);
}

#[tokio::test]
#[ignore = "needs etcd and SeaweedFS"]
async fn pieces_are_not_sent_twice_over_a_slow_link() {
    let server = Server::start().await;
    let scene = Scene::with(Version::V3_5, &[], Archive::on(&server, "plums").await).await;
    let uploads = Arc::new(AtomicUsize::new(0));
    let counted = uploads.clone();
    let proxy = Proxy::start(&server, move |head| {
        if is(head, "put", "0000000000000003-0000000000000003-") {
            counted.fetch_add(1, SeqCst);
        }
        if is(head, "put", "log/") { Deed::Slow(20_000) } else { Deed::Pass }
    });
    let running = Standalone::start(&scene, WITH_LOG, &["--store", &proxy.url("plums")]).await;
    for _ in 0..2 {
        let value: Vec<_> = (0..70_000).map(|_| fastrand::u8(..)).collect();
        let revision = scene.client.put(b"/fig", &value).await.unwrap();
        testbed::until("the change is stored", async || {
            let status: serde_json::Value = running.get("/status").await.json();
            (status["sidecar"]["log"]["revision"] == revision).then_some(())
        })
        .await;
    }
    running.stop().await;
    assert_eq!(uploads.load(SeqCst), 1);
}
