//! Every command that reads a snapshot file with a CORRUPT alarm says so, also after an import.

use std::fs::File;

use snapshot::build::Builder;

use crate::harness::Archive;

/// A snapshot of the members 7 and 8, with a CORRUPT alarm for this ID.
fn with_alarm(archive: &Archive, id: u8) -> String {
    let path = archive.scratch("alarm.db");
    let file = File::options().read(true).write(true).create_new(true).open(&path).unwrap();
    let mut builder = Builder::new(file, 4096).unwrap();
    builder.bucket(b"alarm").unwrap();
    builder.row(&[0x08, id, 0x10, 2], b"").unwrap();
    builder.bucket(b"key").unwrap();
    builder.bucket(b"members").unwrap();
    builder.row(b"7", br#"{"id":7}"#).unwrap();
    builder.row(b"8", br#"{"id":8}"#).unwrap();
    builder.bucket(b"meta").unwrap();
    builder.finish().unwrap();
    path.display().to_string()
}

#[tokio::test]
async fn an_alarm_for_a_member_is_mentioned_and_a_freeze_is_not() {
    for (id, is_mentioned) in [(8, true), (0, true), (9, false)] {
        let archive = Archive::in_a_folder();
        let file = with_alarm(&archive, id);
        for words in [
            &["verify", "--file", &file][..],
            &["show", "--file", &file],
            &["keys", "--file", &file],
            &["history", "/fig", "--file", &file],
            &["import", &file, "--cluster=old"],
            &["verify", "latest"],
            &["show", "latest"],
            &["keys"],
        ] {
            let run = archive.run(words).await;
            assert_eq!(run.code, Some(0), "{words:?}: {run:?}");
            assert_eq!(
                run.stderr.contains("CORRUPT alarm"),
                is_mentioned,
                "{id} {words:?}: {run:?}"
            );
        }
    }
}

#[tokio::test]
async fn fetch_says_how_to_disarm_an_alarm_that_etcdutl_would_keep() {
    let archive = Archive::in_a_folder();
    let (file, output) = (with_alarm(&archive, 9), archive.scratch("out.db"));
    let run = archive.run(&["fetch", "--file", &file, "-o", output.to_str().unwrap()]).await;
    assert!(run.code == Some(0) && run.stderr.contains("etcdctl alarm disarm"), "{run:?}");
}
