//! Commands give exactly the moment that was asked for, or say why not. Most tests damage a copy of the golden archive:
//! backups at the revisions 4 (18:21:28) and 7 (18:21:39), and a log up to revision 10 (18:21:43).

use std::path::PathBuf;

use crate::followed::Followed;
use crate::harness::{Archive, Run, output};

const FIRST: &str = "0000000000000004-20261226T182128Z";
const LAST_PIECE: &str = "0000000000000008-000000000000000a";

fn of(archive: &Archive, part: &str) -> Vec<PathBuf> {
    archive.files().into_iter().filter(|file| file.to_str().unwrap().contains(part)).collect()
}

fn remove(archive: &Archive, part: &str) {
    for file in of(archive, part) {
        std::fs::remove_file(file).unwrap();
    }
}

/// Returns the former bytes.
fn damage(file: &PathBuf) -> Vec<u8> {
    let good = std::fs::read(file).unwrap();
    let mut bytes = good.clone();
    bytes[60] ^= 1;
    std::fs::write(file, bytes).unwrap();
    good
}

async fn run(archive: &Archive, line: &str) -> Run {
    let mut command = archive.command(&line.split(' ').collect::<Vec<_>>());
    Run::of(command.current_dir(archive.scratch(".")).spawn().unwrap()).await
}

/// Every command refuses, and with the flag it warns and names what it used.
async fn is_inexact(archive: &Archive, at: &str, why: &str, used: &str) {
    for command in ["keys --at", "get /config --at", "diff --from 4 --to"] {
        let refused = run(archive, &format!("{command} {at}")).await;
        assert!(
            refused.fails(1).ends_with("--allow-inexact") && refused.stdout.is_empty(),
            "{refused:?}"
        );
        let run = run(archive, &format!("{command} {at} --allow-inexact")).await;
        assert_eq!(run.code, Some(0), "{command}: {run:?}");
        let warning =
            run.stderr.lines().find(|line| line.starts_with("warning: ") && line.contains(why));
        assert!(warning.is_some() && run.stderr.contains(used), "{command}: {run:?}");
    }
    let refused = run(archive, &format!("fetch --at {at} -o kv.db")).await;
    for words in [why, used, "--allow-inexact"] {
        assert!(refused.fails(1).contains(words), "{words}: {refused:?}");
    }
    assert_eq!(
        std::fs::read_dir(archive.scratch(".")).unwrap().count(),
        1,
        "only the archive is there"
    );
    let allowed = run(archive, &format!("fetch --at {at} -o kv.db --allow-inexact")).await;
    assert!(allowed.code == Some(0) && allowed.stderr.contains(why), "{allowed:?}");
    std::fs::remove_file(archive.scratch("kv.db")).unwrap();
}

#[tokio::test]
async fn a_time_without_a_log_means_the_backup_before_it_and_says_so() {
    let archive = Archive::golden();
    remove(&archive, "/log/");
    let used = "revision 4 as of 2026-12-26T18:21:28Z";
    is_inexact(&archive, "2026-12-26T18:21:35Z", "no change log covers", used).await;
    for at in ["2026-12-26T18:21:28Z", FIRST, "latest"] {
        let exact = run(&archive, &format!("keys --at {at}")).await;
        assert!(exact.stderr.starts_with("using revision "), "{exact:?}");
    }
}

