//! What each command prints and each route answers for one stored archive. Scripts depend on this output, so review
//! every change of the files in `snapshots`.
//!
//! `tests/golden/archive` has two backups (revisions 4 and 7) and a change log up to revision 10.

use std::fmt::Write;

use crate::{harness::Archive, sidecar::Site};

const FIRST: &str = "0000000000000004-20261226T182128Z";
/// Between the revisions 6 and 7.
const TIME: &str = "2026-12-26T18:21:35Z";

fn without_folder(archive: &Archive, text: &str) -> String {
    text.replace(archive.url().trim_start_matches("file://"), "/STORE")
}

/// Runs each command on a fresh copy, as text and as JSON.
async fn transcript(commands: &[&str]) -> String {
    let mut all = String::new();
    for line in commands.iter().flat_map(|line| [(*line).to_owned(), format!("{line} --json")]) {
        let archive = Archive::golden();
        let mut command = archive.command(&line.split(' ').collect::<Vec<_>>());
        let output = command.current_dir(archive.scratch(".")).output().await.unwrap();
        let mut text = format!("$ {line}\n{}", String::from_utf8_lossy(&output.stdout));
        for line in String::from_utf8_lossy(&output.stderr).lines() {
            text = format!("{}\n(stderr) {line}", text.trim_end());
        }
        let code = output.status.code().unwrap();
        write!(all, "{}\n(exit code {code})\n\n", without_folder(&archive, text.trim_end()))
            .unwrap();
    }
    all
}

#[tokio::test]
async fn commands_about_backups() {
    insta::assert_snapshot!(
        transcript(&[
            "list",
            "show latest",
            "verify --all --hash --change-log",
            "prune --keep-last 1 --dry-run",
            &format!("fetch {FIRST} --keep-revisions -o kv.db"),
            "fetch latest -o kv.db",
            "fetch --at 6 --bump-revision 0 -o kv.db",
            &format!("fetch --at {TIME} -o kv.db"),
        ])
        .await
    );
}

#[tokio::test]
async fn commands_about_keys() {
    insta::assert_snapshot!(
        transcript(&[
            "show --at 7 --around 2",
            &format!("show --at {TIME} --around 1"),
            "keys",
            &format!("keys --at {TIME} --prefix /shop/cart"),
            "keys --at 11",
            "get /shop/cart/1 --at 5",
            "get /shop/binary",
            "get /shop/cart/1",
            "diff --from 4",
            "history --prefix /shop/cart",
        ])
        .await
    );
}

#[tokio::test]
async fn routes() {
    let archive = Archive::golden();
    let site = Site::new(&archive, &[], 3600, 5);
    let sidecar = site.start(&archive, &["--read-only"]).await;
    let mut all = String::new();
    for path in [
        "/v1/backups?all=true",
        "/v1/backups/latest",
        &format!("/v1/backups/{FIRST}/manifest"),
        "/v1/log",
        "/v1/moments/6",
        "/v1/moments/11",
        "/v1/moments/latest",
        &format!("/v1/moments/{TIME}"),
        "/v1/moments/2020-01-01T00:00:00Z",
    ] {
        let answer = site.get(path).await;
        let mut body: serde_json::Value = answer.json();
        // It depends on the temporary folder.
        body.as_object_mut().unwrap().remove("store");
        write!(all, "GET {path}\n{}\n{body:#}\n\n", answer.status).unwrap();
    }
    sidecar.stop().await;
    insta::assert_snapshot!(without_folder(&archive, &all));
}
