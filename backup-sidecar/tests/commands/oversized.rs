//! Stored objects that have grown past their limits.

use std::path::Path;

use crate::followed::Followed;

fn grow(file: &Path, size: u64) {
    std::fs::File::options().write(true).open(file).unwrap().set_len(size).unwrap();
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_piece_past_its_limit_is_refused_by_its_size() {
    let log = Followed::in_a_folder().await;
    let mut writer = log.begin().await;
    log.put("/fig", "green").await;
    let revision = log.put("/fig", "ripe").await;
    writer.kill().await.unwrap();
    log.pieces(revision).iter().for_each(|piece| grow(piece, 1 << 30));
    let (at, file) = (revision.to_string(), log.archive.scratch("then.db").display().to_string());
    for words in [
        &["get", "/fig", "--at", &at][..],
        &["keys", "--at", &at],
        &["history", "/fig"],
        &["diff", "--from=2", "--to", &at],
        &["fetch", "--at", &at, "-o", &file],
        &["verify", "--all"],
    ] {
        let run = log.archive.run(words).await;
        assert_eq!(run.code, Some(1), "{words:?}: {run:?}");
        let said = format!("{}{}", run.stdout, run.stderr);
        assert!(said.contains("it has 1073741824 bytes, and the limit is"), "{words:?}: {run:?}");
    }
    let earlier = log.archive.run(&["get", "/fig", "--allow-inexact"]).await;
    assert_eq!(earlier.stdout, "green", "{earlier:?}");
}
