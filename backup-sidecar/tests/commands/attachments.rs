//! `--attach` and `fetch --files-to`: small files that are stored, copied and repaired with a backup.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use archive::base::digest::Digest;
use archive::formats::manifest::Manifest;
use serde_json::{Value, json};
use testbed::{
    minio::{Bucket, Server},
    programs::{self, Version},
    until,
};

use crate::{
    followed::Followed,
    harness::{Archive, Run, flip, output},
    logged::stop,
};

const SECRET: &str = "a-planted-secret";

/// An encrypted archive, an empty second store, and two files to attach.
struct Site {
    log: Followed,
    far: Archive,
    key_file: PathBuf,
    public_key: String,
    token: PathBuf,
    /// The value of `--attach`.
    files: String,
}

impl Site {
    async fn new() -> Self {
        let (log, key_file, public_key) = Followed::encrypted(Version::V3_6).await;
        let mut far = Archive::in_a_folder();
        far.use_keys(Some(&key_file));
        let [token, key] = ["token", "ca.key"].map(|name| log.archive.scratch(name));
        fs::write(&token, SECRET).unwrap();
        fs::write(&key, [0, 255, 10]).unwrap();
        let files = format!("token={},etcd/ca.key={}", token.display(), key.display());
        Self { log, far, key_file, public_key, token, files }
    }

    async fn take(&self) -> Manifest {
        self.log.archive.take(&self.log.cluster, &["--attach", &self.files]).await
    }

    async fn once(&self, more: &[&str]) -> Run {
        let mut once = self.log.archive.once(&self.log.cluster, more);
        Run::of(once.env("ETCD_BACKUP_ATTACH", &self.files).spawn().unwrap()).await
    }

    /// The number of repairs, and the warnings.
    async fn copy(&self) -> (u64, String) {
        let run = self.log.archive.run(&["copy", "--json", "--to", self.far.url()]).await;
        assert_eq!(run.code, Some(0), "{run:?}");
        let done: Value = serde_json::from_str(&run.stdout).unwrap();
        (done["repaired"].as_u64().unwrap(), run.stderr)
    }
}

async fn extract(archive: &Archive, folder: &Path, more: &[&str]) -> Run {
    archive.run(&[&["fetch", "--files-to", folder.to_str().unwrap()], more].concat()).await
}

/// The attached token of a backup or a moment.
async fn token(archive: &Archive, source: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    let run = extract(archive, folder.path(), &[source]).await;
    assert_eq!(run.code, Some(0), "{run:?}");
    fs::read_to_string(folder.path().join("token")).unwrap()
}

