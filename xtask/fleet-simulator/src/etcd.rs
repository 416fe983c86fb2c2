//! Answers the calls that the operator makes to a healthy etcd without authentication.

mod messages;

use std::net::IpAddr;
use std::sync::Arc;

use anyhow::Result;
use bytes::Bytes;
use futures::stream;
use http::{HeaderMap, HeaderValue, Request, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::TokioExecutor;
use prost::Message;

use crate::kubelet::open_gates;
use crate::listener::Connection;
use crate::world::{EtcdCluster, Member, MemberPod, REVISION, State, World, id, spawn};
use messages::{Added, Header, Id, List, Listed, PeerUrls, Status};

const SIZE: i64 = 100_000_000;

/// A gRPC status code, and etcd's message.
type Refusal = (u16, &'static str);

pub(crate) async fn serve(connection: Connection) -> Result<()> {
    let (world, uid, ip) = (Arc::clone(&connection.world), connection.uid.clone(), connection.ip);
    let found = {
        let state = world.state();
        let mut pods = state.clusters.get(&uid).into_iter().flat_map(|it| it.pods.values());
        pods.find(|pod| pod.ip == ip).map(|pod| (pod.gated.is_some(), is_silent(&state.nodes, pod)))
    };
    match found {
        Some((false, false)) => {}
        // Takes what comes, until the operator gives up.
        Some((_, true)) => loop {
            connection.stream.readable().await?;
            match connection.stream.try_read(&mut [0; 4096]) {
                Ok(0) => return Ok(()),
                Err(error) if error.kind() != std::io::ErrorKind::WouldBlock => return Ok(()),
                _ => {}
            }
        },
        _ => return Ok(()),
    }
    let stream = connection.accept(api::names::objects::server_tls, b"h2").await?;
    let service = service_fn(move |request: Request<Incoming>| {
        let (world, uid) = (Arc::clone(&world), uid.clone());
        async move {
            let path = request.uri().path().to_owned();
            let body = request.into_body().collect().await?.to_bytes();
            let answer =
                answer(&mut world.state(), &uid, ip, &path, body.get(5..).unwrap_or_default());
            after(world, uid, &path);
            anyhow::Ok(
                Response::builder()
                    .header("content-type", "application/grpc")
                    .body(frames(answer)?)?,
            )
        }
    });
    Ok(http2::Builder::new(TokioExecutor::new()).serve_connection(stream, service).await?)
}

fn after(world: Arc<World>, uid: String, path: &str) {
    if path.ends_with("/MemberAdd") {
        spawn(async move { open_gates(&world, &uid).await });
    }
}

fn is_silent(nodes: &std::collections::BTreeSet<String>, pod: &MemberPod) -> bool {
    pod.hangs || !nodes.contains(&pod.node)
}

type Frames = stream::Iter<std::vec::IntoIter<Result<Frame<Bytes>>>>;

fn frames(answer: Result<Vec<u8>, Refusal>) -> Result<StreamBody<Frames>> {
    let (mut frames, mut trailers) = (Vec::new(), HeaderMap::new());
    let (code, words) = answer.as_ref().err().copied().unwrap_or_default();
    if let Ok(message) = answer {
        let bytes = [&[0][..], &u32::try_from(message.len())?.to_be_bytes(), &message].concat();
        frames.push(Ok(Frame::data(bytes.into())));
    }
    trailers.insert("grpc-status", code.into());
    trailers.insert("grpc-message", HeaderValue::from_static(words));
    frames.push(Ok(Frame::trailers(trailers)));
    Ok(StreamBody::new(stream::iter(frames)))
}

fn answer(
    state: &mut State,
    uid: &str,
    ip: IpAddr,
    path: &str,
    body: &[u8],
) -> Result<Vec<u8>, Refusal> {
    const STOPPED: Refusal = (14, "etcdserver: server stopped");
    let cluster = state.clusters.get_mut(uid).ok_or(STOPPED)?;
    let own = id(&cluster.pods.values().find(|pod| pod.ip == ip).ok_or(STOPPED)?.peer_url);
    let is_learner = cluster.members.get(&own).ok_or(STOPPED)?.is_learner;
    let runs = |member: &Member| {
        cluster.pods.get(&member.name).is_some_and(|pod| !is_silent(&state.nodes, pod))
    };
    let voters: Vec<_> = cluster.members.iter().filter(|(_, it)| !it.is_learner).collect();
    let running: Vec<u64> = voters.iter().filter(|(_, it)| runs(it)).map(|(id, _)| **id).collect();
    let leader = running.first().copied().filter(|_| running.len() * 2 > voters.len());
    let header =
        Some(Header { cluster_id: id(uid), member_id: own, revision: REVISION, raft_term: 2 });
    let named = || Id::decode(body).unwrap_or_default().id;
    match path.rsplit('/').next().unwrap_or_default() {
        "Status" => Ok(status(cluster, header, leader, is_learner).encode_to_vec()),
        "HashKV" => Err((11, "etcdserver: mvcc: required revision is a future revision")),
        // The health check.
        "Check" => Ok(Vec::new()),
        _ if leader.is_none() => Err((14, "etcdserver: no leader")),
        "Authenticate" => Err((9, "etcdserver: authentication is not enabled")),
        // The operator lists the alarms to wake learners.
        "Alarm" => Ok(List { header, members: Vec::new() }.encode_to_vec()),
        "MemberList" => {
            Ok(List { header, members: cluster.members.iter().map(listed).collect() }
                .encode_to_vec())
        }
        "MemberAdd" => {
            let peer_url = PeerUrls::decode(body).unwrap_or_default().urls.concat();
            let (id, new) =
                (id(&peer_url), Member { peer_url, is_learner: true, name: String::new() });
            let member = Some(listed((&id, cluster.members.entry(id).or_insert(new))));
            Ok(Added { header, member }.encode_to_vec())
        }
        "MemberPromote" => {
            cluster.members.entry(named()).and_modify(|member| member.is_learner = false);
            Ok(List { header, members: Vec::new() }.encode_to_vec())
        }
        "MemberRemove" => {
            cluster.members.remove(&named());
            Ok(List { header, members: Vec::new() }.encode_to_vec())
        }
        _ => {
            eprintln!("simulator: {path} is not simulated");
            Err((12, "not simulated"))
        }
    }
}

fn status(
    cluster: &EtcdCluster,
    header: Option<Header>,
    leader: Option<u64>,
    is_learner: bool,
) -> Status {
    let minor = cluster.version.rsplit_once('.').map_or("", |(minor, _)| minor);
    Status {
        header,
        version: cluster.version.clone(),
        db_size: SIZE,
        leader: leader.unwrap_or_default(),
        raft_index: 2000,
        raft_term: 2,
        raft_applied_index: 2000,
        db_size_in_use: SIZE,
        is_learner,
        storage_version: format!("{minor}.0"),
    }
}

fn listed((id, member): (&u64, &Member)) -> Listed {
    let client_url = (!member.name.is_empty()).then(|| member.peer_url.replace(":2380", ":2379"));
    Listed {
        id: *id,
        name: member.name.clone(),
        peer_urls: vec![member.peer_url.clone()],
        client_urls: client_url.into_iter().collect(),
        is_learner: member.is_learner,
    }
}
