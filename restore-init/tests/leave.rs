//! The preStop hook and the startup probe with a real etcd.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::large_futures,
    reason = "a test fails by panicking, and its futures need not be small"
)]

use std::process::{Output, Stdio};
use std::time::{Duration, Instant};

use api::init_protocol::pre_stop::{AT_ONCE, END, END_CODE, STAY};
use testbed::{
    cluster::Cluster,
    member::{Place, memory},
    programs::Version,
    until, within,
};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::process::{Child, Command};

testbed::on_each_version!(
    it_stays_as_long_as_an_operator_asks_and_ends_when_it_may,
    a_member_of_a_deleted_cluster_ends_at_once_and_keeps_what_it_acknowledged,
    a_learner_has_no_vote,
);
testbed::on_default_version!(
    it_ends_when_no_operator_asks_it_to_stay,
    it_ends_with_etcd_and_when_its_time_is_over,
);

/// Longer than the hook waits for the operator's first signal.
const LONG: Duration = Duration::from_secs(12);

fn program(words: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_etcd-restore-init"));
    command.args(words).stdin(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
    command
}

fn leave(cluster: &Cluster, limit: &str) -> Child {
    let member = &cluster.members[0];
    let metrics = member.place.client_url.strip_prefix("http://").unwrap();
    let etcd = member.id().unwrap().to_string();
    let words = ["leave", "--metrics", metrics, "--limit", limit, "--etcd-process", &etcd];
    program(&words).spawn().unwrap()
}

/// Waits for the end of the hook and returns its output.
async fn end(hook: Child) -> String {
    let ended = within("the hook exits", hook.wait_with_output()).await.unwrap();
    assert!(ended.status.success(), "a kubelet reports a hook that fails");
    String::from_utf8(ended.stderr).unwrap()
}

async fn it_stays_as_long_as_an_operator_asks_and_ends_when_it_may(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    let mut hook = leave(&cluster, "60");
    let began = Instant::now();
    while began.elapsed() < LONG {
        assert!(client.has_service(STAY).await.unwrap());
        assert!(hook.try_wait().unwrap().is_none(), "it was asked to stay");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    assert!(!client.has_service(END).await.unwrap(), "etcd has a service of this name");
    assert!(end(hook).await.contains("the operator allows it"));
    // The signal came before the hook, so the hook ends at once.
    assert!(end(leave(&cluster, "60")).await.contains("the operator allows it"));
}

async fn it_ends_when_no_operator_asks_it_to_stay(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    // A signal to stay that came before the hook began does not count.
    client.has_service(STAY).await.unwrap();
    let said = end(leave(&cluster, "60")).await;
    assert!(said.contains("no operator has asked it to stay"), "{said}");
}

async fn it_ends_with_etcd_and_when_its_time_is_over(version: Version) {
    let mut cluster = Cluster::start(version, 1).await;
    let said = end(leave(&cluster, "1")).await;
    assert!(said.contains("the time is up"), "{said}");
    let hook = leave(&cluster, "60");
    cluster.members[0].kill();
    let said = end(hook).await;
    assert!(said.contains("it no longer answers"), "{said}");
}

#[tokio::test]
async fn a_failed_request_for_metrics_does_not_end_the_hook() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let may_end = format!(
        "HTTP/1.1 200 OK\r\n\r\ngrpc_server_handled_total{{grpc_code=\"{END_CODE}\",\
         grpc_method=\"Check\",grpc_service=\"grpc.health.v1.Health\"}} 1\n"
    );
    let failures = [
        "",
        "HTTP/1.1 500 Internal Server Error\r\n\r\n",
        "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\ncut off",
    ];
    let serving = async {
        for answer in failures.into_iter().chain(std::iter::repeat(may_end.as_str())) {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = BufReader::new(&mut stream).lines();
            while request.next_line().await.unwrap().is_some_and(|line| !line.is_empty()) {}
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    };
    let hook = program(&["leave", "--metrics", &address]).spawn().unwrap();
    let said = tokio::select! {
        said = end(hook) => said,
        () = serving => panic!("the server has ended"),
    };
    assert!(said.contains("the operator allows it"), "{said}");
}

/// The test sends no SIGTERM. After SIGTERM etcd would keep running for seconds while a client watches.
async fn a_member_of_a_deleted_cluster_ends_at_once_and_keeps_what_it_acknowledged(
    version: Version,
) {
    let mut cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    client.put(b"pears", b"12").await.unwrap();
    let etcd = cluster.members[0].id().unwrap();
    for _ in 0..AT_ONCE {
        client.has_service(END).await.unwrap();
    }
    assert!(end(leave(&cluster, "60")).await.contains("its cluster is being deleted"));
    until("etcd has ended", async || memory(etcd, "VmRSS:").is_none().then_some(())).await;
    cluster.members[0].restart();
    let client = cluster.client(0).await;
    let read = until("etcd serves again", async || client.get(b"pears").await.ok()).await;
    assert_eq!(read.expect("the key").value, b"12");
}

async fn a_learner_has_no_vote(version: Version) {
    let mut cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    let place = Place::new("quince-9");
    let learner = client.add_learner(&place.peer_url).await.unwrap();
    cluster.join(&place);
    let says = async |place: &Place| {
        let ask = place.peer_url.strip_prefix("http://").unwrap();
        let words = ["vote", "--ask", ask, "--peer-url", &place.peer_url];
        let Output { status, stderr, .. } = program(&words).output().await.unwrap();
        (status.success(), String::from_utf8(stderr).unwrap())
    };
    until("the learner says that it is one", async || {
        says(&place).await.1.contains("this member is a learner").then_some(())
    })
    .await;
    assert!(says(&cluster.members[0].place).await.0);
    until("it is promoted", async || client.promote(learner.id).await.ok()).await;
    until("it votes", async || says(&place).await.0.then_some(())).await;
}
