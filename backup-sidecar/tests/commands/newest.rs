//! `latest` is the latest whatever the clocks say, and no command passes over later data in silence.

use std::fs;
use std::path::PathBuf;

use archive::formats::{layout::BackupId, manifest::Manifest};
use jiff::{SignedDuration, Timestamp};
use testbed::{cluster::Cluster, programs::Version, until};

use crate::{
    followed::Followed,
    harness::{Archive, Run, add_key, flip, output},
    logged::stop,
};

/// The backups of the golden archive. Its log ends at revision 10.
const FIRST: &str = "0000000000000004-20261226T182128Z";
const SECOND: &str = "0000000000000007-20261226T182139Z";
const GOLDEN: &str = "v1/shop/kv/0e1f-77";

/// The commands that read the latest state of a key.
const READERS: [&str; 7] = [
    "get /fig",
    "keys",
    "diff --from latest",
    "show latest",
    "show --at latest --around 0",
    "verify latest",
    "fetch latest --force -o kv.db",
];

async fn run(archive: &Archive, line: &str) -> Run {
    let mut command = archive.command(&line.split(' ').collect::<Vec<_>>());
    Run::of(command.current_dir(archive.scratch(".")).spawn().unwrap()).await
}

/// Asserts that the command succeeds with this warning.
async fn warns(archive: &Archive, line: &str, words: &str) -> Run {
    let run = run(archive, line).await;
    let has_it = run.stderr.lines().any(|it| it.starts_with("warning: ") && it.contains(words));
    assert!(run.code == Some(0) && has_it, "{line}: {words}: {run:?}");
    run
}

/// Asserts that the command is refused with these words, and that it succeeds with the flags at the end of the message.
async fn refuses(archive: &Archive, line: &str, words: &str) -> Run {
    let refused = run(archive, line).await;
    let why = refused.fails(1);
    assert!(why.contains(words) && refused.stdout.is_empty(), "{line}: {words}: {refused:?}");
    let flags = ["add ", "pass "].map(|verb| why.rfind(verb).map(|at| at + verb.len()));
    let flags = &why[flags.into_iter().max().flatten().unwrap()..];
    let flags = if line.contains("--at") { flags.trim_end_matches(" --at latest") } else { flags };
    let accepted = run(archive, &format!("{line} {flags}")).await;
    assert_eq!(accepted.code, Some(0), "{line} {flags}: {accepted:?}");
    accepted
}

async fn latest_is(archive: &Archive, value: &str) {
    let run = run(archive, "get /fig").await;
    assert!(run.stdout == value && !run.stderr.contains("warning"), "{run:?}");
}

fn manifest_file(archive: &Archive, manifest: &Manifest) -> PathBuf {
    archive.scratch(manifest.archive().unwrap().manifest(manifest.id).unwrap().as_str())
}

/// Rewrites a backup as if its writer's clock had been off by this many hours.
fn shift(archive: &Archive, manifest: &mut Manifest, hours: i64) {
    let old = manifest_file(archive, manifest);
    manifest.started += SignedDuration::from_hours(hours);
    manifest.finished += SignedDuration::from_hours(hours);
    manifest.id = BackupId::new(manifest.revision, manifest.started);
    let new = manifest_file(archive, manifest);
    fs::rename(old.parent().unwrap(), new.parent().unwrap()).unwrap();
    fs::write(new, manifest.to_bytes().unwrap()).unwrap();
}

fn set_stored_at(archive: &Archive, manifest: &Manifest, time: Timestamp) {
    fs::File::open(manifest_file(archive, manifest)).unwrap().set_modified(time.into()).unwrap();
}

/// Sets the key, and takes a backup under this UID.
async fn take(archive: &Archive, cluster: &Cluster, uid: &str, value: &str) -> Manifest {
    cluster.client(0).await.put(b"/fig", value.as_bytes()).await.unwrap();
    archive.take(cluster, &["--uid", uid]).await
}