fn mode(path: &Path) -> u32 {
    path.metadata().unwrap().permissions().mode() & 0o777
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn files_come_back_without_the_database_and_replace_nothing() {
    let site = Site::new().await;
    let (archive, id) = (&site.log.archive, site.take().await.id.to_string());
    let shown = archive.run(&["show", "latest"]).await.stdout;
    assert!(shown.contains("attachments      etcd/ca.key, token\n"), "{shown}");
    let [folder, database, tar] = ["out/pki", "kv.db", "files.tar"].map(|it| archive.scratch(it));
    let [to, file] = [&folder, &database].map(|path| path.to_str().unwrap());

    let result = archive.json(&["fetch", "latest", "--files-to", to, "-o", file]).await;
    assert_eq!(result["files"], json!(["etcd/ca.key", "token"]));
    assert_eq!(fs::read(folder.join("etcd/ca.key")).unwrap(), [0, 255, 10]);
    let modes = ["", "etcd", "etcd/ca.key", "token"].map(|name| mode(&folder.join(name)));
    assert_eq!(modes, [0o700, 0o700, 0o600, 0o600]);
    assert_eq!(extract(archive, &folder, &[&id]).await.code, Some(0), "the files are the same");

    fs::remove_file(folder.join("etcd/ca.key")).unwrap();
    fs::remove_file(&database).unwrap();
    fs::write(folder.join("token"), SECRET.to_uppercase()).unwrap();
    let run = extract(archive, &folder, &[&id, "--force", "-o", file]).await;
    assert!(run.fails(1).contains("token already exists and differs"), "{run:?}");
    assert!(!folder.join("etcd/ca.key").exists() && !database.exists());

    // Only reading the data would show this damage.
    flip(&archive.file("data.db"), 1000);
    assert_eq!(token(archive, "latest").await, SECRET);

    let stored = archive.file("files.age");
    let words = ["-d", "-i", site.key_file.to_str().unwrap(), stored.to_str().unwrap()];
    fs::write(&tar, output(programs::age("age"), &words)).unwrap();
    assert_eq!(output("tar", &["-xOf", tar.to_str().unwrap(), "token"]), SECRET.as_bytes());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn no_stored_object_contains_a_planted_secret() {
    let site = Site::new().await;
    site.log.client.put(SECRET.as_bytes(), SECRET.as_bytes()).await.unwrap();
    let mut follow = site.log.command();
    follow.args(["--attach", &site.files]).env("ETCD_BACKUP_ESCROW", &site.public_key);
    let child = follow.spawn().unwrap();
    until("the log has its backup", async || site.log.archive.ids().await.pop()).await;
    site.log.put(SECRET, SECRET).await;
    stop(child).await;
    // The secret in place of its file, as from `--attach token=$(cat token)`.
    let run = site.once(&["--attach", &format!("mistake={SECRET}")]).await;
    assert!(run.code == Some(1) && !run.stderr.contains(SECRET), "{run:?}");
    site.copy().await;

    let digest = Digest::of(SECRET.as_bytes()).to_string();
    for archive in [&site.log.archive, &site.far] {
        assert_eq!(archive.run(&["verify", "--all"]).await.code, Some(0));
        let files = archive.files_with_unfinished();
        for name in ["files.age", "key.age", "data.db.gz.age"] {
            assert!(files.iter().any(|file| file.ends_with(name)), "{name}: {files:?}");
        }
        for file in files {
            let bytes = fs::read(&file).unwrap();
            // Compression must not hide the secret from this test.
            let is_text = str::from_utf8(&bytes).is_ok();
            assert!(is_text || bytes.starts_with(b"age-encryption.org/v1\n"), "{file:?}");
            let text = format!("{} {}", file.display(), String::from_utf8_lossy(&bytes));
            for secret in [SECRET, &digest, "AGE-SECRET-KEY"] {
                assert!(!text.contains(secret), "{secret} in {file:?}");
            }
        }
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_changed_or_lost_file_makes_a_scheduled_backup_due() {
    let site = Site::new().await;
    let archive = &site.log.archive;
    let is_stored = async || {
        let run = site.once(&["--reason=scheduled"]).await;
        assert_eq!(run.code, Some(0), "{run:?}");
        !run.stdout.starts_with("unchanged")
    };
    assert!(is_stored().await);
    assert!(!is_stored().await);
    fs::remove_file(archive.file("files.age")).unwrap();
    assert!(is_stored().await);
    let before = archive.ids().await.remove(0);
    fs::write(&site.token, "rotated").unwrap();
    assert!(is_stored().await);
    assert!(!is_stored().await);
    assert_eq!(token(archive, "latest").await, "rotated");
    assert_eq!(token(archive, &before).await, SECRET);

    fs::remove_file(&site.token).unwrap();
    let run = site.once(&["--reason=scheduled"]).await;
    assert!(run.stdout.starts_with("unchanged"), "the last backup is the better one: {run:?}");
    assert!(run.fails(1).contains("cannot attach token"), "{run:?}");

    archive.json(&["prune", "--keep-last=1"]).await;
    let left = archive.files().into_iter().filter(|file| file.ends_with("files.age"));
    assert_eq!(left.count(), archive.ids().await.len());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn follow_takes_a_backup_of_an_idle_etcd_for_a_changed_file() {
    let site = Site::new().await;
    let archive = &site.log.archive;
    let child = site.log.command().args(["--keep=1s", "--attach", &site.files]).spawn().unwrap();
    let first = until("the log has its backup", async || archive.ids().await.pop()).await;
    assert_eq!(token(archive, &first).await, SECRET);
    // A file that is written in place may be read while it is empty.
    fs::write(archive.scratch("new"), "rotated").unwrap();
    fs::rename(archive.scratch("new"), &site.token).unwrap();
    until("a backup has the new file", async || {
        // The log deletes the older backup, perhaps while it is read.
        let folder = tempfile::tempdir().unwrap();
        extract(archive, folder.path(), &[archive.ids().await.first()?]).await;
        fs::read_to_string(folder.path().join("token")).ok().filter(|token| token == "rotated")
    })
    .await;
    stop(child).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn follow_fails_if_it_cannot_store_a_changed_file_before_it_exits() {
    let site = Site::new().await;
    let archive = &site.log.archive;
    let child = site.log.command().args(["--attach", &site.files]).spawn().unwrap();
    until("the log has its backup", async || archive.ids().await.pop()).await;
    site.log.put("/fig", "ripe").await;
    fs::write(&site.token, "rotated").unwrap();
    site.log.cluster.etcdctl("user add root:secret");
    site.log.cluster.etcdctl("user grant-role root root");
    site.log.cluster.etcdctl("auth enable");

    testbed::member::send_signal(child.id().unwrap(), "TERM");

    let run = Run::of(child).await;
    let problem = "error: no backup has the current attachments";
    assert!(run.code == Some(1) && run.stderr.contains(problem), "{run:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_unreadable_file_is_reported_and_the_data_is_still_stored() {
    let site = Site::new().await;
    let archive = &site.log.archive;
    let whole = site.take().await.id;
    fs::remove_file(&site.token).unwrap();
    let run = site.once(&["--attach-if-present=absent=/nowhere"]).await;
    let problem = "cannot attach token: No such file or directory (os error 2)";
    assert_eq!(run.fails(1), format!("the backup is stored, but without some files: {problem}"));
    assert_eq!(archive.ids().await[0], run.stdout.trim());
    site.log.check(2).await;
    let run = archive.run(&["verify", "latest"]).await;
    assert!(run.code == Some(0) && run.stderr.contains(problem), "{run:?}");

    let folder = archive.scratch("out");
    let advice = format!("`fetch {whole} --files-to`");
    let run = extract(archive, &folder, &["latest"]).await;
    assert!(run.fails(1).contains(problem) && run.stderr.contains(&advice), "{run:?}");
    assert!(!folder.exists());
    let run = extract(archive, &folder, &["latest", "--allow-inexact"]).await;
    assert!(run.code == Some(0) && run.stderr.contains(problem), "{run:?}");
    assert!(folder.join("etcd/ca.key").exists());

    let run = Run::of(archive.once(&site.log.cluster, &[]).spawn().unwrap()).await;
    assert!(run.code == Some(0) && run.stderr.contains("pass --attach"), "{run:?}");
    let run = extract(archive, &folder, &["latest"]).await;
    assert!(run.fails(1).contains("has no attachments") && run.stderr.contains(&advice), "{run:?}");
}

#[tokio::test]
#[ignore = "needs etcd and age"]
async fn a_backup_names_the_files_that_only_the_previous_one_has() {
    let site = Site::new().await;
    let fewer = format!("--attach=token={}", site.token.display());
    for flags in [&[&*fewer][..], &[&fewer, "--uid=restored"]] {
        site.take().await;
        let run = site.once(flags).await;
        assert!(run.code == Some(0) && run.stderr.contains("has: etcd/ca.key;"), "{run:?}");
        let again = site.once(flags).await;
        assert!(!again.stderr.contains("lacks files"), "{again:?}");
    }
}

#[tokio::test]
async fn nothing_is_attached_without_a_key() {
    let archive = Archive::in_a_folder();
    let etcd = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoints = format!("--endpoints={}", etcd.local_addr().unwrap());
    for command in ["once", "follow"] {
        let words = [command, "--cluster=kv", &endpoints, "--attach=token=token"];
        assert!(archive.run(&words).await.fails(2).contains("pass --key-file"), "{command}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn each_store_repairs_the_other_and_no_backup_is_marked() {
    let site = Site::new().await;
    let (first, far) = (&site.log.archive, &site.far);
    site.take().await;
    assert_eq!(site.copy().await, (0, String::new()));
    for archive in [first, far] {
        let stored = archive.file("files.age");
        flip(&stored, 900);
        let run = archive.run(&["verify", "latest"]).await;
        assert!(run.code == Some(1) && run.stdout.contains("not its attachments"), "{run:?}");
        let run = extract(archive, &archive.scratch("out"), &["latest"]).await;
        assert!(run.fails(1).contains("has lost its attachments"), "{run:?}");
        assert_eq!(site.copy().await.0, 1);
        assert_eq!(token(archive, "latest").await, SECRET);

        fs::remove_file(&stored).unwrap();
        let run = archive.run(&["verify", "latest"]).await;
        assert!(run.code == Some(1) && run.stdout.contains("not its attachments"), "{run:?}");
        assert_eq!(site.copy().await.0, 1);
        assert_eq!(token(archive, "latest").await, SECRET);
    }

    // The repair of the data replaces the only backup that has the files.
    fs::remove_file(far.file("files.age")).unwrap();
    fs::remove_file(first.file("data.db")).unwrap();
    assert_eq!(site.copy().await.0, 1);
    assert_eq!([token(first, "latest").await, token(far, "latest").await], [SECRET; 2]);

    fs::remove_dir_all(far.scratch("v1")).unwrap();
    flip(&first.file("files.age"), 900);
    let run = first.run(&["copy", "--to", far.url()]).await;
    assert!(
        run.code == Some(1) && run.stderr.contains("neither store has the attachments"),
        "{run:?}"
    );
    for archive in [first, far] {
        archive.json(&["fetch", "latest", "-o", archive.scratch("kv.db").to_str().unwrap()]).await;
    }
}

#[tokio::test]
#[ignore = "needs MinIO"]
async fn the_files_are_locked_with_their_backup_and_its_copy() {
    let site = Site::new().await;
    let server = Server::with_bucket("near", Bucket::Locking).await;
    server.create_bucket("far", Bucket::Locking);
    let [near, far] = ["near", "far"].map(|bucket| {
        format!("s3://{bucket}?endpoint={}&lock=compliance&lockDays=1", server.endpoint())
    });
    let archive = &site.log.archive;
    for mut command in [
        archive.once(&site.log.cluster, &["--store", &near, "--attach", &site.files]),
        archive.command(&["copy", "--from", &near, "--to", &far]),
    ] {
        let run = Run::of(command.envs(server.environment()).spawn().unwrap()).await;
        assert_eq!(run.code, Some(0), "{run:?}");
    }
    for bucket in ["near", "far"] {
        let keys = server.keys(bucket);
        let [files, data] = ["files.age", "data.db.gz.age"].map(|name| {
            let key = keys.iter().find(|key| key.ends_with(name)).unwrap();
            server.request(&format!("GET /{bucket}/{key}?retention="), b"").body
        });
        assert!(files.contains("COMPLIANCE") && files == data, "{files} {data}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn once_keeps_its_backup_on_request() {
    let log = Followed::in_a_folder().await;
    let kept = log.archive.take(&log.cluster, &["--keep"]).await.id.to_string();
    log.archive.take(&log.cluster, &[]).await;
    let newest = log.archive.take(&log.cluster, &[]).await.id.to_string();
    log.archive.json(&["prune", "--keep-last=1"]).await;
    assert_eq!(log.archive.ids().await, [newest, kept]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_fetch_that_cannot_write_the_database_removes_only_the_files_that_it_has_created() {
    let site = Site::new().await;
    site.take().await;
    let archive = &site.log.archive;
    let folder = tempfile::tempdir().unwrap();
    let to = folder.path().to_str().unwrap();
    fs::write(folder.path().join("token"), SECRET).unwrap();
    // A file cannot replace a folder, and the standard output is full.
    for (database, problem) in [(to, "Is a directory"), ("-", "No space left")] {
        let mut fetch =
            archive.command(&["fetch", "latest", "--force", "--files-to", to, "-o", database]);
        fetch.stdout(fs::File::options().write(true).open("/dev/full").unwrap());
        let run = Run::of(fetch.spawn().unwrap()).await;
        assert!(run.code == Some(1) && run.stderr.contains(problem), "{run:?}");
        let left: Vec<_> = fs::read_dir(to).unwrap().map(|it| it.unwrap().file_name()).collect();
        assert_eq!(left, ["token"]);
    }
}
