//! A watch over all keys returns every revision as etcd has stored it, or the reason why the watch ended.

use std::time::Duration;

use etcd::{AuthState, Error, MAX_BEHIND, MemberClient, Revision, User, Watch, WatchEnd};
use etcd_client::{Client, DeleteOptions, PutOptions, Txn, TxnOp};
use prost::Message;
use testbed::{TIMEOUT, cluster::Cluster, programs::Version, until, within};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

testbed::on_each_version!(
    every_revision_comes_whole_in_order_and_as_it_is_stored,
    a_watch_from_before_the_compaction_ends_as_compacted,
    fifty_thousand_deletions_of_one_revision_come_together,
    a_watch_that_is_far_behind_ends_with_its_first_answer,
    without_a_leader_the_watch_and_the_read_end,
    a_lease_tells_the_time_that_it_was_granted_for,
    a_change_of_the_users_raises_their_revision,
    the_member_forgets_a_watch_that_is_dropped,
);

/// etcd's message `KeyValue`.
#[derive(Clone, PartialEq, prost::Message)]
struct KeyValue {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(int64, tag = "2")]
    create_revision: i64,
    #[prost(int64, tag = "3")]
    mod_revision: i64,
    #[prost(int64, tag = "4")]
    version: i64,
    #[prost(bytes = "vec", tag = "5")]
    value: Vec<u8>,
    #[prost(int64, tag = "6")]
    lease: i64,
}

fn stored(key: &str, value: &str, numbers: [i64; 4]) -> Vec<u8> {
    let [create_revision, mod_revision, version, lease] = numbers;
    let (key, value) = (key.into(), value.into());
    KeyValue { key, create_revision, mod_revision, version, value, lease }.encode_to_vec()
}

async fn raw(cluster: &Cluster) -> Client {
    Client::connect([cluster.members[0].place.client_url.clone()], None).await.unwrap()
}

async fn next(watch: &mut Watch) -> Result<Vec<Revision>, WatchEnd> {
    within("the watch brings something", watch.next()).await
}

/// Reads all revisions up to `last`.
async fn read(watch: &mut Watch, last: u64) -> Vec<Revision> {
    let mut all: Vec<Revision> = Vec::new();
    while all.last().is_none_or(|one| one.revision < last) {
        all.extend(next(watch).await.unwrap());
    }
    all
}

async fn every_revision_comes_whole_in_order_and_as_it_is_stored(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let (client, mut raw) = (cluster.client(0).await, raw(&cluster).await);
    client.put(b"fig", b"leaf").await.unwrap();
    let lease = raw.lease_grant(600, None).await.unwrap().id();
    let with_lease = PutOptions::new().with_lease(lease);
    let both = [TxnOp::put("fig", "fruit", None), TxnOp::put("plum", "stone", Some(with_lease))];
    raw.txn(Txn::new().and_then(both)).await.unwrap();
    let mut early = client.watch(2).await.unwrap();
    let mut late = client.watch(4).await.unwrap();
    raw.delete("fig", Some(DeleteOptions::new().with_range("q"))).await.unwrap();
    client.put(b"fig", b"").await.unwrap();

    let all = read(&mut early, 5).await;

    assert_eq!(all.iter().map(|one| one.revision).collect::<Vec<_>>(), [2, 3, 4, 5]);
    let rows = |place: usize| all[place].changes.iter();
    let rows = |place| rows(place).map(|one| (one.deletes, one.stored.to_vec(), one.lease));
    let is = |place, expected: &[(bool, Vec<u8>, i64)]| {
        assert_eq!(rows(place).collect::<Vec<_>>(), expected);
    };
    is(0, &[(false, stored("fig", "leaf", [2, 2, 1, 0]), 0)]);
    is(
        1,
        &[
            (false, stored("fig", "fruit", [2, 3, 2, 0]), 0),
            (false, stored("plum", "stone", [3, 3, 1, lease]), lease),
        ],
    );
    is(2, &[(true, stored("fig", "", [0; 4]), 0), (true, stored("plum", "", [0; 4]), 0)]);
    is(3, &[(false, stored("fig", "", [5, 5, 1, 0]), 0)]);
    assert_eq!(read(&mut late, 5).await, all[2..]);
    let moment = client.moment(TIMEOUT).await.unwrap();
    let status = client.status().await.unwrap();
    assert_eq!((moment.revision, moment.cluster_id), (5, status.cluster_id));
}

async fn a_watch_from_before_the_compaction_ends_as_compacted(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    for value in ["a", "b", "c", "d"] {
        client.put(b"fig", value.as_bytes()).await.unwrap();
    }
    client.compact(4, TIMEOUT).await.unwrap();
    let end = match client.watch(2).await {
        Ok(mut watch) => next(&mut watch).await.unwrap_err(),
        Err(end) => end,
    };
    assert_eq!(end, WatchEnd::Compacted { oldest: 4 });
    assert_eq!(read(&mut client.watch(5).await.unwrap(), 5).await.len(), 1);
}

