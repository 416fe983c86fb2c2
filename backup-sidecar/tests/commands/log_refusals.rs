//! A revision that the change log lacks is refused, and the error names the nearest restorable revisions.

use testbed::{TIMEOUT, programs::Version, s3::Server};

use crate::{
    followed::{Followed, fetch},
    harness::Archive,
    logged::stop,
};

testbed::on_default_version!(in_a_folder, a_damaged_piece_and_another_history_are_refused,);

async fn is_refused(log: &Followed, revision: i64, nearest: &[i64]) -> String {
    let sentence = log.refusal(&["--at", &revision.to_string()]).await;
    let nearest: Vec<_> = nearest.iter().map(ToString::to_string).collect();
    let (problem, advice) = sentence.split_once(". To use ").unwrap_or((&sentence, ""));
    assert!(problem.ends_with(&format!(" {}", nearest.join(" and "))), "{nearest:?}: {sentence}");
    if nearest[0].parse::<i64>().unwrap() < revision {
        assert!(advice.ends_with("--allow-inexact"), "{sentence}");
        let (accepted, _) =
            fetch(&log.archive, &["--at", &revision.to_string(), "--allow-inexact"]).await;
        assert_eq!(accepted["revision"].to_string(), nearest[0]);
    }
    for revision in nearest {
        fetch(&log.archive, &["--at", &revision]).await;
    }
    sentence
}

/// Writes and compacts three revisions. Returns the last revision.
async fn compact(log: &Followed) -> i64 {
    let mut last = 0;
    for value in 0..3 {
        last = log.client.put(b"/plum", &[value]).await.unwrap();
    }
    log.client.compact(last, TIMEOUT).await.unwrap();
    last
}

async fn what_is_before_between_and_after_two_runs_is_refused(log: Followed) {
    let mut ends = Vec::new();
    for value in ["a", "b"] {
        ends.push(compact(&log).await);
        let child = log.begin().await;
        ends.push(log.put("/fig", value).await);
        stop(child).await;
    }
    is_refused(&log, ends[0] - 1, &ends[..1]).await;
    is_refused(&log, ends[1] + 1, &ends[1..3]).await;
    is_refused(&log, ends[3] + 1, &ends[3..]).await;
}

async fn in_a_folder(version: Version) {
    let log = Followed::new(version, Archive::in_a_folder()).await;
    what_is_before_between_and_after_two_runs_is_refused(log).await;
}

#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn in_a_bucket() {
    let server = Server::start().await;
    let log = Followed::new(Version::V3_6, Archive::on(&server, "plums").await).await;
    what_is_before_between_and_after_two_runs_is_refused(log).await;
}

async fn a_damaged_piece_and_another_history_are_refused(version: Version) {
    let mut log = Followed::new(version, Archive::in_a_folder()).await;
    let child = log.begin().await;
    let sound = log.put("/fig", "sound").await;
    stop(child).await;
    // These puts make one large piece. The program reads revisions from the piece before it finds the damage at the
    // end.
    for _ in 0..5 {
        log.client.put(b"/plum", &vec![7; 200_000]).await.unwrap();
    }
    let child = log.command().spawn().unwrap();
    let last = log.put("/fig", "last").await;
    stop(child).await;
    let piece = log.pieces(sound + 1).remove(0);
    let bytes = std::fs::read(&piece).unwrap();
    std::fs::write(&piece, &bytes[..bytes.len() - 1]).unwrap();
    assert!(is_refused(&log, last, &[sound]).await.contains("is damaged"));
    std::fs::write(&piece, bytes).unwrap();

    // The new etcd gets the same keys and versions with other values.
    log.wipe().await;
    for key in ["/fig", "/fig", "/plum"] {
        log.client.put(key.as_bytes(), b"other").await.unwrap();
    }
    // A backup that does not see the log cannot separate itself from it, and neither did those of earlier releases.
    let (folder, hidden) = (piece.ancestors().nth(2).unwrap(), log.archive.scratch("hidden"));
    std::fs::rename(folder, &hidden).unwrap();
    log.archive.take(&log.cluster, &["--reason=before-recovery"]).await;
    std::fs::rename(hidden, folder).unwrap();
    assert!(is_refused(&log, last, &[sound + 1]).await.contains("does not belong to this backup"));
}
