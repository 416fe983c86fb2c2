//! The program resets the keys of a running etcd to an earlier state.

use testbed::{cluster::Cluster, programs::Version};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};

use crate::harness::{Archive, Run, noise};

testbed::on_default_version!(keys_become_what_they_were_and_others_are_left_alone);

const V: Version = Version::V3_6;

fn words<'a>(cluster: &'a Cluster, at: &'a str, more: &[&'a str]) -> Vec<&'a str> {
    let url = cluster.members[0].place.client_url.as_str();
    [&["put-back", "--endpoints", url, "--at", at, "--prefix", "/fig"], more].concat()
}

async fn keys_become_what_they_were_and_others_are_left_alone(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let (archive, client) = (Archive::in_a_folder(), cluster.client(0).await);
    // The keys exceed the limits of one transaction, both in number and in size.
    for number in 0..250 {
        client.put(format!("/fig/{number:03}").as_bytes(), b"sweet").await.unwrap();
    }
    for name in [b"/fig/large/a", b"/fig/large/b", b"/fig/large/c"] {
        client.put(name, &noise(900_000)).await.unwrap();
    }
    let lease = cluster.grant_lease(900);
    cluster.etcdctl(&format!("put /fig/leased x --lease {lease:x}"));
    client.put(b"/plum", b"ripe").await.unwrap();
    let good = client.put(b"/fig/again", b"same").await.unwrap().to_string();
    let then = client.get_prefix(b"/fig").await.unwrap();
    archive.take(&cluster, &[]).await;

    let kept = client.put(b"/fig/again", b"same").await.unwrap();
    client.put(b"/fig/000", b"rotten").await.unwrap();
    cluster.etcdctl("del --prefix /fig/1");
    cluster.etcdctl("del --prefix /fig/l");
    cluster.etcdctl(&format!("lease revoke {lease:x}"));
    client.put(b"/fig/new", b"x").await.unwrap();
    let last = client.put(b"/plum", b"eaten").await.unwrap();

    let preview = archive.run(&words(&cluster, &good, &["--skip-leased=false"])).await;
    assert_eq!(preview.code, Some(0), "{preview:?}");
    let rows = |word: &str| preview.stdout.lines().filter(|row| row.starts_with(word)).count();
    assert_eq!((rows("write "), rows("delete ")), (105, 1), "{}", preview.stdout);
    assert!(preview.stdout.contains("\n1 of these keys had a lease"), "{}", preview.stdout);
    assert!(!preview.stdout.contains("/plum") && !preview.stdout.contains("/fig/again"));
    assert_eq!(client.put(b"/peas", b"x").await.unwrap(), last + 1, "a preview writes nothing");

    let done = archive.json(&words(&cluster, &good, &["--skip-leased=false", "--yes"])).await;
    assert_eq!((&done["written"], &done["deleted"]), (&105.into(), &1.into()));
    let now = client.get_prefix(b"/fig").await.unwrap();
    let pairs = |keys: &[etcd::KeyValue]| -> Vec<_> {
        keys.iter().map(|key| (key.key.clone(), key.value.clone())).collect()
    };
    assert!(pairs(&now) == pairs(&then), "{} keys instead of {}", now.len(), then.len());
    let find = |name: &[u8]| now.iter().find(|key| key.key == name).unwrap();
    assert_eq!((find(b"/fig/again").mod_revision, find(b"/fig/leased").lease), (kept, 0));
    assert_eq!(client.get(b"/plum").await.unwrap().unwrap().value, b"eaten");
    let again = archive.run(&words(&cluster, &good, &["--yes"])).await;
    assert_eq!(again.stdout, format!("all keys are as they were at revision {good}\n"));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn what_is_changed_after_the_preview_is_left_alone_and_named() {
    let cluster = Cluster::start(V, 1).await;
    let (archive, client) = (Archive::in_a_folder(), cluster.client(0).await);
    // The preview must be larger than the buffer of a pipe, so that the program waits until the test reads the preview.
    let name = |number: u32| format!("/fig/{number:0200}").into_bytes();
    for number in 0..600 {
        client.put(&name(number), b"sweet").await.unwrap();
    }
    let good = archive.take(&cluster, &[]).await.revision.to_string();
    for number in 0..600 {
        client.put(&name(number), b"rotten").await.unwrap();
    }
    let mut child = archive.command(&words(&cluster, &good, &["--yes"])).spawn().unwrap();
    let mut stdout = BufReader::new(child.stdout.take().unwrap());
    let mut said = String::new();
    stdout.read_line(&mut said).await.unwrap();
    client.put(&name(7), b"mended").await.unwrap();
    client.delete(&name(307)).await.unwrap();
    stdout.read_to_string(&mut said).await.unwrap();

    let run = Run::of(child).await;
    assert!(run.fails(1).starts_with("2 keys were changed since the comparison"), "{run:?}");
    for number in [7, 307] {
        let name = String::from_utf8(name(number)).unwrap();
        assert!(said.contains(&format!("changed in the meantime: {name}\n")), "{name}");
    }
    assert!(said.ends_with("598 keys were written and 0 deleted\n"));
    assert_eq!(client.get(&name(7)).await.unwrap().unwrap().value, b"mended");
    assert_eq!(client.get(&name(307)).await.unwrap(), None);
    let sweet = client.get_prefix(b"/fig").await.unwrap();
    assert_eq!(sweet.iter().filter(|key| key.value == b"sweet").count(), 598);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn another_etcd_is_distinguished() {
    let cluster = Cluster::start(V, 1).await;
    let archive = Archive::in_a_folder();
    cluster.client(0).await.put(b"/fig", b"sweet").await.unwrap();
    archive.take(&cluster, &[]).await;
    let other = Cluster::start(V, 1).await;
    let run = archive.run(&words(&other, "latest", &[])).await;
    assert!(run.stderr.contains("is a different cluster"), "{run:?}");
    assert!(run.stdout.contains("write   /fig\n"), "{run:?}");
    assert!(!run.stdout.contains("--allow-other-cluster"), "{run:?}");
    assert_eq!(other.client(0).await.get(b"/fig").await.unwrap(), None);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn whatever_etcd_accepts_comes_back() {
    let cluster = Cluster::start(V, 1).await;
    let (archive, client) = (Archive::in_a_folder(), cluster.client(0).await);
    // No request can hold two of the long keys.
    let long = (0..10).map(|last| [vec![b'k'; 1_100_000], vec![last]].concat());
    let odd: [&[u8]; 6] = [b"\0", b"--yes", br"\x41", b"A", b"nodes", b"\xff\xff"];
    let keys: Vec<_> = odd.map(<[u8]>::to_vec).into_iter().chain(long).collect();
    for key in &keys {
        client.put(key, b"").await.unwrap();
    }
    let node = br#"{"apiVersion":"v1","kind":"Node","metadata":{"name":"n1","uid":"1"}}"#;
    client.put(b"/registry/minions/n1", node).await.unwrap();
    archive.take(&cluster, &[]).await;
    let url = &cluster.members[0].place.client_url;
    let put_back = ["put-back", "--endpoints", url, "--at=latest", "--settle-seconds=0", "--yes"];
    let written = async |selection| {
        let done = archive.json(&[&put_back[..], &[selection]].concat()).await;
        (done["written"].as_u64().unwrap(), done["deleted"].as_u64().unwrap())
    };
    assert_eq!(written("--prefix=").await, (0, 0));

    for key in keys.iter().take(9).map(Vec::as_slice).chain([&b"/registry/minions/n1"[..]]) {
        client.delete(key).await.unwrap();
    }
    assert_eq!(written(r"\x6eodes").await, (1, 0), "the key, and not the Node");
    assert_eq!(written("--prefix=").await, (9, 0));
    let now = client.get_prefix(b"").await.unwrap();
    assert_eq!(now.iter().filter(|it| it.value.is_empty() && keys.contains(&it.key)).count(), 16);
}
