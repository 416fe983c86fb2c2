//! Streaming a member's database.

use std::{
    path::Path,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use etcd::{Endpoint, Error, MemberClient, Window};
use testbed::{
    cluster::{Cluster, TIMEOUTS, connect},
    member::Place,
    programs::Version,
    until,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy},
    net::{TcpListener, TcpStream},
};

const IDLE: Duration = Duration::from_secs(10);

testbed::on_each_version!(
    a_snapshot_is_what_etcdutl_accepts_and_as_long_as_announced,
    a_lone_survivor_still_gives_its_snapshot,
    a_learner_gives_its_snapshot_also_when_the_majority_is_gone,
    a_member_that_dies_in_mid_stream_is_an_error,
);

async fn fill(client: &MemberClient, megabytes: usize) {
    for number in 0..megabytes {
        client.put(format!("/plum/{number}").as_bytes(), &vec![7; 1 << 20]).await.unwrap();
    }
}

async fn save(client: &MemberClient, path: &Path) -> (u64, Option<String>) {
    let mut stream = client.snapshot(IDLE).await.unwrap();
    let mut all = Vec::new();
    while let Some(bytes) = stream.next().await.unwrap() {
        all.extend_from_slice(&bytes);
    }
    std::fs::write(path, &all).unwrap();
    assert_eq!(u64::try_from(all.len()).unwrap(), stream.total_bytes());
    (stream.total_bytes(), stream.version().map(str::to_owned))
}

async fn a_snapshot_is_what_etcdutl_accepts_and_as_long_as_announced(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    fill(&client, 3).await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("snapshot.db");

    let (total, said) = save(&client, &file).await;

    assert!(total > 3 << 20, "{total}");
    let format = client.status().await.unwrap().storage_version;
    let expected = (version != Version::V3_5).then_some(format);
    assert_eq!(said, expected);
    // A restore checks the digest at the end; `snapshot status` does not.
    let restored = Command::new(version.program("etcdutl"))
        .args(["snapshot", "restore"])
        .arg(&file)
        .arg("--data-dir")
        .arg(folder.path().join("data"))
        .output()
        .unwrap();
    assert!(restored.status.success(), "{}", String::from_utf8_lossy(&restored.stderr));
}

async fn a_lone_survivor_still_gives_its_snapshot(version: Version) {
    let mut cluster = Cluster::start(version, 3).await;
    let survivor = cluster.client(0).await;
    survivor.put(b"/fig", b"leaf").await.unwrap();
    cluster.members[1].kill();
    cluster.members[2].kill();
    until("the survivor notices that nobody leads", async || {
        survivor.status().await.ok().filter(|status| status.leader.is_none())
    })
    .await;
    let folder = tempfile::tempdir().unwrap();
    let (total, _) = save(&survivor, &folder.path().join("snapshot.db")).await;
    assert!(total > 16 << 10, "{total}");
}

/// A learner takes no part in elections, so it never notices that there is no leader. So a search for surviving members
/// must not wait until a learner reports "no leader".
async fn a_learner_gives_its_snapshot_also_when_the_majority_is_gone(version: Version) {
    let mut cluster = Cluster::start(version, 2).await;
    let place = Place::new("quince-late");
    let voter = cluster.client(0).await;
    voter.put(b"/fig", b"leaf").await.unwrap();
    until("a learner is admitted", async || voter.add_learner(&place.peer_url).await.ok()).await;
    cluster.join(&place);
    let learner = cluster.client(2).await;
    until("the learner has what was written", async || {
        learner.status().await.ok().filter(|status| status.is_learner && status.revision == 2)
    })
    .await;
    let folder = tempfile::tempdir().unwrap();
    let (total, _) = save(&learner, &folder.path().join("before.db")).await;
    assert!(total > 16 << 10, "{total}");
    let leader = cluster.leader().await;
    let other = cluster.client(1 - leader).await;

    cluster.members[leader].kill();
    until("the other voter notices that nobody leads", async || {
        other.status().await.ok().filter(|status| status.leader.is_none())
    })
    .await;

    let status = learner.status().await.unwrap();
    assert_eq!((status.is_learner, status.revision), (true, 2));
    assert!(status.leader.is_some(), "it has noticed: {status:?}");
    let (total, _) = save(&learner, &folder.path().join("after.db")).await;
    assert!(total > 16 << 10, "{total}");
}