#[tokio::test]
async fn an_accepted_time_without_a_log_gives_the_backup_before_it_with_a_warning() {
    let archive = Archive::golden();
    remove(&archive, "/log/");
    let second = "0000000000000007-20261226T182139Z";
    for (time, id, why) in [
        ("2026-12-26T18:21:35Z", FIRST, Some("no change log covers")),
        ("2026-12-26T20:00:00Z", second, Some("no change log covers")),
        ("2026-12-26T18:21:28Z", FIRST, None),
    ] {
        let run =
            run(&archive, &format!("fetch --at {time} --allow-inexact -o kv.db --force --json"))
                .await;
        assert_eq!(run.code, Some(0), "{run:?}");
        let fetched: serde_json::Value = serde_json::from_str(&run.stdout).unwrap();
        assert_eq!(fetched["id"], id);
        assert_eq!(fetched["inexact"].as_str().and_then(|it| it.get(..20)), why);
        assert_eq!(run.stderr.starts_with("warning: "), why.is_some(), "{run:?}");
        assert!(run.stderr.contains(&format!("from backup {id}")), "{run:?}");
    }
}

#[tokio::test]
async fn fetch_refuses_all_that_is_inexact() {
    let archive = Archive::golden();
    let is_refused = async |flags: &str, why: &str| {
        let run = run(&archive, &format!("fetch {flags} -o kv.db")).await;
        assert!(run.fails(1).contains(why), "{flags}: {run:?}");
    };
    is_refused("--at 2026-12-26T18:22:30Z", "no change log covers").await;
    // A gap, and then a log that starts after that time.
    for piece in ["0000000000000007-0000000000000007", "/0000000000000005-"] {
        remove(&archive, piece);
        is_refused("--at 2026-12-26T18:21:35Z", "no change log covers").await;
    }
    remove(&archive, "/log/");
    is_refused("--at 2026-12-26T18:21:35Z", "no change log covers").await;
    is_refused("--at 2100-01-01T00:00:00Z", "in the future").await;
    is_refused("--at 2026-12-26T18:00:00Z", "the first is from").await;
    is_refused("--at 9", "the nearest is 7").await;
    let file = archive.file("manifest-0000000000000004").with_file_name("data.db.gz");
    let long_ago = std::time::UNIX_EPOCH + std::time::Duration::from_hours(1);
    std::fs::File::open(&file).unwrap().set_modified(long_ago).unwrap();
    let of_file = format!("--at 2026-12-26T20:00:00Z --file {}", file.display());
    is_refused(&of_file, "records no times").await;
    remove(&archive, "20261226T182139Z/data");
    is_refused("--at latest", "was skipped").await;
}

#[tokio::test]
async fn a_removed_spelling_is_refused_with_the_new_one() {
    let archive = Archive::golden();
    for line in [
        "fetch --time 4 -o kv.db",
        "fetch --revision=4 -o kv.db",
        "show --time 4",
        "show --revision 4",
    ] {
        let refused = run(&archive, line).await;
        assert!(refused.code == Some(2) && refused.stderr.contains(" as --at"), "{refused:?}");
    }
}

#[tokio::test]
async fn a_revision_that_is_not_stored_is_refused_with_the_flag_that_accepts_the_last_one() {
    let archive = Archive::golden();
    let refused = run(&archive, "keys --at 99").await;
    assert!(refused.fails(1).ends_with("--allow-inexact"), "{refused:?}");
    let accepted = run(&archive, "keys --at 99 --allow-inexact").await;
    assert_eq!((accepted.code, accepted.stdout), (Some(0), run(&archive, "keys").await.stdout));
}

#[tokio::test]
async fn a_backup_without_a_moment_is_that_backup_alone_or_is_refused() {
    let archive = Archive::golden();
    let revision = async |line: &str| {
        let run = run(&archive, &format!("{line} --backup {FIRST} --json")).await;
        let json: serde_json::Value = serde_json::from_str(&run.stdout).expect(&run.stderr);
        json["revision"].as_u64().or(json["manifest"]["revision"].as_u64()).unwrap()
    };
    assert_eq!(revision("fetch -o alone.db").await, 4);
    assert_eq!(revision("show").await, 4);
    assert!(revision("fetch latest -o logged.db").await > 4);
    // These used to add the log.
    for command in ["keys", "get /config"] {
        let refused = run(&archive, &format!("{command} --backup {FIRST}")).await;
        let advice = format!("add --at latest to include it, or --at {FIRST} for the backup alone");
        assert!(refused.fails(2).ends_with(&advice), "{refused:?}");
    }
    assert!(revision("get /config --at latest").await > 4);
    assert_eq!(revision(&format!("get /config --at {FIRST}")).await, 4);
    remove(&archive, "/log/");
    assert_eq!(revision("get /config").await, 4);
}

