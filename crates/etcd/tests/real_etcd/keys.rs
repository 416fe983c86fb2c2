//! Reading and writing keys.

use testbed::{cluster::Cluster, programs::Version};

testbed::on_each_version!(
    a_key_lives_from_put_to_delete,
    a_prefix_is_read_whole_and_in_order,
    a_prefix_is_read_as_it_was_at_a_revision,
);

/// Keys in groups of very different sizes, so that ranges are narrowed and widened, and then values that make a page
/// too large.
#[tokio::test]
#[ignore = "needs etcd"]
async fn pages_have_every_key_once_whatever_the_keys_have_in_common() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let client = cluster.client(0).await;
    let groups: [(&[u8], u16); 6] = [
        (b"/", 3),
        (&[b'a'; 300], 700),
        (b"a\xff", 300),
        (b"b/", 9000),
        (b"b0", 1),
        (b"\xff\xff", 600),
    ];
    let numbered = |(start, count): (&'static [u8], u16)| {
        (0..count).map(move |it| [start, &it.to_be_bytes()].concat())
    };
    let mut expected: Vec<_> = groups.into_iter().flat_map(numbered).collect();
    for keys in expected.chunks(120) {
        let mut transaction = client.transaction();
        for key in keys {
            transaction.put(key, b"", 0);
        }
        transaction.commit().await.unwrap();
    }
    for key in numbered((b"b1", 20)) {
        client.put(&key, &vec![7; 1 << 20]).await.unwrap();
        expected.push(key);
    }
    expected.sort();
    let prefixes = [&b""[..], b"a", b"b", b"\xff"];
    for (prefix, ahead) in prefixes.into_iter().flat_map(|it| [(it, usize::MAX), (it, 700)]) {
        let (mut pages, mut keys) = (client.pages(prefix, 0), Vec::new());
        // The hints are right without a prefix, and mostly wrong with one.
        let hint = |read: usize| expected.get(read.saturating_add(ahead)).map(Vec::as_slice);
        while let Some(page) = pages.next_with_hint(hint(keys.len())).await.unwrap() {
            assert!(page.iter().map(|it| it.value.len()).sum::<usize>() <= 16 << 20);
            keys.extend(page.into_iter().map(|it| it.key));
        }
        assert!(
            keys.iter().eq(expected.iter().filter(|key| key.starts_with(prefix))),
            "{prefix:?}"
        );
    }
}

async fn a_key_lives_from_put_to_delete(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    assert_eq!(client.get(b"/plum").await.unwrap(), None);

    let revision = client.put(b"/plum", b"stone").await.unwrap();

    let read = client.get(b"/plum").await.unwrap().unwrap();
    assert_eq!((read.value.as_slice(), read.mod_revision), (&b"stone"[..], revision));
    assert!(client.delete(b"/plum").await.unwrap());
    assert!(!client.delete(b"/plum").await.unwrap());
    assert_eq!(client.get(b"/plum").await.unwrap(), None);
}

/// More keys than fit into one page, and a page with more bytes than gRPC accepts by default.
async fn a_prefix_is_read_whole_and_in_order(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    let large = vec![7; 1024 * 1024];
    let mut expected = Vec::new();
    for number in 0..130 {
        let key = format!("/pear/{number:03}").into_bytes();
        let value = if number < 6 { large.clone() } else { key.clone() };
        client.put(&key, &value).await.unwrap();
        expected.push((key, value));
    }
    client.put(b"/peas", b"other").await.unwrap();

    let pears = client.get_prefix(b"/pear").await.unwrap();
    let everything = client.get_prefix(b"").await.unwrap();

    let pairs: Vec<_> = pears.into_iter().map(|kv| (kv.key, kv.value)).collect();
    assert!(pairs == expected, "{} keys instead of {}", pairs.len(), expected.len());
    assert_eq!(everything.len(), 131);
}

async fn a_prefix_is_read_as_it_was_at_a_revision(version: Version) {
    let cluster = Cluster::start(version, 1).await;
    let client = cluster.client(0).await;
    client.put(b"/fig", b"green").await.unwrap();
    let then = client.put(b"/lime", b"sour").await.unwrap();
    client.put(b"/fig", b"blue").await.unwrap();
    client.delete(b"/lime").await.unwrap();
    client.put(b"/plum", b"later").await.unwrap();

    let read = client.get_prefix_at(b"", then).await.unwrap();

    let pairs: Vec<_> = read.iter().map(|kv| (kv.key.as_slice(), kv.value.as_slice())).collect();
    assert_eq!(pairs, [(&b"/fig"[..], &b"green"[..]), (b"/lime", b"sour")]);
    assert_eq!(read.iter().map(|kv| kv.version).collect::<Vec<_>>(), [1, 1]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn fingerprints_cover_all_keys_although_etcd_is_compacted_between_all_pages() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let client = cluster.client(0).await;
    let keys: Vec<_> = (0..100).map(|number| format!("/{number:03}").into_bytes()).collect();
    let mut revision = 0;
    for key in &keys {
        revision = client.put(key, b"old").await.unwrap();
    }
    let mut reading = Box::pin(async {
        let mut read: Vec<Vec<u8>> = Vec::new();
        loop {
            let from = read.last().map_or_default(|last| [&last[..], &[0]].concat());
            let page = client.fingerprints(&from, None, revision).await.unwrap();
            read.extend(page.keys.into_iter().map(|it| it.key));
            if !page.more {
                return read;
            }
        }
    });

    // Whenever the reader waits, it is held until another compaction has finished.
    let read = loop {
        tokio::select! {
            biased;
            read = &mut reading => break read,
            () = std::future::ready(()) => {}
        }
        let newest = client.put(&keys[0], b"new").await.unwrap();
        client.compact(newest, testbed::TIMEOUT).await.unwrap();
    };

    assert_eq!(read, keys);
}
