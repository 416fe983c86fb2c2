//! Buckets with versioning and object lock, on `MinIO`: `prune` and `undelete`.

use serde_json::Value;
use testbed::minio::{Bucket, Server};

use crate::harness::{Archive, Run};

/// A copy of the golden archive in a bucket: two backups and a change log, twelve objects.
struct Stored {
    server: Server,
    golden: Archive,
    /// The permission that the program's credentials lack.
    lacks: Option<&'static str>,
}

impl Stored {
    async fn in_bucket(kind: Bucket) -> Self {
        let (server, golden) = (Server::with_bucket("plums", kind).await, Archive::golden());
        for file in golden.files() {
            let key = file.strip_prefix(golden.scratch("")).unwrap().display();
            server.request(&format!("PUT /plums/{key}"), &std::fs::read(&file).unwrap());
        }
        Self { server, golden, lacks: None }
    }

    async fn run(&self, words: &[&str]) -> Run {
        let mut command = self.golden.command(words);
        command.env("ETCD_BACKUP_STORE", format!("s3://plums?endpoint={}", self.server.endpoint()));
        command.envs(self.server.environment());
        command.envs(self.lacks.into_iter().flat_map(|it| self.server.credentials_without(it)));
        Run::of(command.spawn().unwrap()).await
    }

    async fn succeeds(&self, words: &[&str]) -> Run {
        let run = self.run(words).await;
        assert_eq!(run.code, Some(0), "{words:?}: {run:?}");
        run
    }

    fn keys(&self) -> Vec<String> {
        self.server.keys("plums")
    }

    /// Deletes everything as `aws s3 rm --recursive` does. Returns the keys.
    fn hide(&self) -> Vec<String> {
        let keys = self.keys();
        for key in &keys {
            self.server.request(&format!("DELETE /plums/{key}"), b"");
        }
        assert_eq!(self.keys(), [""; 0]);
        keys
    }

    /// Deletes the change log, which would keep both backups from being pruned.
    fn hide_log(&self) {
        for key in self.keys().iter().filter(|key| key.contains("/log/")) {
            self.server.request(&format!("DELETE /plums/{key}"), b"");
        }
    }
}

#[tokio::test]
#[ignore = "needs MinIO"]
async fn undelete_brings_back_the_backups_and_the_log_of_a_locked_bucket() {
    let mut stored = Stored::in_bucket(Bucket::DefaultRetention).await;
    let listed = stored.succeeds(&["list"]).await.stdout;
    let keys = stored.hide();
    for command in ["list", "keys"] {
        let said = stored.run(&[command]).await.stderr;
        assert!(said.contains("2 backups are hidden by delete markers"), "{command}: {said}");
    }
    let preview = stored.succeeds(&["undelete", "--dry-run", "--json"]).await.stdout;
    let preview: Value = serde_json::from_str(&preview).unwrap();
    assert_eq!(preview["backups"][1]["id"], "0000000000000007-20261226T182139Z");
    assert_eq!(preview["objects"], keys.len());
    let other = stored.succeeds(&["undelete", "--cluster", "other"]).await.stdout;
    assert_eq!(
        other,
        "found no hidden objects in the bucket plums that match --namespace, --cluster and --uid\n"
    );
    stored.lacks = Some("s3:DeleteObjectVersion");
    let refused = stored.run(&["undelete"]).await;
    assert!(refused.fails(1).contains("s3:DeleteObjectVersion"), "{refused:?}");
    assert_eq!(stored.keys(), [""; 0]);

    stored.lacks = None;
    let done = stored.succeeds(&["undelete", "--namespace", "shop", "--cluster", "kv"]).await;
    let expected = "\
ID                                 CLUSTER          STATE
0000000000000004-20261226T182128Z  shop/kv/0e1f-77  undeleted
0000000000000007-20261226T182139Z  shop/kv/0e1f-77  undeleted
brought back 2 backups; 12 objects in total, change logs included
";
    assert_eq!(done.stdout, expected);
    assert_eq!(stored.keys(), keys);
    assert_eq!(stored.succeeds(&["list"]).await.stdout, listed);
    stored.succeeds(&["verify", "--all"]).await;
}

#[tokio::test]
#[ignore = "needs MinIO"]
async fn a_backup_whose_data_is_gone_stays_hidden_and_fails_undelete() {
    let stored = Stored::in_bucket(Bucket::Versioned).await;
    let data = stored.keys().into_iter().find(|key| key.ends_with("data.db.gz")).unwrap();
    let head = stored.server.request(&format!("HEAD /plums/{data}"), b"").head;
    let version = head.lines().find_map(|line| line.strip_prefix("x-amz-version-id: ")).unwrap();
    stored.server.request(&format!("DELETE /plums/{data}?versionId={version}"), b"");
    stored.hide();
    let run = stored.run(&["undelete"]).await;
    assert!(run.fails(1).contains("such as 0000000000000004-20261226T182128Z"), "{run:?}");
    let manifests: Vec<_> =
        stored.keys().into_iter().filter(|it| it.contains("manifest")).collect();
    assert!(matches!(&manifests[..], [one] if one.ends_with("7.json")), "{manifests:?}");
    assert!(stored.golden.run(&["undelete"]).await.fails(1).contains("only S3"));
}

#[tokio::test]
#[ignore = "needs MinIO"]
async fn prune_works_under_a_default_retention_and_writes_nothing() {
    let mut stored = Stored::in_bucket(Bucket::DefaultRetention).await;
    stored.hide_log();
    // A backup that was read makes `prune` ask for the store's time.
    let read =
        "PUT /plums/v1/shop/kv/0e1f-77/snapshots/20261226T182139Z/wanted-20261226T190000Z.json";
    stored.server.request(read, b"{}\n");
    let keys = stored.keys();
    let run = stored.succeeds(&["prune", "--keep-last", "1"]).await;
    assert!(run.stdout.contains("delete") && !run.stderr.contains("nothing is really"), "{run:?}");
    stored.lacks = Some("s3:DeleteObjectVersion");
    let run = stored.succeeds(&["prune", "--keep-last", "1"]).await;
    assert_eq!(run.stderr.matches("nothing is really deleted").count(), 1, "{run:?}");
    assert_eq!(stored.keys(), keys);
}

#[tokio::test]
#[ignore = "needs MinIO"]
async fn without_the_permission_to_delete_versions_prune_warns_once() {
    let mut stored = Stored::in_bucket(Bucket::Versioned).await;
    stored.hide_log();
    stored.lacks = Some("s3:DeleteObjectVersion");
    let run = stored.succeeds(&["prune", "--keep-last", "1"]).await;
    let warning = "nothing is really deleted from the bucket plums";
    assert_eq!(run.stderr.matches(warning).count(), 1, "{run:?}");
    assert_eq!(stored.keys().len(), 3);
    let versions = stored.server.request("GET /plums?versions=", b"").body;
    assert_eq!(versions.matches("<Version>").count(), 12);
}