#[tokio::test]
async fn a_time_needs_the_key_of_an_encrypted_archive() {
    let golden = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden/encrypted");
    let mut archive = Archive::in_a_folder();
    let [from, to] = [golden.join("v1"), archive.scratch("v1")].map(|it| it.display().to_string());
    output("cp", &["-r", &from, &to]);
    let fetch = "fetch --at 2026-12-27T06:01:30Z -o kv.db";
    archive.use_keys(Some(&golden.join("key.txt")));
    assert!(run(&archive, fetch).await.fails(1).contains("no change log covers"));
    remove(&archive, "/log/");
    let fetch = format!("{fetch} --allow-inexact");
    let fetched = run(&archive, &fetch).await;
    assert!(fetched.code == Some(0) && fetched.stderr.starts_with("warning: "), "{fetched:?}");
    archive.use_keys(None);
    assert!(run(&archive, &format!("{fetch} --force")).await.fails(1).contains("needs the key"));
}

#[tokio::test]
async fn a_time_after_the_log_means_the_newer_of_its_last_mark_and_the_last_backup() {
    let archive = Archive::golden();
    let used = "revision 10 as of 2026-12-26T18:21:43Z";
    for why in ["no change log covers", "changes in between are missing"] {
        is_inexact(&archive, "2026-12-26T18:22:30Z", why, used).await;
    }
    for piece in ["0000000000000007-0000000000000007", LAST_PIECE, "000000000000000b-"] {
        remove(&archive, piece);
    }
    let used = "revision 7 as of 2026-12-26T18:21:39Z";
    is_inexact(&archive, "2026-12-26T18:21:45Z", "no change log covers", used).await;
}

#[tokio::test]
async fn a_time_in_the_future_means_the_latest_and_says_so() {
    is_inexact(&Archive::golden(), "2100-01-01T00:00:00Z", "in the future", "revision 10 as of")
        .await;
}

#[tokio::test]
async fn latest_ends_before_a_lost_or_damaged_piece_and_says_so() {
    let (damaged, lost) = (Archive::golden(), Archive::golden());
    damage(&damaged.file(LAST_PIECE));
    remove(&lost, LAST_PIECE);
    for archive in [damaged, lost] {
        is_inexact(&archive, "latest", "changes after revision 7 are missing", "revision 7 as of")
            .await;
        let refused = run(&archive, "keys --at 9 --backup latest").await;
        let why = refused.fails(1);
        assert!(why.contains("the nearest is 7. ") && why.ends_with("--allow-inexact"), "{why}");
        let earlier = run(&archive, "get /config --at 9 --allow-inexact").await;
        assert!(
            earlier.stdout == "on" && earlier.stderr.contains("using revision 7 "),
            "{earlier:?}"
        );
    }
}

#[tokio::test]
async fn a_lost_piece_shows_in_a_time_right_before_it_and_in_the_history() {
    let archive = Archive::golden();
    let at = "2026-12-26T18:21:35Z";
    assert!(!run(&archive, &format!("keys --at {at}")).await.stderr.contains("warning"));
    remove(&archive, "0000000000000007-0000000000000007");
    remove(&archive, "20261226T182139Z/");
    is_inexact(&archive, at, "no change log covers", "revision 6 as of").await;
    let history = run(&archive, "history /shop/cart/2").await;
    assert!(history.fails(1).starts_with("the history is incomplete"), "{history:?}");
    assert!(history.stderr.contains("has revisions 7 to 7"), "{history:?}");
}