/// The database is larger than the connection's windows, so that the member has not sent everything yet.
async fn a_member_that_dies_in_mid_stream_is_an_error(version: Version) {
    let mut cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    fill(&client, 24).await;
    let mut stream = client.snapshot(IDLE).await.unwrap();
    stream.next().await.unwrap().unwrap();

    cluster.members[0].kill();

    let error = loop {
        match stream.next().await {
            Ok(Some(_)) => {}
            Ok(None) => panic!("a part was taken for the whole"),
            Err(error) => break error,
        }
    };
    assert!(matches!(error, Error::Unreachable { .. }), "{error:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_member_that_stops_in_mid_stream_ends_at_the_idle_limit() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let client = cluster.client(0).await;
    fill(&client, 24).await;
    let mut stream = client.snapshot(Duration::from_secs(1)).await.unwrap();

    cluster.members[0].signal("STOP");
    let error = loop {
        match stream.next().await {
            Ok(Some(_)) => {}
            Ok(None) => panic!("a part was taken for the whole"),
            Err(error) => break error,
        }
    };
    cluster.members[0].signal("CONT");

    assert!(error.to_string().contains("stalled for 1s"), "{error}");
}

/// The URL of a proxy that counts what the member sends to its one client.
async fn counted(member: &str) -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (upstream, sent) = (member.trim_start_matches("http://").to_owned(), Arc::default());
    let count: Arc<AtomicUsize> = Arc::clone(&sent);
    tokio::spawn(async move {
        let (mut asks, mut answers) = listener.accept().await.unwrap().0.into_split();
        let (mut from, mut to) = TcpStream::connect(upstream).await.unwrap().into_split();
        tokio::spawn(async move { copy(&mut asks, &mut to).await });
        let mut piece = [0; 16 << 10];
        while let Ok(length @ 1..) = from.read(&mut piece).await {
            count.fetch_add(length, Ordering::SeqCst);
            answers.write_all(&piece[..length]).await.unwrap();
        }
    });
    (url, sent)
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn with_a_small_window_a_member_sends_little_before_it_is_read() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    fill(&cluster.client(0).await, 8).await;
    let open = async |window| {
        let (url, sent) = counted(&cluster.members[0].place.client_url).await;
        let endpoint = Endpoint { url, server_name: None };
        let client = MemberClient::open(&endpoint, None, None, window, &TIMEOUTS).await.unwrap();
        (client.snapshot(IDLE).await.unwrap(), sent)
    };
    let (_small, little) = open(Window::Small).await;
    let (_large, much) = open(Window::Large).await;

    let is_much = async || (much.load(Ordering::SeqCst) > 1 << 20).then_some(());
    until("the large window fills", is_much).await;

    let little = little.load(Ordering::SeqCst);
    assert!(little < 256 << 10, "{little} bytes");
}

#[tokio::test]
async fn a_server_that_accepts_and_never_sends_ends_at_the_idle_limit() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let endpoint = etcd::Endpoint { url, server_name: None };
    let client = MemberClient::connect(&endpoint, &TIMEOUTS).await.unwrap();
    let Err(error) = client.snapshot(Duration::from_millis(500)).await else {
        panic!("nobody sent anything")
    };
    assert!(matches!(error, Error::Timeout(_)), "{error:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_snapshot_that_comes_to_no_end_is_no_progress() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    fill(&cluster.client(0).await, 2).await;
    let url = testbed::endless(&[&cluster.members[0].place.client_url]).await.remove(0);
    let client = connect(&url, TIMEOUTS).await;
    let read = async || {
        let mut stream = client.snapshot(IDLE).await.unwrap();
        while stream.next().await?.is_some() {}
        Ok::<_, Error>(stream.total_bytes())
    };
    let error = read().await.unwrap_err();
    assert!(matches!(error, Error::SnapshotUnreadable { missing: 65536, .. }), "{error:?}");
}
