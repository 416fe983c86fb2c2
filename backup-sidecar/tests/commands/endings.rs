//! What a command says does not depend on a terminal, and no stored text can control one.

use std::time::Duration;

use testbed::{cluster::Cluster, member::Place, programs::Version, until};

use crate::{followed::Followed, harness::Archive, logged::stop};

/// The lines in sorted order. A progress bar is erased with this sequence before the next line is printed.
fn lines(text: &str) -> Vec<&str> {
    let lines = text.lines().filter_map(|line| line.rsplit("\x1b[2K").next());
    // A warning may follow a bar on its line.
    let lines = lines.filter_map(|line| line.rsplit("warning: ").next());
    let mut lines: Vec<_> = lines.map(str::trim).filter(|line| !line.is_empty()).collect();
    lines.sort_unstable();
    lines
}

#[tokio::test]
#[ignore = "needs script"]
async fn a_terminal_gets_the_same_lines_as_a_pipe() {
    let (archive, far) = (Archive::golden(), Archive::in_a_folder());
    let file = archive.scratch("kv.db").display().to_string();
    archive.json(&["copy", "--to", far.url()]).await;
    for line in [
        "list".to_owned(),
        "list --cluster other".to_owned(),
        "verify --all --change-log".to_owned(),
        "prune --keep-last 1 --dry-run".to_owned(),
        "prune --keep-last 9".to_owned(),
        format!("copy --to {}", far.url()),
        format!("fetch latest --force -o {file}"),
    ] {
        let piped = archive.run(&line.split(' ').collect::<Vec<_>>()).await;
        let shown = archive.on_a_terminal(&line, "").await;
        assert_eq!(lines(&shown), lines(&(piped.stdout + &piped.stderr)), "{line}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn no_text_from_etcd_controls_a_terminal() {
    const ODD: &str = "a\u{1b}[2J\u{7f}\u{9b}\u{202e}\u{61c}z";
    let cluster = Cluster::start_at(Version::V3_6, &[Place::new(ODD)], &[]).await;
    let archive = Archive::in_a_folder();
    cluster.client(0).await.put(b"/fig", ODD.as_bytes()).await.unwrap();
    let url = &cluster.members[0].place.client_url;
    for line in [
        &*format!("once --cluster=kv --endpoints={url} --json --log=debug"),
        &format!("once --cluster=kv --endpoints={url} --json --log=debug --log-format=json"),
        "show latest",
        "show latest --json",
        "get /fig --json",
        &format!("get /fig --file=/{ODD}"),
    ] {
        let run = archive.run(&line.split(' ').collect::<Vec<_>>()).await;
        let said = run.stdout + &run.stderr;
        assert!(said.contains("[2J"), "{line}: {said}");
        assert!(said.chars().all(|it| matches!(it, ' '..='~' | '\n')), "{line}: {said:?}");
    }
    assert_eq!(archive.json(&["get", "/fig"]).await["value"], ODD);
    assert_eq!(archive.run(&["get", "/fig"]).await.stdout, ODD);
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
        log.archive.run(&["list"]).await.stderr.contains(&revisions).then_some(())
    })
    .await;
    stop(child).await;
    let refusal = log.refusal(&[&moment]).await;
    assert!(refusal.contains(&revisions) && !refusal.contains("missing"), "{refusal}");
    log.check(first).await;
}