#[tokio::test]
async fn a_damaged_backup_makes_latest_inexact_unless_the_log_has_its_changes() {
    let archive = Archive::golden();
    remove(&archive, "20261226T182139Z/data");
    let covered = archive.json(&["get", "/config"]).await;
    assert_eq!((&covered["revision"], covered["inexact"].as_str()), (&10.into(), None));
    remove(&archive, "/log/");
    assert!(run(&archive, "verify latest").await.fails(1).contains("was skipped"));
    let used = "revision 4 as of";
    let refused = run(&archive, "fetch latest -o kv.db").await;
    assert!(
        refused.fails(1).contains("was skipped") && refused.stderr.contains(used),
        "{refused:?}"
    );
}

#[tokio::test]
async fn the_log_is_used_without_its_run_json() {
    let archive = Archive::golden();
    remove(&archive, "run.json");
    let found = archive.json(&["get", "/config"]).await;
    assert_eq!((found["value"].as_str(), found["inexact"].as_str()), (Some("off"), None));
    assert!(run(&archive, "list").await.stdout.contains("4 to 10"));
    // Nothing tells whose log it is now.
    damage(&archive.file("0000000000000005-0000000000000004"));
    assert!(!run(&archive, "list").await.stdout.contains("4 to 10"));
    let refused = run(&archive, "fetch latest -o kv.db").await;
    assert!(
        refused.fails(1).contains("later changes that do not continue this backup"),
        "{refused:?}"
    );
    run(&archive, "verify latest").await.fails(1);
}

#[tokio::test]
async fn verify_reads_the_log_to_its_end_and_list_then_shows_what_is_left() {
    let archive = Archive::golden();
    let piece = archive.file(LAST_PIECE);
    let good = damage(&piece);
    for command in
        ["verify latest", "verify --all", "verify --all --change-log", &format!("verify {FIRST}")]
    {
        let verified = run(&archive, command).await;
        assert!(
            verified.fails(1).starts_with("the change log failed verification"),
            "{verified:?}"
        );
        assert!(verified.stdout.contains("good only up to revision 7"), "{verified:?}");
    }
    let listed = run(&archive, "list").await.stdout;
    assert!(listed.contains("  4 to 7\n"), "{listed}");

    std::fs::write(&piece, good).unwrap();
    assert_eq!(run(&archive, "verify --all").await.code, Some(0));
    assert!(run(&archive, "list").await.stdout.contains("  4 to 10\n"));
}

#[tokio::test]
async fn verify_finds_every_piece_that_is_damaged_or_lost() {
    let names = [
        "5-0000000000000004",
        "5-0000000000000006",
        "7-0000000000000007",
        "8-000000000000000a",
        "b-",
    ];
    for name in names.map(|name| format!("000000000000000{name}")) {
        let archive = Archive::golden();
        damage(&archive.file(&name));
        assert!(run(&archive, "verify --all").await.stdout.contains("DAMAGED"), "{name}");
    }
    for name in ["0000000000000007-0000000000000007", LAST_PIECE] {
        let archive = Archive::golden();
        remove(&archive, name);
        run(&archive, "verify --all").await.fails(1);
    }
}

#[tokio::test]
async fn one_backup_with_a_log_after_it_can_be_verified() {
    let archive = Archive::golden();
    remove(&archive, "20261226T182139Z");
    let verified = run(&archive, "verify --all --change-log").await;
    assert!(
        verified.code == Some(0) && verified.stdout.contains("good up to revision 10"),
        "{verified:?}"
    );
}