/// etcd would need many seconds to split these deletions into fragments.
async fn fifty_thousand_deletions_of_one_revision_come_together(version: Version) {
    let cluster = Cluster::start_with(version, 1, &["--unsafe-no-fsync"]).await;
    let (client, mut raw) = (cluster.client(0).await, raw(&cluster).await);
    for part in 0..400 {
        let puts = (0..125).map(|key| TxnOp::put(format!("fig/{part}/{key}"), "leaf", None));
        raw.txn(Txn::new().and_then(puts.collect::<Vec<_>>())).await.unwrap();
    }
    let mut watch = client.watch(402).await.unwrap();
    raw.delete("fig", Some(DeleteOptions::new().with_prefix())).await.unwrap();
    let [deletions] = next(&mut watch).await.unwrap().try_into().unwrap();
    assert_eq!((deletions.revision, deletions.changes.len()), (402, 50_000));
}

async fn write(client: &MemberClient, keys: u64) {
    let writers = (0..32).map(|_| {
        let client = client.clone();
        tokio::spawn(async move {
            for _ in 0..keys / 32 {
                client.put(b"fig", b"leaf").await.unwrap();
            }
        })
    });
    for writer in writers.collect::<Vec<_>>() {
        writer.await.unwrap();
    }
}

async fn a_watch_that_is_far_behind_ends_with_its_first_answer(version: Version) {
    let cluster = Cluster::start_with(version, 1, &["--unsafe-no-fsync"]).await;
    let client = cluster.client(0).await;
    write(&client, MAX_BEHIND + 3200).await;
    let mut watch = client.watch(2).await.unwrap();
    let end = next(&mut watch).await.unwrap_err();
    assert!(matches!(end, WatchEnd::Behind { behind } if behind > MAX_BEHIND), "{end:?}");
    // This watch is less than `MAX_BEHIND` revisions behind.
    let mut watch = client.watch(5000).await.unwrap();
    assert_eq!(next(&mut watch).await.unwrap()[0].revision, 5000);
}

async fn without_a_leader_the_watch_and_the_read_end(version: Version) {
    let mut cluster = Cluster::start(version, 3).await;
    let client = cluster.client(0).await;
    let mut watch = client.watch(2).await.unwrap();
    cluster.members[1].kill();
    cluster.members[2].kill();
    let end = next(&mut watch).await.unwrap_err();
    assert_eq!(end, WatchEnd::Failed(Error::NoLeader));
    assert!(client.moment(Duration::from_millis(500)).await.is_err());
    until("no watch is opened", async || client.watch(2).await.err()).await;
}

async fn a_lease_tells_the_time_that_it_was_granted_for(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let (client, mut raw) = (cluster.client(0).await, raw(&cluster).await);
    let lease = raw.lease_grant(77, None).await.unwrap().id();
    assert_eq!(client.granted_ttl(lease).await, Ok(Some(77)));
    raw.lease_revoke(lease).await.unwrap();
    assert_eq!(client.granted_ttl(lease).await, Ok(None));
}

async fn a_change_of_the_users_raises_their_revision(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    let revision = async || client.auth_state().await.unwrap().revision;
    let before = revision().await;
    client.put(b"fig", b"leaf").await.unwrap();
    assert_eq!(revision().await, before);
    client.set_user(&User::new("fig", "leaf")).await.unwrap();
    assert_eq!(revision().await, before + 1);
    let state = AuthState { revision: before + 1, is_enabled: false };
    assert_eq!(client.auth_state().await, Ok(state));
}

/// The number of watches that a member has, from its metrics.
async fn watches(cluster: &Cluster) -> u64 {
    let address = cluster.members[0].place.client_url.strip_prefix("http://").unwrap();
    let (mut stream, mut answer) = (TcpStream::connect(address).await.unwrap(), String::new());
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await.unwrap();
    stream.read_to_string(&mut answer).await.unwrap();
    let name = "etcd_debugging_mvcc_watcher_total ";
    answer.lines().find_map(|line| line.strip_prefix(name)).unwrap().parse().unwrap()
}

/// A watch that no client reads would fall behind and slow down the writes to the member.
async fn the_member_forgets_a_watch_that_is_dropped(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    let watch = client.watch(2).await.unwrap();
    assert_eq!(watches(&cluster).await, 1);
    drop(watch);
    until("the watch is gone", async || (watches(&cluster).await == 0).then_some(())).await;
    drop(client);
}
