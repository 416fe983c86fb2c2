//! `history --summary` finds a mistake among good writes, and `put-back --revert` undoes it and nothing else.

use std::collections::BTreeMap;
use std::fs;

use serde_json::{Value, json};
use testbed::programs::Version;

use crate::followed::Followed;
use crate::harness::{Archive, Run};
use crate::restored::Restored;

impl Followed {
    pub async fn pairs(&self) -> BTreeMap<String, String> {
        let text = |bytes| String::from_utf8(bytes).unwrap();
        let all = self.client.get_prefix(b"/").await.unwrap();
        all.into_iter().map(|it| (text(it.key), text(it.value))).collect()
    }

    /// Writes without waiting for the log.
    pub async fn write(&self, key: &str, value: &str) -> i64 {
        self.client.put(key.as_bytes(), value.as_bytes()).await.unwrap()
    }

    /// Returns the revision.
    pub async fn delete(&self, prefix: &str) -> i64 {
        self.cluster.etcdctl(&format!("del --prefix {prefix}"));
        self.client.status().await.unwrap().revision
    }

    async fn revert(&self, line: &str) -> Run {
        let url = &self.cluster.members[0].place.client_url;
        let line = format!("put-back --endpoints {url} --revert {line}");
        self.archive.run(&line.split(' ').collect::<Vec<_>>()).await
    }
}

