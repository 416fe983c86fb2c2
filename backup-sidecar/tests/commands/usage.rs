//! `usage`, compared with what etcd says about itself.

use etcd::MemberClient;
use serde_json::{Value, json};
use testbed::{TIMEOUT, cluster::Cluster, eventually, programs::Version};

use crate::harness::Archive;

/// etcd counts the pages that its last transactions have freed as in use.
const JUST_FREED: u64 = 32 * 4096;

/// Writes 100 keys, or overwrites those that revision `seen` has written. Returns the new revision.
async fn write(client: &MemberClient, prefix: &str, size: usize, seen: i64) -> i64 {
    let mut keys = client.transaction();
    for number in 0..100 {
        keys.put(format!("{prefix}{number}").as_bytes(), &vec![b'v'; size], seen);
    }
    assert!(keys.commit().await.unwrap().is_empty());
    client.status().await.unwrap().revision
}

/// 402 keys with this one, and 1,100 old revisions that take most of the room.
pub async fn fill_like_kubernetes(cluster: &Cluster, key: &str) {
    let client = cluster.client(0).await;
    let mut seen = 0;
    for _ in 0..10 {
        seen = write(&client, "/registry/pods/shop/web-", 2500, seen).await;
    }
    write(&client, "/registry/pods/blog/web-", 700, 0).await;
    write(&client, "/registry/example.com/widgets/shop/w-", 6000, 0).await;
    write(&client, "/registry/minions/n-", 100, 0).await;
    write(&client, "/registry/events/shop/e-", 300, 0).await;
    let url = &cluster.members[0].place.client_url;
    Version::V3_6.etcdctl(url, &["del", "--prefix", "/registry/events/"]);
    client.put(b"compact_rev_key", b"1").await.unwrap();
    client.put(key.as_bytes(), b"1").await.unwrap();
}

fn number(value: &Value, field: &str) -> u64 {
    value[field].as_u64().unwrap()
}

/// Takes a backup, and returns its usage once that agrees with etcd's status.
async fn agreed(archive: &Archive, cluster: &Cluster) -> Value {
    let client = cluster.client(0).await;
    let usage = eventually("the sizes are those in etcd's status", async || {
        // Only a further transaction makes etcd count freed pages as free.
        client.put(b"compact_rev_key", b"1").await.unwrap();
        archive.take(cluster, &[]).await;
        let status = client.status().await.unwrap();
        let usage = archive.json(&["usage"]).await;
        let (size, in_use) = (number(&usage, "size"), number(&usage, "sizeInUse"));
        println!("{in_use} of {size}; etcd: {} of {}", status.db_size_in_use, status.db_size);
        let is_near = (in_use..in_use + JUST_FREED).contains(&status.db_size_in_use);
        (size == status.db_size && is_near).then_some(usage)
    })
    .await;
    let keys = client.get_prefix(b"").await.unwrap();
    assert_eq!(usage["keys"], keys.len());
    let parts = ["liveBytes", "oldBytes", "overheadBytes", "freeBytes"];
    assert_eq!(usage["size"], parts.iter().map(|part| number(&usage, part)).sum::<u64>());
    let data: usize = keys.iter().map(|it| it.key.len() + it.value.len()).sum();
    let live = usize::try_from(number(&usage, "liveBytes")).unwrap();
    assert!((data + 33 * keys.len()..data + 50 * keys.len()).contains(&live), "{live} {data}");
    assert_eq!(usage["warnings"], json!([]));
    usage
}

fn helping(usage: &Value) -> Vec<&str> {
    let helps = usage["advice"].as_array().unwrap().iter().filter(|it| it["helps"] == true);
    helps.map(|it| it["action"].as_str().unwrap()).collect()
}

