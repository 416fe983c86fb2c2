//! A member's database together with its write-ahead log.

use std::fs::File;

use testbed::{cluster::Cluster, member::Process, programs::Version, until};

use crate::harness::{Archive, Run, output};

testbed::on_each_version!(a_database_is_refused_only_while_its_wal_has_later_changes);

/// Imports the data directory in place, through a link, packed and piped.
async fn import(archive: &Archive, cluster: &Cluster, flags: &[&str]) -> Vec<Run> {
    let folder = cluster.members[0].data_dir().display().to_string();
    let database = format!("{folder}/member/snap/db");
    let [packed, link] = ["data.tar", "link"].map(|it| archive.scratch(it).display().to_string());
    output("tar", &["-cSf", &packed, "--exclude=*.tmp", "-C", &folder, "."]);
    output("ln", &["-sf", &database, &link]);
    let mut runs = Vec::new();
    for (file, input) in [(&*database, "/dev/null"), (&link, "/dev/null"), ("-", &packed)] {
        let mut command = archive.command(&[&["import", file, "--cluster=old"], flags].concat());
        runs.push(Run::of(command.stdin(File::open(input).unwrap()).spawn().unwrap()).await);
    }
    runs
}

async fn a_database_is_refused_only_while_its_wal_has_later_changes(version: Version) {
    let archive = Archive::in_a_folder();
    let mut cluster = Cluster::start(version, 1).await;
    // etcd's first start needs a commit of its database, so only the second one goes without.
    let member = &mut cluster.members[0];
    member.kill();
    let flags = ["--backend-batch-interval=1h"];
    *member = Process::start(version, &member.place, member.data_dir().parent().unwrap(), &flags);
    let client = cluster.client(0).await;
    until("etcd serves", async || client.get(b"/fig").await.ok()).await;
    let saved = archive.scratch("saved.db").display().to_string();
    client.put(b"/fig", b"green").await.unwrap();
    // A snapshot commits the database.
    cluster.etcdctl(&format!("snapshot save {saved}"));
    client.put(b"/fig", b"ripe").await.unwrap();
    cluster.members[0].kill();
    let fig = async || archive.run(&["get", "/fig", "--cluster=old"]).await.stdout;

    for run in import(&archive, &cluster, &[]).await {
        let message = run.fails(1);
        assert!(
            message.contains("has later changes") && message.ends_with("--allow-inexact"),
            "{run:?}"
        );
    }
    for run in import(&archive, &cluster, &["--allow-inexact"]).await {
        assert_eq!(run.code, Some(0), "{run:?}");
    }
    assert_eq!(fig().await, "green");

    // What the refusal advises.
    cluster.members[0].restart();
    let client = cluster.client(0).await;
    until("etcd serves", async || client.get(b"/fig").await.ok()).await;
    cluster.etcdctl(&format!("snapshot save {saved}"));
    assert_eq!(archive.run(&["get", "/fig", "--file", &saved]).await.stdout, "ripe");

    client.put(b"/fig", b"dried").await.unwrap();
    cluster.members[0].signal("TERM");
    let database = File::open(cluster.members[0].data_dir().join("member/snap/db")).unwrap();
    until("etcd has closed its database", async || database.try_lock_shared().ok()).await;
    cluster.members[0].kill();
    let archive = Archive::in_a_folder();
    for run in import(&archive, &cluster, &[]).await {
        assert_eq!(run.code, Some(0), "{run:?}");
    }
    assert_eq!(archive.run(&["get", "/fig", "--cluster=old"]).await.stdout, "dried");
}
