//! Databases that are rebuilt as they were at a revision, on real etcd.

use std::time::Duration;

use snapshot::{
    Database, Record,
    build::{Options, Rebuilt, no_log, rebuild},
};
use testbed::{on_each_version, programs::Version};

use crate::support::{Etcd, checked, contents, restored::Restored, writer::Random};

on_each_version! {
    any_revision_since_the_compaction_comes_back_as_it_was,
    a_key_whose_lease_has_ended_since_then_gets_one_that_ends,
}

const LIMIT: Duration = Duration::from_secs(30);

fn at(snapshot: &[u8], target: u64) -> (Vec<u8>, Rebuilt) {
    let file = tempfile::NamedTempFile::new().unwrap();
    let database = Database::open(snapshot, snapshot.len().try_into().unwrap()).unwrap();
    let options = Options::default();
    let rebuilt = rebuild(&database, no_log, target, options, file.reopen().unwrap()).unwrap();
    (std::fs::read(file.path()).unwrap(), rebuilt)
}

fn records(snapshot: &[u8], until: u64) -> Vec<Record> {
    let database = Database::open(snapshot, snapshot.len().try_into().unwrap()).unwrap();
    let mut records = Vec::new();
    database.records(|record| records.push(record)).unwrap();
    records.retain(|record| record.mod_revision <= until);
    records
}

/// Puts, transactions and deletions of ranges, at random.
async fn work(etcd: &Etcd, random: &mut Random, revisions: usize) {
    for _ in 0..revisions {
        let key = format!("key/{:03}", random.below(300));
        match random.below(40) {
            0 => {
                let change = |n| match random.below(3) {
                    0 => format!("del key/{n:03}"),
                    _ => format!("put key/{n:03} txn"),
                };
                etcd.txn(&(0..30).map(change).collect::<Vec<_>>());
            }
            1 => drop(etcd.cluster.etcdctl(&format!("del {} --prefix", &key[..6]))),
            2..8 => drop(etcd.client.delete(key.as_bytes()).await.unwrap()),
            size => {
                let value = vec![b'v'; random.below(size * size)];
                etcd.client.put(key.as_bytes(), &value).await.unwrap();
            }
        }
    }
}

async fn any_revision_since_the_compaction_comes_back_as_it_was(version: Version) {
    let (etcd, mut random) = (Etcd::start(version, 1).await, Random(7));
    work(&etcd, &mut random, 900).await;
    let compacted = contents(&etcd.snapshot()).unwrap().revision - 100;
    etcd.cluster.etcdctl(&format!("compact --physical {compacted}"));
    work(&etcd, &mut random, 900).await;
    let snapshot = etcd.snapshot();
    let last = contents(&snapshot).unwrap().revision;
    let span = usize::try_from(last - compacted).unwrap();
    for _ in 0..4 {
        let target = compacted + 1 + u64::try_from(random.below(span)).unwrap();
        let (file, rebuilt) = at(&snapshot, target);
        assert_eq!(rebuilt.checked.contents.revision, target);
        assert_eq!(records(&file, u64::MAX), records(&snapshot, target));
        let restored = Restored::start(version, &file, &[]).await;
        let revision = i64::try_from(target).unwrap();
        assert_eq!(
            restored.client.hash_of_keys(revision, LIMIT).await.unwrap(),
            etcd.client.hash_of_keys(revision, LIMIT).await.unwrap()
        );
        assert_eq!(
            restored.client.get_prefix(b"").await.unwrap(),
            etcd.client.get_prefix_at(b"", revision).await.unwrap()
        );
        is_as_good_as_any(restored).await;
    }
}

/// Checks that the restored etcd handles puts, deletions, compactions, a defragmentation and a restart.
async fn is_as_good_as_any(mut restored: Restored) {
    let keys = restored.client.get_prefix(b"").await.unwrap();
    let mut last = 0;
    for (number, key) in keys.iter().enumerate() {
        if number % 3 > 0 {
            restored.client.delete(&key.key).await.unwrap();
        } else {
            last = restored.client.put(&key.key, &[b'w'; 900]).await.unwrap();
        }
        if number % 50 == 49 {
            restored.client.compact(last, LIMIT).await.unwrap();
        }
    }
    restored.client.defragment(LIMIT).await.unwrap();
    restored.restart().await;
    let left = restored.client.get_prefix(b"").await.unwrap();
    assert_eq!(left.len(), keys.len().div_ceil(3));
    assert!(!restored.log().contains("panic"));
}

async fn a_key_whose_lease_has_ended_since_then_gets_one_that_ends(version: Version) {
    let etcd = Etcd::start(version, 1).await;
    let [lost, kept] = [(); 2].map(|()| format!("{:x}", etcd.cluster.grant_lease(600)));
    for (key, lease) in [("lost", &lost), ("moved", &lost), ("kept", &kept)] {
        etcd.cluster.etcdctl(&format!("put {key} leaf --lease {lease}"));
    }
    etcd.cluster.etcdctl("put moved leaf");
    let target = contents(&etcd.snapshot()).unwrap().revision;
    etcd.cluster.etcdctl(&format!("lease revoke {lost}"));

    let (file, rebuilt) = at(&etcd.snapshot(), target);

    assert_eq!(rebuilt.unknown_leases, 1);
    let restored = Restored::start(version, &file, &[]).await;
    let ask = |lease: &str| {
        version.etcdctl(&restored.place.client_url, &["lease", "timetolive", lease, "--keys"])
    };
    assert!(ask(&lost).contains("granted with TTL(3600s)") && ask(&lost).contains("[lost]"));
    assert!(ask(&kept).contains("granted with TTL(600s)") && ask(&kept).contains("[kept]"));
    assert!(!restored.log().contains("failed to attach a lease"));
    assert!(checked(&file, 4096).is_ok());
}
