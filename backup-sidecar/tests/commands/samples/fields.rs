//! The fields and records in the samples still mean what they meant to the release that stored them.

use std::fs;

use archive::base::digest::Digest;
use archive::formats::manifest::{LiveKey, Manifest};
use serde_json::json;

use super::{backups, stored};
use crate::followed::fetch;

fn manifest(folder: &str, file: &str) -> Manifest {
    Manifest::from_bytes(folder, &fs::read(stored(folder).file(file)).unwrap()).unwrap()
}

#[test]
fn the_revision_of_the_users_is_read() {
    assert_eq!(manifest("28d06b8e", "manifest-000000003b9aca02").auth_revision.valid(), Some(&3));
}

/// With that file, the sample restores without a warning.
#[tokio::test]
async fn a_stored_verdict_counts() {
    let archive = stored("28d06b8e");
    fs::remove_file(archive.file("succession-")).unwrap();
    let (result, _) = fetch(&archive, &["latest", "--strict=false"]).await;
    assert_eq!(result["warningCodes"], json!(["UnrelatedEtcd"]), "{result}");
}

/// Up to 0.1.2, a failed drill has left two records.
#[tokio::test]
async fn either_record_of_a_failed_drill_marks_its_backup() {
    for other in ["disproven-", "damaged-"] {
        let archive = stored("2170df61-serve");
        fs::remove_file(archive.file(other)).unwrap();
        assert_eq!(backups(&archive).await, "8 verified, 6 damaged, 4 kept, 2", "without {other}");
    }
}

/// Up to 0.1.2, the backup that a change log begins with has had a marker in the year 9997 or 9998.
#[tokio::test]
async fn a_hold_keeps_no_backup() {
    for (folder, hold) in [("eb27553c-follow", "wanted-9998"), ("2170df61-serve", "wanted-9997")] {
        let archive = stored(folder);
        assert!(archive.has_record(hold));
        fs::remove_dir_all(archive.file("run.json").ancestors().nth(2).unwrap()).unwrap();
        archive.json(&["prune", "--keep-last=1"]).await;
        assert_eq!(backups(&archive).await, "8 verified, 4 kept", "{folder}");
    }
}

#[test]
fn fingerprints_match_their_keys_and_no_others() {
    let sample =
        manifest("eb67677e", "manifest-0000000000000003").fingerprints.into_valid().unwrap();
    let hash = |bytes: &[u8]| Some(Digest::of(bytes));
    for (name, revision, value, is_foreign) in [
        ("/fig", 2, "green", false),
        ("/plum", 3, "blue", false),
        ("/fig", 2, "ripe", true),
        ("/fig", 3, "green", true),
        ("/pear", 2, "green", true),
    ] {
        let key = LiveKey {
            name: name.into(),
            create_revision: revision,
            mod_revision: revision,
            value: Some(Digest::of(value.as_bytes())),
        };
        assert_eq!(sample.contradict(3, &[key], hash), is_foreign, "{name}={value} at {revision}");
    }
    assert!(
        !sample.rule_out_creation(b"/fig", 2, hash) && !sample.rule_out_creation(b"/plum", 3, hash)
    );
    assert!(sample.rule_out_creation(b"/pear", 2, hash));
}

#[test]
fn an_ancestry_names_the_source_and_the_declined_data() {
    let ancestry = manifest("eb67677e", "manifest-000000003b9aca04").ancestry.into_valid().unwrap();
    assert_eq!(ancestry.first_revision, Some(1_000_000_003));
    assert_eq!(ancestry.ancestors.entries().collect::<Vec<_>>(), [("first", 3)]);
    assert_eq!(ancestry.declined.entries().collect::<Vec<_>>(), [("rehearsal", 9)]);
}