/// The lines of the output, without their padding.
fn lines(run: &Run) -> Vec<String> {
    run.stdout.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_mass_deletion_is_one_line_and_its_revert_keeps_the_later_keys() {
    let log = Followed::in_a_folder().await;
    for number in 0..300 {
        log.write(&format!("/apisix/routes/{number}"), &format!("route {number}")).await;
    }
    let _follow = log.begin().await;
    for number in 0..50 {
        log.write(&format!("/apisix/nodes/{}", number % 5), "up").await;
    }
    let mut expected = log.pairs().await;
    let mistake = log.delete("/apisix/routes/").await;
    for number in 0..91 {
        log.write(&format!("/apisix/nodes/{number}"), "new").await;
    }
    log.put("/apisix/routes/new", "good").await;
    expected.extend(log.pairs().await);

    let summary = log.archive.run(&["history", "--summary", "--from", "1h ago"]).await;
    let is_mistake = |line: &String| {
        line.starts_with(&format!("{mistake} 20"))
            && line.ends_with("Z 300 deleted /apisix/routes/")
    };
    assert!(lines(&summary).iter().any(is_mistake) && lines(&summary).len() < 10, "{summary:?}");
    let mut found = log.archive.json(&["history", "--summary", "--only-deletions"]).await;
    assert!(found[0]["time"].take().is_string());
    let line = json!({
        "firstRevision": mistake, "lastRevision": mistake, "time": null, "created": 0, "changed": 0, "deleted": 300,
        "prefix": "/apisix/routes/", "isKey": false,
    });
    assert_eq!(found, json!([line]));
    let each = log.archive.json(&["history", "--only-deletions"]).await;
    assert_eq!(each.as_array().unwrap().len(), 300);

    let preview = log.revert(&mistake.to_string()).await;
    assert_eq!(lines(&preview)[..2], ["CHANGES PREFIX", "300 to create /apisix/routes/"]);
    assert_eq!(log.pairs().await.len(), expected.len() - 300, "a preview writes nothing");
    let token = preview.stdout.split_whitespace().last().unwrap();
    let done = log.revert(&format!("{mistake} --yes --preview {token}")).await;
    assert!(done.stdout.ends_with("300 keys were written and 0 deleted\n"), "{done:?}");
    assert_eq!((done.code, log.pairs().await), (Some(0), expected));

    let again = log.revert(&format!("{mistake} --yes")).await;
    assert!(again.code == Some(0) && again.stdout.contains("nothing else to revert"), "{again:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn keys_that_were_written_since_or_have_a_lease_are_named_and_left_alone() {
    let log = Followed::in_a_folder().await;
    let _follow = log.begin().await;
    for name in ["back", "changed", "gone-again", "overwritten", "recreated"] {
        log.write(&format!("/a/{name}"), "good").await;
    }
    let lease = log.cluster.grant_lease(900);
    log.cluster.etcdctl(&format!("put /a/lock mine --lease {lease:x}"));
    let first = log.delete("/a/").await;
    log.write("/a/changed", "bad").await;
    log.write("/a/overwritten", "bad").await;
    let last = log.write("/a/new", "bad").await;
    for name in ["gone-again", "overwritten", "recreated"] {
        log.write(&format!("/a/{name}"), "later").await;
    }
    log.delete("/a/gone-again").await;
    log.put("/fig", "later").await;

    let run = log.revert(&format!("{first}-{last} --yes")).await;
    assert!(
        run.code == Some(1)
            && run.stderr.contains("skipped 3 keys that a client has written since"),
        "{run:?}"
    );
    let skipped: Vec<_> = lines(&run).into_iter().filter(|it| it.starts_with("skip /")).collect();
    let expected = [
        "skip /a/lock: it has or had a lease",
        "skip /a/gone-again: a client has written or deleted it since",
        "skip /a/overwritten: a client has written or deleted it since",
        "skip /a/recreated: a client has written or deleted it since",
    ];
    assert_eq!(skipped, expected);
    let shown = async || {
        Vec::from_iter(log.pairs().await.iter().map(|(key, value)| format!("{key}={value}")))
    };
    let expected = [
        "/a/back=good",
        "/a/changed=good",
        "/a/overwritten=later",
        "/a/recreated=later",
        "/fig=later",
    ];
    assert_eq!(shown().await, expected);

    let run =
        log.revert(&format!("{first}-{last} --yes --overwrite --prefix /a/g /a/recreated")).await;
    assert!(
        run.code == Some(0) && run.stdout.ends_with("2 keys were written and 0 deleted\n"),
        "{run:?}"
    );
    assert_eq!(
        shown().await[2..5],
        ["/a/gone-again=good", "/a/overwritten=later", "/a/recreated=good"]
    );
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn with_only_deletions_each_key_gets_its_last_value_even_if_a_later_backup_has_compacted_it()
{
    let log = Followed::in_a_folder().await;
    log.write("/q/000", "first").await;
    log.write("/q/001", "first").await;
    let _follow = log.begin().await;
    let first = log.delete("/q/000").await;
    log.write("/q/new", "created").await;
    log.write("/q/001", "changed").await;
    let compacted = log.put("/fig", "good").await;
    log.cluster.etcdctl(&format!("compact --physical {compacted}"));
    log.archive.take(&log.cluster, &[]).await;
    let last = log.delete("/q/").await;
    log.put("/plum", "good").await;

    let run = log.revert(&format!("{first}-{last} --only-deletions --yes")).await;
    let expected = [
        ("/fig", "good"),
        ("/plum", "good"),
        ("/q/000", "first"),
        ("/q/001", "changed"),
        ("/q/new", "created"),
    ];
    let expected = BTreeMap::from(expected.map(|(key, value)| (key.to_owned(), value.to_owned())));
    assert_eq!((run.code, log.pairs().await), (Some(0), expected), "{run:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn revisions_that_are_not_stored_or_change_no_selected_key_are_refused() {
    let log = Followed::in_a_folder().await;
    let compacted = log.write("/fig", "bad").await;
    log.cluster.etcdctl(&format!("compact --physical {compacted}"));
    let last = log.write("/plum", "bad").await;
    log.archive.take(&log.cluster, &[]).await;
    let before = log.pairs().await;
    for (line, code, words) in [
        (format!("{compacted}"), 1, "were compacted"),
        (format!("{}", last + 1), 1, "try again in a few seconds"),
        (format!("{last} --prefix /fig"), 1, "did not change any of the selected keys"),
        (format!("{last} --only-deletions"), 1, "did not delete any of the selected keys"),
        (format!("{last} /plum /pulm"), 1, "there is no key \"/pulm\" among the changes of"),
        (format!("{last} --at 2"), 2, "cannot be used with"),
        ("yesterday".to_owned(), 2, "pass a revision such as 157"),
    ] {
        let run = log.revert(&format!("{line} --yes")).await;
        assert!(run.code == Some(code) && run.stderr.contains(words), "{line}: {run:?}");
    }
    assert_eq!(log.pairs().await, before);
    assert_eq!(log.revert(&format!("{last} --yes")).await.code, Some(0));
    assert!(!log.pairs().await.contains_key("/plum"), "a backup alone is enough");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_key_that_was_deleted_again_after_the_last_backup_stays_away() {
    let log = Followed::in_a_folder().await;
    log.write("/token", "old").await;
    let mistake = log.delete("/token").await;
    log.archive.take(&log.cluster, &[]).await;
    log.write("/token", "new").await;
    log.delete("/token").await;
    let run = log.revert(&format!("{mistake} --yes")).await;
    assert!(run.code == Some(1) && run.stderr.contains("skipped 1 key"), "{run:?}");

    let compacted = log.write("/fig", "later").await;
    log.cluster.etcdctl(&format!("compact --physical {compacted}"));
    for _ in 0..2 {
        let run = log.revert(&format!("{mistake} --yes")).await;
        assert!(
            run.code == Some(1) && run.stderr.contains("deleted again on purpose may return"),
            "{run:?}"
        );
        log.archive.take(&log.cluster, &[]).await;
    }
    assert!(!log.pairs().await.contains_key("/token"));
}

/// Makes the archive's newest backup say that its cluster was restored from this revision of the UID `old`.
fn descend(archive: &Archive, revision: i64) {
    let is_manifest = |file: &std::path::PathBuf| {
        let path = file.to_str().unwrap();
        path.contains("/new/") && path.contains("/manifest-")
    };
    let file = archive.files().into_iter().find(is_manifest).unwrap();
    let mut manifest: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    manifest["ancestry"] = json!({"ancestors": {"old": revision}});
    fs::write(file, manifest.to_string()).unwrap();
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn history_and_revert_follow_the_data_back_to_where_it_was_restored_from() {
    for name in ["kv", "clone"] {
        let mut log = Followed::in_a_folder().await;
        log.write("/a/1", "good").await;
        let mistake = log.delete("/a/").await;
        let restored = log.write("/fig", "restored").await;
        let declined = log.write("/fig", "declined").await;
        log.archive.take(&log.cluster, &["--uid=old"]).await;
        let file = log.archive.scratch("restored.db");
        log.archive
            .json(&["fetch", "--at", &restored.to_string(), "-o", file.to_str().unwrap()])
            .await;
        log.cluster.members[0].kill();
        let new = Restored::start(Version::V3_6, &fs::read(file).unwrap(), &[]).await;
        new.client.put(b"/plum", b"new").await.unwrap();
        let url = &new.place.client_url;
        log.archive.json(&["once", "--cluster", name, "--uid=new", "--endpoints", url]).await;
        descend(&log.archive, restored);

        // The plugin names the Cluster's UID.
        let scope = format!("--cluster={name} --uid=new --with-ancestors");
        let run = async |line: String| log.archive.run(&line.split(' ').collect::<Vec<_>>()).await;
        let history = run(format!("history --prefix=/ --json {scope}")).await;
        let changes: Vec<Value> = serde_json::from_str(&history.stdout).unwrap();
        let keys: Vec<_> = changes.iter().map(|it| it["key"].as_str().unwrap()).collect();
        assert_eq!(keys, ["/fig", "/a/1", "/a/1", "/fig", "/plum"], "{history:?}");
        let refused = run(format!("get /fig --at={declined} {scope}")).await;
        assert!(refused.fails(1).contains("and that moment may be later"), "{refused:?}");
        let alone = run(format!("get /a/1 --at=3 --cluster={name} --uid=new")).await;
        assert_eq!(alone.code, Some(1), "--uid alone selects one cluster");
        let by_name = run(format!("get /a/1 --at=3 --cluster={name}")).await;
        assert_eq!(by_name.stdout.trim(), "good", "{by_name:?}");

        let done =
            run(format!("put-back --revert={mistake} --yes --endpoints={url} {scope}")).await;
        assert_eq!(done.code, Some(0), "{done:?}");
        assert_eq!(new.client.get(b"/a/1").await.unwrap().unwrap().value, b"good");
    }
}