#[tokio::test]
async fn verify_reports_what_a_restore_would_refuse() {
    let archive = Archive::golden();
    let file = archive.file("manifest-0000000000000007");
    let manifest = std::fs::read_to_string(&file).unwrap();
    let other = manifest.replace(r#""storageVersion": "3.6.0""#, r#""storageVersion": "3.5.0""#);
    assert_ne!(manifest, other);
    std::fs::write(file, other).unwrap();
    assert!(run(&archive, "keys").await.fails(1).contains("storage version"));
    assert!(run(&archive, "verify latest").await.stdout.contains("storage version"));
}

#[tokio::test]
async fn history_finds_a_deletion_and_names_what_it_cannot_read() {
    let archive = Archive::golden();
    let rows = async |words: &[&str]| {
        let all = archive.json(&[&["history"], words].concat()).await;
        let row = |it: &serde_json::Value| {
            format!(
                "{} {} {}",
                it["revision"],
                it["change"].as_str().unwrap(),
                it["time"].as_str().unwrap_or("?")
            )
        };
        all.as_array().unwrap().iter().map(row).collect::<Vec<_>>()
    };
    assert_eq!(rows(&["/shop/cart/2"]).await, ["3 created ?", "7 deleted 2026-12-26T18:21:37.42Z"]);
    let between = rows(&["--prefix", "/shop/cart", "--from", "5", "--to", "8"]).await;
    assert_eq!(between, ["7 deleted 2026-12-26T18:21:37.42Z"]);
    assert_eq!(rows(&["/shop/cart"]).await, [""; 0]);

    damage(&archive.file("0000000000000007-0000000000000007"));
    let incomplete = run(&archive, "history /shop/cart/1").await;
    assert!(incomplete.fails(1).starts_with("the history is incomplete"), "{incomplete:?}");
    assert!(incomplete.stdout.contains("deleted  /shop/cart/1"), "{incomplete:?}");

    remove(&archive, "/log/");
    assert_eq!(rows(&["/shop/cart/2"]).await, ["3 created ?", "7 deleted ?"]);
}

#[tokio::test]
async fn a_closed_output_is_a_success_only_if_the_job_is_done() {
    for (words, code) in
        [(&["keys"][..], 0), (&["verify", "--all"], 1), (&["prune", "--keep-last=1"], 1)]
    {
        let (archive, (reader, writer)) = (Archive::golden(), std::io::pipe().unwrap());
        drop(reader);
        let run = Run::of(archive.command(words).stdout(writer).spawn().unwrap()).await;
        assert_eq!(run.code, Some(code), "{words:?}: {run:?}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_right_after_the_end_of_the_log_is_the_later_state() {
    let log = Followed::in_a_folder().await;
    let child = log.begin().await;
    log.put("/fig", "logged").await;
    // A log that ends with an unmarked change counts as running for a second after its last mark.
    testbed::until("the put has a mark", async || {
        #[allow(clippy::disallowed_methods, reason = "the log has real times")]
        let now = format!("--at={}", jiff::Timestamp::now());
        (log.archive.run(&["get", "/fig", &now]).await.stdout == "logged").then_some(())
    })
    .await;
    crate::logged::stop(child).await;
    log.client.put(b"/fig", b"only in the backup").await.unwrap();
    // The ID has whole seconds, and is a second ahead if the log's backup began in the same one.
    let second = std::time::Duration::from_secs(1);
    let moment = format!("--at={}", log.archive.take(&log.cluster, &[]).await.id.start() + second);
    tokio::time::sleep(2 * second).await;

    assert_eq!(
        log.archive.run(&["get", "/fig", &moment, "--allow-inexact"]).await.stdout,
        "only in the backup"
    );
    assert!(log.refusal(&[&moment]).await.contains("no change log covers"));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_time_that_the_log_of_an_idle_etcd_has_not_reached_says_when_to_retry() {
    let log = Followed::in_a_folder().await;
    let child = log.begin().await;
    log.put("/fig", "last").await;
    tokio::time::sleep(std::time::Duration::from_secs(6)).await;
    let refusal = log.refusal(&["--at=1s ago"]).await;
    assert!(refusal.contains("try again in a minute") && !refusal.contains("missing"), "{refusal}");
    crate::logged::stop(child).await;
}
