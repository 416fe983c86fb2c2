//! Unusual stores, certificates and variables that users have.

use std::time::{Duration, Instant};

use testbed::{cluster::Cluster, programs::Version, s3::Server, tls::Front};

use crate::{
    harness::{Archive, Run, fill},
    proxy::{Deed, Proxy, is_part},
};

/// Some stores accept a small backup and refuse a large one.
#[tokio::test]
#[ignore = "needs etcd"]
async fn a_store_that_refuses_checksums_of_parts_gets_large_backups_too() {
    let (cluster, server) = tokio::join!(Cluster::start(Version::V3_6, 1), Server::start());
    let archive = Archive::on(&server, "plums").await;
    fill(&cluster, 26).await;
    for refusal in [Deed::Refuse(501, "NotImplemented"), Deed::Refuse(400, "InvalidArgument")] {
        let has_checksum = |head: &str| is_part(head) && head.contains("x-amz-checksum-sha256");
        let say = move |head: &str| if has_checksum(head) { refusal } else { Deed::Pass };
        let proxy = Proxy::start(&server, say);
        let mut once = archive.once(&cluster, &["--json"]);
        once.env("ETCD_BACKUP_STORE", proxy.url("plums"));
        let run = Run::of(once.spawn().unwrap()).await;
        assert_eq!(run.code, Some(0), "{refusal:?}: {}", run.stderr);
        assert!(proxy.has_seen(has_checksum), "{refusal:?}");
    }
    assert_eq!(archive.run(&["verify", "--all"]).await.code, Some(0));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_store_that_is_busy_at_the_first_call_is_waited_for() {
    let (cluster, server) = tokio::join!(Cluster::start(Version::V3_6, 1), Server::start());
    let archive = Archive::on(&server, "plums").await;
    let commands = [archive.once(&cluster, &["--json"]), archive.command(&["list", "--json"])];
    for mut command in commands {
        let start = Instant::now();
        let proxy = Proxy::start(&server, move |_| {
            let is_busy = start.elapsed() < Duration::from_secs(10);
            if is_busy { Deed::Refuse(503, "SlowDown") } else { Deed::Pass }
        });
        command.env("ETCD_BACKUP_STORE", proxy.url("plums"));
        let run = Run::of(command.spawn().unwrap()).await;
        assert_eq!((run.code, run.stderr.as_str()), (Some(0), ""));
    }
    assert_eq!(archive.ids().await.len(), 1);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_store_with_an_authority_of_its_own_is_trusted_by_the_variable_of_every_aws_tool() {
    let (cluster, server) = tokio::join!(Cluster::start(Version::V3_6, 1), Server::start());
    let archive = Archive::on(&server, "plums").await;
    let front = Front::before(&server.endpoint()).await;
    let url = format!("s3://plums/backups?endpoint={}", front.endpoint);
    for (authority, code) in [(None, 1), (Some(front.authority()), 0)] {
        let mut once = archive.once(&cluster, &["--json"]);
        once.env("ETCD_BACKUP_STORE", &url).envs(authority.map(|file| ("AWS_CA_BUNDLE", file)));
        let run = Run::of(once.spawn().unwrap()).await;
        assert_eq!(run.code, Some(code), "{}", run.stderr);
        assert_eq!(
            run.stderr.contains("with AWS_CA_BUNDLE, or with s3.caSecret in a Cluster"),
            code == 1,
            "{run:?}"
        );
    }
    assert_eq!(archive.ids().await.len(), 1);
}

/// Values end in a line break in a Secret created with `echo`, or in a file from Windows.
#[tokio::test]
#[ignore = "needs etcd"]
async fn variables_with_line_ends_are_understood() {
    let (cluster, server) = tokio::join!(Cluster::start(Version::V3_6, 1), Server::start());
    let archive = Archive::on(&server, "plums").await;
    let mut once = archive.once(&cluster, &["--json"]);
    for (name, value) in server.environment() {
        once.env(name, format!("{value}\r\n"));
    }
    once.env("ETCD_BACKUP_STORE", format!("{}\n", archive.url()));
    once.env("ETCD_BACKUP_NAMESPACE", "_\n");
    let run = Run::of(once.spawn().unwrap()).await;
    assert_eq!(run.code, Some(0), "{}", run.stderr);
    let mut list = archive.command(&["list", "--json"]);
    list.env("ETCD_BACKUP_CLUSTER", "kv\n");
    assert!(Run::of(list.spawn().unwrap()).await.stdout.contains("\"id\""));

    let mut list = archive.command(&["list"]);
    list.env("AWS_ACCESS_KEY_ID", "plums\nfigs");
    let run = Run::of(list.spawn().unwrap()).await;
    let sentence = run.fails(1);
    assert!(sentence.contains("AWS_ACCESS_KEY_ID contains a line break"), "{sentence}");
}
