//! Changes of etcd's users, which a watch does not report.

use etcd::{MemberClient, User};
use serde_json::{Value, json};
use testbed::{cluster::Cluster, eventually, programs::Version, until};

use crate::{
    following::{follow, follow_with, reaches, stop},
    harness::Archive,
    members::root,
};

testbed::on_each_version!(data_that_was_behind_passwords_comes_back_behind_them);
testbed::on_default_version!(
    passwords_from_a_time_without_a_log_get_a_backup,
    a_log_that_is_locked_out_records_that_there_are_passwords,
    a_lockout_after_the_last_change_counts_for_that_revision,
    users_that_were_changed_while_no_log_was_written_are_reported,
);

/// Writes until the log has recorded the state of the users `times` times, and the archive has a backup. Returns the
/// last revision.
async fn until_noted(archive: &Archive, client: &MemberClient, times: usize) -> u64 {
    eventually("the users are noted", async || {
        let revision = put(client).await;
        let is_noted = reaches(archive, revision).await.users.len() >= times;
        (is_noted && !archive.ids().await.is_empty()).then_some(())
    })
    .await;
    reaches(archive, put(client).await).await.last()
}

async fn put(client: &MemberClient) -> u64 {
    client.put(b"fig", b"leaf").await.unwrap();
    client.status().await.unwrap().revision.unsigned_abs()
}

async fn fetch(archive: &Archive, revision: u64) -> Value {
    let revision = revision.to_string();
    let file = archive.scratch(&revision);
    archive.json(&["fetch", "--at", &revision, "-o", file.to_str().unwrap()]).await
}

/// An etcd with the user root whose authentication is off.
async fn with_root(version: Version) -> Cluster {
    let cluster = Cluster::start(version, 1).await;
    for line in ["user add root:secret", "role add root", "user grant-role root root"] {
        cluster.etcdctl(line);
    }
    cluster
}

