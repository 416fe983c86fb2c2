//! `put-back` does only what the user saw, and works within etcd's limits.

use etcd::MemberClient;
use testbed::{cluster::Cluster, member::Place, programs::Version};

use crate::harness::{Archive, Run};

const V: Version = Version::V3_6;

struct Shop {
    cluster: Cluster,
    client: MemberClient,
    archive: Archive,
}

impl Shop {
    async fn new(flags: &[&str], keys: &[&str]) -> Self {
        let cluster = Cluster::start_with(V, 1, flags).await;
        let client = cluster.client(0).await;
        for key in keys {
            client.put(key.as_bytes(), b"then").await.unwrap();
        }
        Self { cluster, client, archive: Archive::in_a_folder() }
    }

    fn url(&self) -> &str {
        &self.cluster.members[0].place.client_url
    }

    async fn back_up(&self) {
        self.archive.take(&self.cluster, &[]).await;
    }

    async fn put_back(&self, line: &str) -> Run {
        let at = if line.contains("--at") { "" } else { " --at=latest" };
        let line = format!("put-back --endpoints {} {line}{at}", self.url());
        self.archive.run(&line.split(' ').collect::<Vec<_>>()).await
    }

    /// Every key with its value.
    fn all(&self) -> String {
        self.cluster.etcdctl("get --prefix /").split_whitespace().collect::<Vec<_>>().join(" ")
    }

    fn grant(&self) -> String {
        format!("{:016x}", self.cluster.grant_lease(900))
    }

