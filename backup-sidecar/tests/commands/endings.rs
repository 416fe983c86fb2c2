//! On a terminal, commands end by saying whether they worked and what comes next.

use std::time::Duration;

use testbed::until;

use crate::{followed::Followed, harness::Archive, logged::stop};

async fn last_line(archive: &Archive, line: &str) -> String {
    let shown = archive.on_a_terminal(line, "").await;
    shown.trim_end().lines().last().unwrap().to_owned()
}

#[tokio::test]
#[ignore = "needs script"]
async fn the_last_line_is_the_result() {
    let (archive, far) = (Archive::golden(), Archive::in_a_folder());
    let file = archive.scratch("kv.db").display().to_string();
    for (line, words) in [
        (
            "verify --all --change-log".to_owned(),
            "verification passed: checked 2 backups and the change log, and rebuilt 1 backup",
        ),
        ("prune --keep-last 1 --dry-run".to_owned(), "nothing was deleted"),
        (format!("copy --to {}", far.url()), "the copy succeeded"),
        (format!("fetch latest -o {file}"), "is checked and complete"),
        (format!("import {file} --cluster old"), "`etcd-backup-sidecar verify "),
    ] {
        let last = last_line(&archive, &line).await;
        assert!(last.contains(words), "{line}: {last}");
        if let Some((_, command)) = last.split_once("`etcd-backup-sidecar ") {
            let pasted = last_line(&archive, command.split_once('`').unwrap().0).await;
            assert!(pasted.contains("verification passed"), "{command}: {pasted}");
        }
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_time_without_a_writer_is_answered_with_the_revisions_of_that_period() {
    let log = Followed::in_a_folder().await;
    let child = log.begin().await;
    log.put("/fig", "logged").await;
    stop(child).await;
    let first = log.client.put(b"/fig", b"unseen").await.unwrap();
    let last = log.client.put(b"/fig", b"unseen too").await.unwrap();
    // A shorter pause is not reported.
    tokio::time::sleep(Duration::from_secs(4)).await;
    #[allow(clippy::disallowed_methods, reason = "the log has real times")]
    let moment = format!("--at={}", jiff::Timestamp::now());
    let child = log.begin_or_continue().await;

    let revisions = format!("(revisions {first} to {last})");
    until("`list` names the revisions", async || {
        log.archive.on_a_terminal("list", "").await.contains(&revisions).then_some(())
    })
    .await;
    stop(child).await;
    let refusal = log.refusal(&[&moment]).await;
    assert!(refusal.contains(&revisions) && !refusal.contains("missing"), "{refusal}");
    log.check(first).await;
}