async fn once(archive: &Archive, cluster: &Cluster, more: &[&str]) -> String {
    let run = Run::of(archive.once(cluster, more).spawn().unwrap()).await;
    assert_eq!(run.code, Some(0), "{run:?}");
    run.stderr
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_clock_that_is_behind_does_not_hide_the_restored_cluster() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let old = take(&archive, &cluster, "old", "before").await;
    let mut new = take(&archive, &cluster, "new", "after").await;
    shift(&archive, &mut new, -2);
    latest_is(&archive, "after").await;
    assert_eq!(archive.ids().await, [new.id.to_string(), old.id.to_string()]);
    for line in READERS {
        warns(&archive, &format!("{line} --uid old"), "select it with --uid new").await;
    }
    warns(&archive, &format!("get /fig --backup {}", old.id), "select it with --uid new").await;
    // At this time, the newer backup would pass for the state before the older one.
    refuses(&archive, &format!("get /fig --at {}", new.id.start()), "a clock was wrong").await;

    fs::write(manifest_file(&archive, &new), r#"{"format": 99}"#).unwrap();
    assert_eq!(refuses(&archive, "get /fig", "has format 99").await.stdout, "before");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_clock_that_was_ahead_does_not_win_in_a_copy() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let mut old = take(&archive, &cluster, "old", "before").await;
    shift(&archive, &mut old, 24);
    let mut new = take(&archive, &cluster, "new", "after").await;
    // As in a copy that has received the older backup last.
    set_stored_at(&archive, &old, new.finished + SignedDuration::from_mins(1));
    latest_is(&archive, "after").await;

    // Older backups lack these fields.
    (new.fingerprints, new.follows, new.lineage) = Default::default();
    fs::write(manifest_file(&archive, &new), new.to_bytes().unwrap()).unwrap();
    assert_eq!(refuses(&archive, "get /fig", "has a higher revision").await.stdout, "before");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_from_the_future_does_not_prove_that_nothing_changed() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let mut first = take(&archive, &cluster, "a", "old").await;
    shift(&archive, &mut first, -3);
    let second = archive.take(&cluster, &["--uid", "a"]).await;
    let line = "fetch --at -1h --force -o kv.db";
    assert_eq!(run(&archive, line).await.code, Some(0));
    set_stored_at(&archive, &second, second.started - SignedDuration::from_hours(2));
    assert!(run(&archive, line).await.fails(1).contains("a clock was wrong"));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn writers_warn_once_if_they_displace_a_higher_revision() {
    let (full, empty) =
        tokio::join!(Cluster::start(Version::V3_6, 1), Cluster::start(Version::V3_6, 1));
    let archive = Archive::in_a_folder();
    take(&archive, &full, "full", "data").await;
    let said = once(&archive, &empty, &["--uid=empty"]).await;
    assert!(said.contains("select that one with --uid full"), "{said}");
    assert_eq!(once(&archive, &empty, &["--uid=empty"]).await, "");
    let said = once(&archive, &full, &["--uid=full", "--reason=scheduled"]).await;
    assert!(said.contains("is not the latest"), "{said}");

    take(&archive, &full, "full", "again").await;
    assert_eq!(refuses(&archive, "get /fig", "two clusters may be running").await.stdout, "again");
    assert!(!run(&archive, "get /fig --uid full").await.stderr.contains("warning"));
    take(&archive, &full, "full", "alone").await;
    latest_is(&archive, "alone").await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_unencrypted_log_behind_an_encrypted_backup_is_named() {
    let mut log = Followed::in_a_folder().await;
    let key = log.archive.scratch("key.txt");
    add_key(&key);
    let child = log.command().arg("--no-encryption").spawn().unwrap();
    let plain = until("the log has its backup", async || log.archive.ids().await.pop()).await;
    let said = once(&log.archive, &log.cluster, &["--key-file", key.to_str().unwrap()]).await;
    assert!(said.contains("restart it with --key-file"), "{said}");
    log.put("/fig", "new").await;
    stop(child).await;

    log.archive.use_keys(Some(&key));
    let advice = format!("--backup {plain} --at latest");
    for line in READERS.into_iter().chain(["list", "list --json", "history /fig"]) {
        // The others describe what is stored, and select no data.
        if ["get", "keys", "diff", "show --at", "fetch"].iter().any(|it| line.starts_with(it)) {
            refuses(&log.archive, line, &advice).await;
        } else {
            warns(&log.archive, line, &advice).await;
        }
    }
    log.archive.use_keys(None);
    assert_eq!(run(&log.archive, &format!("get /fig {advice}")).await.stdout, "new");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_unencrypted_log_stops_when_an_encrypted_backup_appears() {
    let log = Followed::in_a_folder().await;
    let key = log.archive.scratch("key.txt");
    add_key(&key);
    let child = log.begin().await;
    once(&log.archive, &log.cluster, &["--key-file", key.to_str().unwrap()]).await;
    let ended = Run::of(child).await;
    assert!(ended.code == Some(1) && ended.stderr.contains("pass --key-file"), "{ended:?}");
}

#[tokio::test]
async fn a_log_whose_backups_were_not_copied_is_named() {
    let archive = Archive::golden();
    let other = archive.scratch("v1/shop/kv/other");
    fs::create_dir(&other).unwrap();
    fs::rename(archive.scratch(GOLDEN).join("log"), other.join("log")).unwrap();
    let words = "up to revision 10, but no backup to start from";
    for line in ["keys", "fetch latest -o kv.db"] {
        refuses(&archive, line, words).await;
    }
    for line in ["show latest", "list"] {
        warns(&archive, line, words).await;
    }
    fs::remove_dir_all(archive.scratch(GOLDEN)).unwrap();
    warns(&archive, "list", words).await;
    assert!(run(&archive, "keys").await.fails(1).contains(words));
}

#[tokio::test]
async fn a_backup_whose_manifest_was_not_copied_is_named_unless_the_log_covers_it() {
    let archive = Archive::golden();
    fs::remove_file(archive.file("manifest-0000000000000007")).unwrap();
    assert!(!run(&archive, "keys").await.stderr.contains("warning"));
    fs::remove_dir_all(archive.scratch(GOLDEN).join("log")).unwrap();
    for line in ["keys", "show latest", "list", "fetch latest -o kv.db"] {
        warns(&archive, line, "from 2026-12-26T18:21:39Z without a manifest").await;
    }
}

#[tokio::test]
async fn fetch_latest_follows_the_log_from_a_named_backup_too() {
    let fetched = run(&Archive::golden(), &format!("fetch latest --backup {FIRST} -o kv.db")).await;
    assert!(fetched.stderr.contains("using revision 10 "), "{fetched:?}");
}

#[tokio::test]
async fn a_backup_that_turns_out_to_be_damaged_is_refused_with_the_one_before_it() {
    let archive = Archive::golden();
    fs::remove_dir_all(archive.scratch(GOLDEN).join("log")).unwrap();
    let data = |revision: u8| {
        archive.file(&format!("manifest-{revision:016x}")).with_file_name("data.db.gz")
    };
    flip(&data(7), 200);
    let line = "fetch --at 2026-12-26T20:00:00Z --allow-inexact --force -o kv.db";
    assert!(refuses(&archive, line, "is damaged").await.stdout.starts_with(FIRST));
    flip(&data(4), 200);
    assert!(run(&archive, line).await.fails(1).contains("is damaged"));
}

#[tokio::test]
async fn an_unreadable_backup_stops_only_the_moments_that_need_it() {
    let archive = Archive::golden();
    let make_unreadable = |name| fs::write(archive.file(name), r#"{"format": 99}"#).unwrap();
    make_unreadable("manifest-0000000000000007");
    let line = "fetch --at 2026-12-26T18:21:35Z --force -o kv.db";
    warns(&archive, line, SECOND).await;
    for later in ["keys", "keys --at 8", "keys --at 2026-12-26T18:21:42Z"] {
        assert!(run(&archive, later).await.fails(1).contains(SECOND), "{later}");
    }
    make_unreadable("manifest-0000000000000004");
    assert!(run(&archive, line).await.fails(1).contains(FIRST));
}

#[tokio::test]
async fn import_warns_of_an_ignored_variable_and_of_a_higher_revision() {
    let (golden, archive) = (Archive::golden(), Archive::in_a_folder());
    let import = async |id: &str| {
        let file = golden.scratch(id).display().to_string();
        golden.json(&["fetch", id, "--keep-revisions", "-o", &file]).await;
        let mut command = archive.command(&["import", &file, "--cluster=files"]);
        Run::of(command.env("ETCD_BACKUP_UID", "other").spawn().unwrap()).await.stderr
    };
    assert!(import(SECOND).await.contains("ETCD_BACKUP_UID names other data"));
    assert!(import(FIRST).await.contains("has revision 7; select that one with --uid file-"));
    // The order survives a copy that loses the times of the files.
    let copy = Archive::in_a_folder();
    let [from, to] = [&archive, &copy].map(|it| it.scratch("v1").display().to_string());
    output("cp", &["-r", &from, &to]);
    assert_eq!(copy.json(&["list"]).await[0]["revision"], 4);
}