    async fn lease(&self, key: &str) -> String {
        format!("{:016x}", self.client.get(key.as_bytes()).await.unwrap().unwrap().lease)
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn yes_does_what_the_preview_showed_and_nothing_else() {
    let shop = Shop::new(&[], &["/p/a", "/p/b", "/p/c"]).await;
    shop.back_up().await;
    for with_token in [false, true] {
        shop.cluster.etcdctl("del /p/a");
        let preview = shop.put_back("--prefix /p/").await;
        let token = preview.stdout.trim_end().rsplit(' ').next().unwrap();
        let mut tied = "--prefix /p/ --yes".to_owned();
        shop.cluster.etcdctl("put /p/order 42");
        shop.cluster.etcdctl("del /p/b");
        if with_token {
            // The token wins over a later preview.
            shop.put_back("--prefix /p/").await;
            let other = shop.put_back(&format!("--prefix /p/b --yes --preview {token}")).await;
            assert!(
                other.fails(1).starts_with("the changes are no longer those of the preview"),
                "{other:?}"
            );
            tied = format!("{tied} --preview {token}");
        }
        assert_eq!(shop.put_back(&tied).await.code, Some(0));
        assert_eq!(shop.all(), "/p/a then /p/c then /p/order 42");
        assert_eq!(
            shop.put_back("--prefix /p/ --yes").await.code,
            Some(0),
            "the preview is used up"
        );
        assert_eq!(shop.all(), "/p/a then /p/b then /p/c then");
    }
    shop.cluster.etcdctl("del /p/a");
    shop.put_back("--prefix /p/").await;
    shop.back_up().await;
    let moved = shop.put_back("--prefix /p/ --yes").await;
    assert!(moved.fails(1).starts_with("the preview was for revision 4,"), "{moved:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_command_that_failed_stays_tied_to_its_preview() {
    let shop = Shop::new(&[], &["/p/a"]).await;
    shop.back_up().await;
    shop.cluster.etcdctl("put /p/a wrong");
    shop.put_back("--prefix /p/").await;
    shop.cluster.etcdctl("put /p/a mended");
    shop.cluster.etcdctl("put /p/order 42");
    for _ in 0..2 {
        shop.put_back("--prefix /p/ --yes").await.fails(1);
        assert_eq!(shop.all(), "/p/a mended /p/order 42");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_terminal_gets_a_prompt() {
    let shop = Shop::new(&[], &["/p/a"]).await;
    shop.back_up().await;
    shop.cluster.etcdctl("del /p/a");
    let line = format!("put-back --endpoints {} --at latest /p/a", shop.url());
    for (answer, keys) in [("\n", ""), ("y\n", "/p/a then")] {
        let shown = shop.archive.on_a_terminal(&line, answer).await;
        assert!(shown.contains("write   /p/a") && shown.contains("[y/N]"), "{shown}");
        assert_eq!(shop.all(), keys);
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn single_keys_several_prefixes_and_only_what_is_missing() {
    let shop = Shop::new(&[], &["/a/1", "/b/1", "/c/1", "/db", "/db-replica"]).await;
    shop.back_up().await;
    for change in ["del --prefix /", "put /a/1 now", "put /a/2 now", "put /db-new now"] {
        shop.cluster.etcdctl(change);
    }
    assert!(shop.put_back("/db /dc --yes").await.fails(1).starts_with("there is no key \"/dc\""));
    assert!(shop.put_back("--prefix /*/1").await.stderr.contains("no key begins with \"/*/1\""));
    shop.put_back("/db --yes").await;
    assert_eq!(shop.all(), "/a/1 now /a/2 now /db then /db-new now");
    shop.put_back("--prefix /a/ --prefix /b/ --no-delete --yes").await;
    assert_eq!(shop.all(), "/a/1 now /a/2 now /b/1 then /db then /db-new now");
    assert_eq!(shop.put_back("--yes").await.code, Some(2));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_time_that_no_log_covers_is_not_written_without_the_flag() {
    let shop = Shop::new(&[], &["/app/a"]).await;
    let start = shop.archive.take(&shop.cluster, &[]).await.id.start();
    shop.cluster.etcdctl("put /app/b now");
    let line = format!("--prefix /app/ --at {}", start + jiff::SignedDuration::from_millis(1));
    for more in ["", " --yes", " --yes --strict=false"] {
        let refused = shop.put_back(&format!("{line}{more}")).await;
        assert!(refused.fails(1).contains(&format!("revision 2 as of {start}")), "{refused:?}");
        assert!(refused.fails(1).ends_with("pass --allow-inexact"), "{refused:?}");
        assert_eq!(refused.stdout, "", "no command is offered");
    }
    assert_eq!(shop.all(), "/app/a then /app/b now");
    assert_eq!(shop.put_back(&format!("{line} --yes --allow-inexact")).await.code, Some(0));
    assert_eq!(shop.all(), "/app/a then");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_unrelated_etcd_is_refused_even_with_the_same_cluster_id() {
    let mut shop = Shop::new(&[], &["/a"]).await;
    shop.back_up().await;
    let same = shop.cluster.members[0].place.clone();
    shop.cluster.members[0].kill();
    std::fs::remove_dir_all(shop.cluster.members[0].data_dir()).unwrap();
    shop.cluster.members[0].restart();
    shop.cluster.leader().await;
    assert_eq!(shop.url(), same.client_url);
    for is_same_id in [true, false] {
        if !is_same_id {
            shop.cluster = Cluster::start_at(V, &[Place::new("other")], &[]).await;
        }
        shop.cluster.etcdctl("put /precious 1");
        let refused = shop.put_back("--prefix / --yes").await;
        assert!(refused.fails(1).ends_with("pass --allow-other-cluster"), "{refused:?}");
        assert_eq!(refused.stderr.contains("has the backup's cluster ID"), is_same_id);
        assert_eq!(shop.all(), "/precious 1");
    }
    shop.put_back("--prefix / --yes --allow-other-cluster").await;
    assert_eq!(shop.all(), "/a then");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn leases_are_compared_and_come_back_if_they_are_alive() {
    let shop = Shop::new(&[], &["/m/plain"]).await;
    let [alive, expired, new] = [(); 3].map(|()| shop.grant());
    for (key, lease) in [("lock", &alive), ("gone", &expired), ("renewed", &expired)] {
        shop.cluster.etcdctl(&format!("put /m/{key} then --lease {lease}"));
    }
    shop.back_up().await;
    shop.cluster.etcdctl(&format!("lease revoke {expired}"));
    shop.cluster.etcdctl("del /m/lock");
    for key in ["plain", "renewed"] {
        shop.cluster.etcdctl(&format!("put /m/{key} then --lease {new}"));
    }

    let done = shop.put_back("--prefix /m/ --skip-leased=false --yes").await.stdout;

    assert!(
        done.contains("/m/gone  (without its lease") && done.contains("/m/lock  (with its lease"),
        "{done}"
    );
    let none = "0".repeat(16);
    for (key, lease) in [("plain", &none), ("lock", &alive), ("gone", &none), ("renewed", &new)] {
        assert_eq!(&shop.lease(&format!("/m/{key}")).await, lease, "{key}");
    }
    assert!(shop.put_back("--prefix /m/").await.stdout.starts_with("all keys are as they were"));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn it_works_within_the_limits_of_the_server_and_names_what_never_fits() {
    let names: Vec<_> = (0..40).map(|number| format!("/b/{number:02}")).collect();
    let names: Vec<_> = names.iter().map(String::as_str).collect();
    let limits = ["--max-txn-ops=7", "--max-request-bytes=100000"];
    let shop = Shop::new(&limits, &names).await;
    // The largest value that a put accepts fits into no transaction.
    let mut value = vec![7; 100_000];
    while shop.client.put(b"/b/07-big", &value).await.is_err() {
        value.pop();
    }
    // etcd counts a request's ID, whose length may differ.
    value.truncate(value.len() - 4);
    shop.client.put(b"/b/07-big", &value).await.unwrap();
    shop.client.put(b"/b/z", b"then").await.unwrap();
    shop.back_up().await;
    let then = shop.all();
    shop.cluster.etcdctl("del --prefix /b/");
    let done = shop.put_back("--prefix /b/ --yes").await;
    assert!(done.code == Some(0) && shop.all() == then, "{done:?}");

    let smaller =
        Shop { archive: shop.archive, ..Shop::new(&["--max-request-bytes=50000"], &[]).await };
    let partly = smaller.put_back("--prefix /b/ --yes --allow-other-cluster").await;
    assert!(partly.fails(1).starts_with("1 key could not be put back"), "{partly:?}");
    assert!(partly.stdout.contains("not put back: /b/07-big: "), "{}", partly.stdout);
    assert_eq!(smaller.client.get_prefix(b"/b/").await.unwrap().len(), 41);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_lock_is_moved_only_on_request_and_with_a_warning() {
    let shop = Shop::new(&[], &["/app/setting"]).await;
    let [dead, living] = [(); 2].map(|()| shop.grant());
    let event = r#"{"apiVersion":"v1","kind":"Event","metadata":{}}"#;
    shop.cluster.etcdctl(&format!("put /app/leader/{dead} first --lease {dead}"));
    shop.cluster.etcdctl(&format!("put /registry/events/shop/old {event} --lease {dead}"));
    shop.back_up().await;
    shop.cluster.etcdctl(&format!("lease revoke {dead}"));
    shop.cluster.etcdctl(&format!("put /app/leader/{living} second --lease {living}"));
    shop.cluster.etcdctl(&format!("put /registry/events/shop/new {event} --lease {living}"));
    shop.cluster.etcdctl("del /app/setting");

    let events = shop.put_back("--prefix /registry/ --skip-leased=false --json").await;
    assert!(events.code == Some(0) && !events.stdout.contains("LeasedKeys"), "{events:?}");
    let run = shop.put_back("--prefix /app/ --skip-leased=false --json").await;
    assert!(run.code == Some(0) && run.stdout.contains("LeasedKeys"), "{run:?}");
    for lease in [&dead, &living] {
        assert!(run.stderr.contains(&format!("/app/leader/{lease}")), "{run:?}");
    }

    let run = shop.put_back("--prefix /app/").await;
    assert!(
        run.stdout.contains("skipped: 2 keys with a lease") && !run.stderr.contains("warning"),
        "{run:?}"
    );
    assert_eq!(shop.put_back("--prefix /app/ --skip-leased --yes").await.code, Some(0));
    assert!(shop.all().starts_with(&format!("/app/leader/{living} second /app/setting then")));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_living_leader_stays_and_a_named_key_is_not_skipped_in_silence() {
    let shop = Shop::new(&[], &["/app/a", "/app/b"]).await;
    let [dead, living] = [(); 2].map(|()| shop.grant());
    for key in ["/app/leader", "secret"] {
        shop.cluster.etcdctl(&format!("put {key} dead --lease {dead}"));
    }
    shop.back_up().await;
    shop.cluster.etcdctl(&format!("lease revoke {dead}"));
    shop.cluster.etcdctl(&format!("put /app/leader living --lease {living}"));
    shop.cluster.etcdctl("del /app/a");

    let run = shop.put_back("--prefix /app/ --yes --json").await;
    assert!(run.code == Some(0) && run.stdout.contains(r#""skippedLeased": 1"#), "{run:?}");
    shop.cluster.etcdctl("del /app/b");
    // The key `secret` can also be read as a Kubernetes type.
    for line in ["/app/leader", "secret --yes --json", "/app/b /app/leader --yes"] {
        let run = shop.put_back(line).await;
        assert!(run.fails(1).ends_with("pass --skip-leased=false"), "{line}: {run:?}");
    }
    assert_eq!(shop.all(), "/app/a then /app/b then /app/leader living");
    assert_eq!(shop.lease("/app/leader").await, living);

    assert_eq!(shop.put_back("/app/leader secret --skip-leased=false --yes").await.code, Some(0));
    assert!(shop.all().ends_with("/app/leader dead"));
}