/// The size that the first `actions` are said to leave.
fn promised(usage: &Value, actions: usize) -> u64 {
    let advice = usage["advice"].as_array().unwrap().iter().take(actions);
    number(usage, "size") - advice.map(|it| number(it, "bytes")).sum::<u64>()
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_totals_are_etcds_own_before_and_after_a_compaction_and_a_defragmentation() {
    let (cluster, archive) = (Cluster::start(Version::V3_6, 1).await, Archive::in_a_folder());
    let client = cluster.client(0).await;
    fill_like_kubernetes(&cluster, "/fig").await;
    let full = agreed(&archive, &cluster).await;
    assert_eq!(helping(&full), ["compact", "delete"], "{full}");

    client.compact(client.status().await.unwrap().revision, TIMEOUT).await.unwrap();
    let compacted = agreed(&archive, &cluster).await;
    assert_eq!(helping(&compacted), ["defragment", "delete"], "{compacted}");
    assert!(number(&compacted, "oldBytes") < 10_000, "{compacted}");

    client.defragment(TIMEOUT).await.unwrap();
    let defragmented = agreed(&archive, &cluster).await;
    assert_eq!(helping(&defragmented), ["delete"], "{defragmented}");
    let size = number(&defragmented, "size");
    for promised in [promised(&full, 2), promised(&compacted, 1)] {
        assert!(promised.abs_diff(size) < size / 10, "{promised} were promised, {size} are left");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn keys_are_grouped_by_resource_namespace_and_prefix() {
    let (cluster, archive) = (Cluster::start(Version::V3_6, 1).await, Archive::in_a_folder());
    fill_like_kubernetes(&cluster, "/fig\n").await;
    archive.take(&cluster, &[]).await;
    let groups = async |words: &[&str]| {
        let usage = archive.json(&[&["usage"], words].concat()).await;
        let row = |it: &Value| json!([it["name"], it["keys"], it["oldRevisions"]]);
        usage["groups"].as_array().unwrap().iter().map(row).collect::<Value>()
    };
    let (widgets, events) = (json!(["widgets.example.com", 100, 0]), json!(["events", 0, 200]));
    assert_eq!(
        groups(&[]).await,
        json!([["pods", 200, 900], widgets, events, ["nodes", 100, 0], [null, 2, 0]])
    );
    assert_eq!(
        groups(&["--by", "namespace"]).await,
        json!([["shop", 200, 1100], ["blog", 100, 0], [null, 102, 0]])
    );
    assert_eq!(groups(&["-n", "shop"]).await, json!([["pods", 100, 900], widgets, events]));
    assert_eq!(
        groups(&["--resource", "pods"]).await,
        json!([["shop", 100, 900], ["blog", 100, 0]])
    );
    assert_eq!(
        groups(&["--prefix", "/"]).await,
        json!([["/registry/", 400, 1100], [r"/fig\n", 1, 0]])
    );
    assert_eq!(groups(&["--etcd-prefix", "/other", "--top", "1"]).await, json!([["/", 401, 1100]]));

    let printed = archive.run(&["usage", "--top", "2"]).await.stdout;
    for expected in ["402 live keys", "  pods\n", "(3 more)", "Compacting would help"] {
        assert!(printed.contains(expected), "{printed}");
    }
    let mistyped = archive.run(&["usage", "--resource", "pod"]).await;
    assert!(mistyped.stderr.contains("warning: no key matches"), "{mistyped:?}");
}

#[tokio::test]
async fn later_changes_and_a_rebuilt_database_are_named() {
    let archive = Archive::golden();
    let usage = archive.json(&["usage"]).await;
    assert_eq!((&usage["revision"], &usage["backup"]), (&json!(7), &json!(archive.ids().await[0])));
    let warning = usage["warnings"][0].as_str().unwrap();
    assert!(warning.contains("up to revision 10, are not counted"), "{warning}");

    for (revision, is_rebuilt) in [("7", false), ("9", true)] {
        let file = archive.scratch(revision);
        let file = file.to_str().unwrap();
        archive.json(&["fetch", "--at", revision, "--keep-revisions", "-o", file]).await;
        let run = archive.run(&["usage", "--file", file]).await;
        assert_eq!(run.code, Some(0), "{run:?}");
        assert_eq!(run.stderr.contains("this database was rebuilt"), is_rebuilt, "{run:?}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn leaked_leases_are_counted() {
    let (cluster, archive) = (Cluster::start(Version::V3_6, 1).await, Archive::in_a_folder());
    let url = &cluster.members[0].place.client_url;
    let mut client = etcd_client::Client::connect([url], None).await.unwrap();
    for _ in 0..500 {
        client.lease_grant(3600, None).await.unwrap();
    }
    // The number of free pages would depend on how often etcd has committed.
    cluster.client(0).await.defragment(TIMEOUT).await.unwrap();
    archive.take(&cluster, &[]).await;

    let usage = archive.json(&["usage"]).await;
    assert_eq!(usage["leases"], 500);
    assert!(helping(&usage).contains(&"revoke"), "{usage}");
    let text = archive.run(&["usage"]).await.stdout;
    for words in ["\n500 leases ", "Compacting would not help: it frees nothing."] {
        assert!(text.contains(words), "{text}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_latest_backup_is_measured_although_another_uid_has_its_id() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = eventually("two backups begin in the same second", async || {
        let archive = Archive::in_a_folder();
        tokio::join!(
            archive.take(&cluster, &["--uid", "a"]),
            archive.take(&cluster, &["--uid", "b"])
        );
        let ids = archive.ids().await;
        (ids[0] == ids[1]).then_some(archive)
    })
    .await;
    assert!(number(&archive.json(&["usage"]).await, "size") > 0);
}