async fn a_log_that_is_locked_out_records_that_there_are_passwords(version: Version) {
    lock_out(version, false).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_lockout_counts_although_a_backup_has_the_last_change() {
    lock_out(Version::V3_6, true).await;
}

async fn lock_out(version: Version, backs_up: bool) {
    let (cluster, archive) = (with_root(version).await, Archive::in_a_folder());
    // The piece with the put is still open when the login is refused.
    let mut child = follow_with(&archive, &cluster, &["--max-loss", "10m"]).await;
    until("the log has a backup", async || (!archive.ids().await.is_empty()).then_some(())).await;
    cluster.etcdctl("put /secret 1");
    if backs_up {
        archive.take(&cluster, &[]).await;
        // A piece counts if it has a mark from after the start of the backup. Nothing shows the marks of an open one.
        tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    }
    cluster.etcdctl("auth enable");
    let file = archive.scratch("kv.db");
    let words = ["fetch", "latest", "--force", "-o", file.to_str().unwrap()];
    eventually("a restore without passwords is refused", async || {
        archive.run(&words).await.stderr.contains("authentication was enabled after").then_some(())
    })
    .await;
    if !backs_up {
        return;
    }
    // Further refusals add pieces without changes, which a writer that ends at the first one never stores.
    child.kill().await.unwrap();
    for file in archive.files() {
        if file.to_str().unwrap().contains("/0000000000000003-0000000000000002-") {
            std::fs::remove_file(file).unwrap();
        }
    }
    let fetched = archive.run(&words).await;
    assert!(fetched.stderr.contains("authentication was enabled after"), "{fetched:?}");
}

async fn a_lockout_after_the_last_change_counts_for_that_revision(version: Version) {
    let (cluster, archive) = (with_root(version).await, Archive::in_a_folder());
    let _child = follow(&archive, &cluster).await;
    let revision = until_noted(&archive, &cluster.client(0).await, 1).await.to_string();
    cluster.etcdctl("auth enable");
    let file = archive.scratch("kv.db");
    let words = ["fetch", "--at", &revision, "--force", "-o", file.to_str().unwrap()];
    eventually("a restore without passwords is refused", async || {
        archive.run(&words).await.stderr.contains("authentication was enabled after").then_some(())
    })
    .await;
}

async fn passwords_from_a_time_without_a_log_get_a_backup(version: Version) {
    let (cluster, archive) = (with_root(version).await, Archive::in_a_folder());
    let child = follow(&archive, &cluster).await;
    until_noted(&archive, &cluster.client(0).await, 1).await;
    stop(child).await;
    cluster.etcdctl("auth enable");
    let child = follow_with(&archive, &cluster, &["--user", "root:secret"]).await;
    eventually("the newest backup has passwords", async || {
        (archive.json(&["list"]).await[0]["authEnabled"] == true).then_some(())
    })
    .await;
    stop(child).await;
}

/// A watch outlives its token, while the request for a lease's time to live does not.
#[tokio::test]
#[ignore = "needs etcd"]
async fn no_change_and_no_lease_is_missing_while_tokens_expire() {
    let (version, archive) = (Version::V3_6, Archive::in_a_folder());
    let key = archive.scratch("signing-key");
    std::fs::write(&key, "a shared secret").unwrap();
    let tokens = format!("--auth-token=jwt,sign-method=HS256,ttl=3s,priv-key={}", key.display());
    let cluster = Cluster::start_with(version, 1, &[&tokens, "--bcrypt-cost=4"]).await;
    for line in ["user add root:secret", "user grant-role root root", "auth enable"] {
        cluster.etcdctl(line);
    }
    let child = follow_with(&archive, &cluster, &["--user", "root:secret"]).await;
    until("the first backup", async || (!archive.ids().await.is_empty()).then_some(())).await;

    // Each write has a login of its own, and the writes span two expiries.
    let options = etcd_client::ConnectOptions::new().with_user("root", "secret");
    let (url, start) = (&cluster.members[0].place.client_url, std::time::Instant::now());
    let (mut leases, mut last) = (Vec::new(), 0);
    while start.elapsed().as_secs() < 7 {
        let mut client = etcd_client::Client::connect([url], Some(options.clone())).await.unwrap();
        let lease = client.lease_grant(600, None).await.unwrap().id();
        let put = client.put("fig", "leaf", Some(etcd_client::PutOptions::new().with_lease(lease)));
        last = put.await.unwrap().header().unwrap().revision().unsigned_abs();
        leases.push(lease);
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    eventually("every lease is in the log", async || {
        let log = reaches(&archive, last).await;
        leases.iter().all(|lease| log.leases.get(lease) == Some(&600)).then_some(())
    })
    .await;
    stop(child).await;
}

/// `auth enable` leaves the revision of the users as it is.
async fn data_that_was_behind_passwords_comes_back_behind_them(version: Version) {
    let (cluster, archive) = (with_root(version).await, Archive::in_a_folder());
    let child = follow_with(&archive, &cluster, &["--user", "root:secret"]).await;
    until_noted(&archive, &cluster.client(0).await, 1).await;
    // Changes of the users cause at most one backup in five minutes. This change uses up that limit.
    cluster.client(0).await.set_user(&User::new("fig", "leaf")).await.unwrap();
    until("a backup has the user", async || (archive.ids().await.len() == 2).then_some(())).await;
    // The sidecar notices the change only after these puts.
    testbed::member::send_signal(child.id().unwrap(), "STOP");
    cluster.etcdctl("auth enable");
    let root = root(&cluster, 0).await;
    let (secret, _) = (put(&root).await, put(&root).await);
    testbed::member::send_signal(child.id().unwrap(), "CONT");
    until("a backup has passwords", async || (archive.ids().await.len() == 3).then_some(())).await;
    if version == Version::V3_6 {
        // Turning authentication on does not use up the limit.
        cluster.etcdctl("--user root:secret user add app:leaf");
        until("a backup has the next user", async || {
            (archive.ids().await.len() == 4).then_some(())
        })
        .await;
    }
    stop(child).await;
    let fetched = fetch(&archive, secret).await;
    let shown = archive.json(&["show", fetched["id"].as_str().unwrap()]).await.to_string();
    assert!(shown.contains(r#""authEnabled":true"#), "{shown}");
}

async fn users_that_were_changed_while_no_log_was_written_are_reported(version: Version) {
    let (cluster, archive) = (Cluster::start(version, 1).await, Archive::in_a_folder());
    let client = cluster.client(0).await;
    let child = follow(&archive, &cluster).await;
    let before = until_noted(&archive, &client, 1).await;
    stop(child).await;
    let times = reaches(&archive, before).await.users.len();
    client.set_user(&User::new("fig", "leaf")).await.unwrap();
    let child = follow(&archive, &cluster).await;
    let after = until_noted(&archive, &client, times + 1).await;
    stop(child).await;
    assert_eq!(fetch(&archive, before).await["otherUsers"], json!(false));
    assert_eq!(fetch(&archive, after).await["otherUsers"], json!(true));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_restart_takes_a_backup_only_if_the_users_have_changed_since_the_last() {
    let (cluster, archive) = (with_root(Version::V3_6).await, Archive::in_a_folder());
    cluster.etcdctl("auth enable");
    let (root, login) = (root(&cluster, 0).await, ["--user", "root:secret"]);
    let mut noted = 0;
    for _ in 0..2 {
        let child = follow_with(&archive, &cluster, &login).await;
        let last = until_noted(&archive, &root, noted + 1).await;
        stop(child).await;
        noted = reaches(&archive, last).await.users.len();
    }
    assert_eq!(archive.ids().await.len(), 1);

    let revision = put(&root).await;
    cluster.etcdctl("--user root:secret user add fig:leaf");
    let child = follow_with(&archive, &cluster, &login).await;
    until("a backup has the user", async || (archive.ids().await.len() == 2).then_some(())).await;
    stop(child).await;
    assert_eq!(fetch(&archive, revision).await["otherUsers"], json!(false));
}
