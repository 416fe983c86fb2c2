//! A full database, and how etcd accepts writes again.

use std::time::Duration;

use etcd::{Alarm, AlarmKind, Error};
use testbed::{
    cluster::{Cluster, answered},
    programs::Version,
    until,
};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

testbed::on_each_version!(
    a_full_database_takes_writes_again_once_it_is_compacted_defragmented_and_disarmed,
    an_alarm_that_is_disarmed_too_early_is_back_with_the_next_write,
    what_is_compacted_already_is_distinguished,
);

const QUOTA: [&str; 2] = ["--quota-backend-bytes", "4000000"];
const VALUE: usize = 100_000;
const LIMIT: Duration = Duration::from_mins(1);

/// Writes until etcd refuses.
async fn fill(client: &etcd::MemberClient) {
    let value = vec![1; VALUE];
    let refusal =
        until("the database is full", async || client.put(b"k", &value).await.err()).await;
    assert_eq!(refusal, Error::NoSpace);
}

async fn a_full_database_takes_writes_again_once_it_is_compacted_defragmented_and_disarmed(
    version: Version,
) {
    let cluster = Cluster::start_with(version, 1, &QUOTA).await;
    let client = cluster.client(0).await;
    fill(&client).await;
    // etcd counts the last writes only once it has committed them.
    let full = until("the size in use is current", async || {
        client.status().await.ok().filter(|status| status.db_size_in_use > 3_000_000)
    })
    .await;
    // The readiness probe must succeed, so that clients can still delete keys.
    let ready = asked(&cluster.members[0].place.client_url, "/readyz").await;
    assert!(ready.ends_with(" 200 OK"), "{ready}");

    answered(async || client.compact(full.revision, LIMIT).await).await.unwrap();
    // The size in use may not shrink either: etcd counts the pages as free only after later writes.
    assert!(client.status().await.unwrap().db_size >= full.db_size);
    client.defragment(LIMIT).await.unwrap();
    let after = client.status().await.unwrap();
    assert!(after.db_size < 1_000_000, "{after:?}");

    let alarm = Alarm { member_id: full.member_id, kind: AlarmKind::NoSpace };
    client.disarm(alarm).await.unwrap();
    client.put(b"k", b"again").await.unwrap();
    assert_eq!(client.alarms().await.unwrap(), []);
}

/// The first line of the response.
async fn asked(url: &str, path: &str) -> String {
    let mut there = TcpStream::connect(url.trim_start_matches("http://")).await.unwrap();
    there.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).await.unwrap();
    let mut line = String::new();
    BufReader::new(there).read_line(&mut line).await.unwrap();
    line.trim().to_owned()
}

async fn an_alarm_that_is_disarmed_too_early_is_back_with_the_next_write(version: Version) {
    let cluster = Cluster::start_with(version, 1, &QUOTA).await;
    let client = cluster.client(0).await;
    fill(&client).await;
    let alarms = client.alarms().await.unwrap();
    client.disarm(alarms[0]).await.unwrap();
    // The value is as large as the refused one, because a small value may still fit.
    assert_eq!(client.put(b"k", &vec![1; VALUE]).await, Err(Error::NoSpace));
    assert_eq!(client.alarms().await.unwrap(), alarms);
}

async fn what_is_compacted_already_is_distinguished(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    for value in [b"a", b"b", b"c"] {
        client.put(b"k", value).await.unwrap();
    }
    answered(async || client.compact(3, LIMIT).await).await.unwrap();
    assert_eq!(client.compact(3, LIMIT).await, Err(Error::Compacted));
    assert_eq!(client.compact(2, LIMIT).await, Err(Error::Compacted));
}
