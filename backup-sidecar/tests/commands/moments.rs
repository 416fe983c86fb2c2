//! The database as it was at a revision or a time, from the backups.

use std::collections::BTreeMap;

use etcd::MemberClient;
use serde_json::Value;
use snapshot::Database;
use testbed::{cluster::Cluster, programs::Version};

use crate::harness::{Archive, output};

const V: Version = Version::V3_6;

testbed::on_default_version!(any_revision_since_the_first_backup_can_be_fetched);

/// Each key with its value, version and create revision.
pub type Keys = BTreeMap<Vec<u8>, (Vec<u8>, u64, u64)>;

pub fn keys(file: &std::path::Path) -> Keys {
    let bytes = std::fs::read(file).unwrap();
    let database = Database::open(&bytes, bytes.len().try_into().unwrap()).unwrap();
    let mut keys = Keys::new();
    let note = |key: snapshot::Record| {
        keys.insert(key.key, (key.value, key.version, key.create_revision));
    };
    database.live(note).unwrap();
    keys
}

/// The keys of a running etcd at this revision; `None` if etcd has compacted the revision.
pub async fn keys_at(client: &MemberClient, revision: i64) -> Option<Keys> {
    let keys = client.get_prefix_at(b"", revision).await.ok()?.into_iter();
    let number = |number: i64| u64::try_from(number).unwrap();
    let key = |key: etcd::KeyValue| {
        (key.key, (key.value, number(key.version), number(key.create_revision)))
    };
    Some(keys.map(key).collect())
}

async fn any_revision_since_the_first_backup_can_be_fetched(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let (archive, client) = (Archive::in_a_folder(), cluster.client(0).await);
    let mut last = 0;
    for round in 0..3 {
        for number in 0..20 {
            let key = format!("/fig/{}", number % 7);
            last =
                client.put(key.as_bytes(), format!("{round}.{number}").as_bytes()).await.unwrap();
            if number == 12 {
                client.delete(key.as_bytes()).await.unwrap();
            }
        }
        archive.take(&cluster, &[]).await;
        if round == 1 {
            client.compact(last - 5, testbed::TIMEOUT).await.unwrap();
        }
    }
    let file = archive.scratch("then.db");
    for revision in [2, 9, last / 2, last - 21, last - 3, last] {
        let words = ["fetch", "--at", &revision.to_string(), "--bump-revision=0", "--force", "-o"];
        let fetched = archive.json(&[&words[..], &[file.to_str().unwrap()]].concat()).await;
        assert_eq!(fetched["revision"], revision);
        let words = ["snapshot", "status", file.to_str().unwrap(), "-w", "json"];
        let status: Value =
            serde_json::from_slice(&output(version.program("etcdutl"), &words)).unwrap();
        assert_eq!(
            (&status["revision"], &status["hash"]),
            (&fetched["revision"], &fetched["hash"])
        );
        if let Some(then) = keys_at(&client, revision).await {
            assert_eq!(keys(&file), then);
        }
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn what_no_backup_has_is_refused_with_what_can_be_had() {
    let cluster = Cluster::start(V, 1).await;
    let (archive, client) = (Archive::in_a_folder(), cluster.client(0).await);
    for _ in 0..9 {
        client.put(b"/fig", b"leaf").await.unwrap();
    }
    client.compact(6, testbed::TIMEOUT).await.unwrap();
    let id = archive.take(&cluster, &[]).await.id.to_string();
    let file = archive.scratch("then.db");
    let refused = async |words: &[&str]| {
        let words = [&["fetch", "-o", file.to_str().unwrap()], words].concat();
        archive.run(&words).await.fails(1).to_owned()
    };
    for (words, advice) in [
        (&["--at", "5"][..], "revision 5 cannot be restored; the nearest is 6"),
        (&["--at", "11"], "revision 11 cannot be restored; the nearest is 10"),
        (&["--at", "11", &id], "revision 11 cannot be restored; the nearest is 10"),
        (&["--at", "2020-01-01T00:00:00Z"], "the first is from 20"),
    ] {
        let sentence = refused(words).await;
        assert!(sentence.contains(advice), "{words:?}: {sentence}");
    }
    assert!(!file.exists());
    let piped = archive.command(&["fetch", "latest", "-o", "-"]).output().await.unwrap();
    archive.json(&["fetch", "latest", "-o", archive.scratch("now.db").to_str().unwrap()]).await;
    assert_eq!(piped.stdout, std::fs::read(archive.scratch("now.db")).unwrap());
    let tomorrow = ["fetch", "--at", "2100-01-01T00:00:00Z", "-o", file.to_str().unwrap()];
    assert!(archive.run(&tomorrow).await.fails(1).contains("is in the future"));
    assert_eq!(archive.json(&[&tomorrow[..], &["--allow-inexact"]].concat()).await["id"], *id);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_mistake_is_found_and_the_value_before_it_is_printed() {
    let cluster = Cluster::start(V, 1).await;
    let (archive, client) = (Archive::in_a_folder(), cluster.client(0).await);
    for key in ["/fig/a", "/fig/b", "/fig/c", "/plum"] {
        client.put(key.as_bytes(), b"ripe\n\xff").await.unwrap();
    }
    let good = client.put(b"/fig/a", b"sweet").await.unwrap();
    client.put(b"/fig/a", b"rotten").await.unwrap();
    client.delete(b"/fig/b").await.unwrap();
    client.put(b"/fig/d", b"new").await.unwrap();
    client.put(b"/plum", b"new").await.unwrap();
    archive.take(&cluster, &[]).await;

    let diff = archive.run(&["diff", "--from", &good.to_string(), "--prefix", "/fig"]).await;
    let rows: Vec<Vec<_>> =
        diff.stdout.lines().map(|row| row.split_whitespace().collect()).collect();
    let number = |more: i64| (good + more).to_string();
    let [first, second, third] = [1, 2, 3].map(number);
    assert_eq!(
        rows[1..],
        [
            [first.as_str(), "changed", "/fig/a"],
            [second.as_str(), "deleted", "/fig/b"],
            [third.as_str(), "created", "/fig/d"],
        ]
    );
    let good = good.to_string();
    assert_eq!(archive.run(&["get", "/fig/a", "--at", &good]).await.stdout, "sweet");
    let value = archive.command(&["get", "/fig/b", "--at", &good]).output().await.unwrap();
    assert_eq!(value.stdout, b"ripe\n\xff");
    let keys = archive.run(&["keys", "--at", &good, "--prefix", "/fig"]).await;
    assert_eq!(keys.stdout, "/fig/a\n/fig/b\n/fig/c\n");
    let gone = archive.run(&["get", "/fig/b"]).await;
    assert!(gone.fails(1).starts_with("there was no key \"/fig/b\" at revision"), "{gone:?}");
}
