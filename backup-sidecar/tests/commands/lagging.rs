//! A follower that gets heartbeats but no log entries, and one that gets nothing.

use std::net::SocketAddr;

use etcd::MemberId;
use testbed::{cluster::Cluster, member::Place, programs::Version, until};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy, copy_bidirectional, sink},
    net::{TcpListener, TcpStream},
    sync::watch,
};

use crate::harness::{Archive, Run};

testbed::on_default_version!(
    a_follower_that_lags_behind_gives_way_to_the_leader,
    a_named_member_that_is_cut_off_is_refused_while_others_have_a_leader,
);

/// The traffic that the proxies hold back.
#[derive(Clone, PartialEq)]
enum Held {
    Nothing,
    /// The log entries from the leader to this member.
    LogOf(MemberId),
    /// Everything from and to the member with this peer URL.
    AllOf(MemberId, String),
}

async fn a_follower_that_lags_behind_gives_way_to_the_leader(version: Version) {
    let (places, held) = places().await;
    let mut cluster = Cluster::start_at(version, &places, &[]).await;
    let archive = Archive::in_a_folder();
    let leader = cluster.leader().await;
    let [lagging, other] = [1, 2].map(|step| (leader + step) % 3);
    let follower = cluster.client(lagging).await;
    held.send_replace(Held::LogOf(follower.status().await.unwrap().member_id));
    for number in 0..20 {
        cluster
            .client(leader)
            .await
            .put(format!("/fig/{number}").as_bytes(), b"leaf")
            .await
            .unwrap();
    }
    // The lagging member answers heartbeats, so the leader stays leader.
    cluster.members[other].kill();

    let manifest = archive.take(&cluster, &[]).await;
    assert_eq!((manifest.source.member, manifest.revision), (places[leader].name.clone(), 21));
    let by_name = ["--member", &places[lagging].client_url];
    let run = Run::of(archive.once(&cluster, &by_name).spawn().unwrap()).await;
    // A warning with the reason comes before the error message.
    assert_eq!(run.code, Some(1), "{run:?}");
    assert!(run.stderr.contains("can confirm that it has all writes"), "{run:?}");

    held.send_replace(Held::Nothing);
    until("the follower has caught up", async || {
        follower.status().await.ok().filter(|status| status.revision == 21)
    })
    .await;
    let manifest = archive.take(&cluster, &by_name).await;
    assert_eq!((manifest.source.member, manifest.revision), (places[lagging].name.clone(), 21));
}

async fn a_named_member_that_is_cut_off_is_refused_while_others_have_a_leader(version: Version) {
    let (places, held) = places().await;
    let cluster = Cluster::start_at(version, &places, &[]).await;
    let archive = Archive::in_a_folder();
    let lone = (cluster.leader().await + 1) % 3;
    let client = cluster.client(lone).await;
    let id = client.status().await.unwrap().member_id;
    held.send_replace(Held::AllOf(id, places[lone].peer_url.clone()));
    until("it has noticed", async || {
        client.status().await.ok().filter(|status| status.leader.is_none())
    })
    .await;

    let by_name = ["--member", &places[lone].client_url];
    let run = Run::of(archive.once(&cluster, &by_name).spawn().unwrap()).await;
    let refusal = format!("{} sees no leader; other members have a leader", places[lone].name);
    assert!(run.code == Some(1) && run.stderr.contains(&refusal), "{run:?}");
    let manifest = archive.take(&cluster, &[]).await;
    assert_ne!(manifest.source.member, places[lone].name);
}

/// The addresses of three members, each with a proxy between the member and its peers. The returned sender selects the
/// traffic that the proxies hold back.
async fn places() -> (Vec<Place>, watch::Sender<Held>) {
    let (held, what) = watch::channel(Held::Nothing);
    let mut places: Vec<_> = (0..3).map(|n| Place::new(&format!("quince-{n}"))).collect();
    for place in &mut places {
        stand_before(place, &what).await;
    }
    (places, held)
}

/// Puts a proxy between the member and its peers. The proxy holds back the traffic that `held` selects.
async fn stand_before(place: &mut Place, held: &watch::Receiver<Held>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    place.peer_url = format!("http://{}", listener.local_addr().unwrap());
    let member: SocketAddr = place.peer_listener.trim_start_matches("http://").parse().unwrap();
    let (url, held) = (place.peer_url.clone(), held.clone());
    tokio::spawn(async move {
        while let Ok((peer, _)) = listener.accept().await {
            tokio::spawn(hand_on(peer, (url.clone(), member), held.clone()));
        }
    });
}

/// A leader answers each follower's `GET /raft/stream/msgapp/ID` with its log, as long as both run, and
/// sends its heartbeats on another connection (server/etcdserver/api/rafthttp). The proxy holds the log back but keeps
/// the connection open: otherwise the leader would send the log on the other one. Every request names its sender.
async fn hand_on(
    mut peer: TcpStream,
    (url, member): (String, SocketAddr),
    mut held: watch::Receiver<Held>,
) -> std::io::Result<()> {
    let mut request = Vec::new();
    while !request.ends_with(b"\r\n\r\n") {
        request.push(peer.read_u8().await?);
    }
    let asked = String::from_utf8_lossy(&request).to_lowercase();
    let asks = |held: &Held| match held {
        Held::Nothing => false,
        Held::LogOf(id) => asked.starts_with(&format!("get /raft/stream/msgapp/{:x} ", id.0)),
        Held::AllOf(id, of) => {
            *of == url || asked.contains(&format!("x-server-from: {:x}\r\n", id.0))
        }
    };
    if asks(&held.borrow()) {
        held.wait_for(|held| !asks(held)).await.ok();
        return Ok(());
    }
    let mut member = TcpStream::connect(member).await?;
    member.write_all(&request).await?;
    tokio::select! {
        done = copy_bidirectional(&mut peer, &mut member) => return done.map(drop),
        _ = held.wait_for(asks) => {}
    }
    let mut nowhere = sink();
    tokio::select! {
        _ = copy(&mut member, &mut nowhere) => {}
        _ = held.wait_for(|held| !asks(held)) => {}
    }
    Ok(())
}
