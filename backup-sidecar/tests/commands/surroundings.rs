//! What happens around a backup: a proxy before etcd, a missing mount, and a closed terminal.

use std::path::Path;

use testbed::{
    member::{Place, send_signal},
    programs::Version,
    until,
};
use tokio::{net::TcpStream, process::Child};

use crate::{
    followed::Followed,
    harness::{Archive, Run},
    logged::stop,
};

const SIDECAR: &str = env!("CARGO_BIN_EXE_etcd-backup-sidecar");

testbed::on_default_version!(a_grpc_proxy_is_named_as_the_obstacle);

async fn a_grpc_proxy_is_named_as_the_obstacle(version: Version) {
    let Followed { cluster, archive, .. } = &Followed::new(version, Archive::in_a_folder()).await;
    let url = Place::new("proxy").client_url;
    let address = url.trim_start_matches("http://");
    let mut proxy = archive.command_of(&version.program("etcd"), &["grpc-proxy", "start"]);
    proxy.args(["--listen-addr", address, "--advertise-client-url", address]);
    proxy.args(["--endpoints", &cluster.members[0].place.client_url]);
    let _proxy = proxy.current_dir(archive.scratch(".")).spawn().unwrap();
    until("the proxy listens", async || TcpStream::connect(address).await.ok()).await;

    let run = archive.run(&["once", "--cluster=kv", "--endpoints", &url]).await;

    assert!(run.fails(1).contains("is an etcd grpc-proxy"), "{run:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_scheduled_backup_warns_if_the_store_has_no_earlier_one() {
    let log = Followed::in_a_folder().await;
    for (is_emptied, reason, warns) in
        [(false, "on-demand", false), (false, "scheduled", false), (true, "scheduled", true)]
    {
        if is_emptied {
            std::fs::remove_dir_all(log.archive.scratch("v1")).unwrap();
        }
        log.client.put(b"/fig", b"changed").await.unwrap();
        let run =
            Run::of(log.archive.once(&log.cluster, &["--reason", reason]).spawn().unwrap()).await;
        assert_eq!(
            (run.code, run.stderr.contains("first backup of kv")),
            (Some(0), warns),
            "{run:?}"
        );
    }
}

/// Starts a writer of the change log through `env`, which sets the action for SIGHUP, and waits until it works.
async fn writer(log: &Followed, action: &str, words: &[&str]) -> Child {
    let url = &log.cluster.members[0].place.client_url;
    let mut command = log.archive.command_of(Path::new("env"), &[action, SIDECAR]);
    let child = command.args(words).args(["--cluster=kv", "--endpoints", url]).spawn().unwrap();
    until("there is a backup", async || log.archive.ids().await.pop()).await;
    log.put("/fig", "logged").await;
    child
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_hangup_stops_a_writer_cleanly_unless_it_runs_under_nohup() {
    let policy = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&policy, r#"{"changeLog": {"maxLoss": "1s"}}"#).unwrap();
    let policy = format!("--policy={}", policy.path().display());
    let serve = ["serve", "--standalone", "--health-listen=127.0.0.1:0", &policy];
    for words in [&serve[..], &["follow", "--max-loss=1s"]] {
        let log = Followed::in_a_folder().await;
        let child = writer(&log, "--default-signal=HUP", words).await;
        send_signal(child.id().unwrap(), "HUP");
        let run = Run::of(child).await;
        assert_eq!(run.code, Some(0), "{run:?}");

        let mut child = writer(&log, "--ignore-signal=HUP", words).await;
        send_signal(child.id().unwrap(), "HUP");
        log.put("/fig", "after the hangup").await;
        assert_eq!(child.try_wait().unwrap(), None);
        stop(child).await;
    }
}
