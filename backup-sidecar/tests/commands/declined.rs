//! A rehearsal has backed up under production's name, and production has declined its data.

use std::fs;

use serde_json::{Value, json};

use crate::{
    followed::fetch,
    harness::{Archive, Run, output},
};

const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/eb67677e/v1");
const PRODUCTION: u64 = 1_000_000_004;
const REHEARSAL: u64 = 2_000_000_005;

/// Production has the UID `restored`, and has declined the rehearsal up to the revision `declined`. Its backup is of
/// 16:15, and the rehearsal's is of `hour`.
fn rehearsed(declined: u64, hour: u8, has_ancestry: bool) -> Archive {
    let archive = Archive::in_a_folder();
    output("cp", &["-r", GOLDEN, archive.scratch("").to_str().unwrap()]);
    let file = archive.file("manifest-000000003b9aca04");
    let mut manifest: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    manifest["ancestry"]["declined"]["rehearsal"] = json!(declined);
    fs::write(&file, manifest.to_string()).unwrap();

    let start = format!("20270104T{hour}0000Z");
    manifest["id"] = json!(format!("{REHEARSAL:016x}-{start}"));
    manifest["cluster"]["uid"] = json!("rehearsal");
    manifest["revision"] = json!(REHEARSAL);
    manifest["started"] = json!(format!("2027-01-04T{hour}:00:00Z"));
    manifest["finished"] = manifest["started"].clone();
    manifest["lineage"] = json!({"began": manifest["id"]});
    manifest["ancestry"] =
        json!({"ancestors": {"restored": PRODUCTION - 1}, "firstRevision": REHEARSAL - 1});
    if !has_ancestry {
        manifest.as_object_mut().unwrap().remove("ancestry");
    }
    let folder = archive.scratch(&format!("v1/shop/kv/rehearsal/snapshots/{start}"));
    fs::create_dir_all(&folder).unwrap();
    fs::copy(file.with_file_name("data.db.gz"), folder.join("data.db.gz")).unwrap();
    fs::write(folder.join(format!("manifest-{REHEARSAL:016x}.json")), manifest.to_string())
        .unwrap();
    archive
}

async fn export(archive: &Archive, more: &[&str]) -> Run {
    let words = ["export", "--namespace=shop", "--cluster=kv", "--trust-store"];
    archive.run(&[&words[..], more].concat()).await
}

#[tokio::test]
async fn the_rebuild_command_and_fetch_pass_over_a_declined_rehearsal() {
    for (hour, has_ancestry) in [(15, true), (15, false), (17, true), (17, false)] {
        let archive = rehearsed(REHEARSAL, hour, has_ancestry);
        let checked = export(&archive, &["--check"]).await;
        assert!(checked.stderr.contains("check passed"), "{checked:?}");

        let file = archive.scratch("kv.yaml");
        let run = export(&archive, &["--output", file.to_str().unwrap()]).await;
        assert!(run.code == Some(0) && !run.stderr.contains("rehearsal"), "{run:?}");
        let objects: Vec<Value> =
            serde_saphyr::from_multiple(&fs::read_to_string(file).unwrap()).unwrap();
        assert_eq!(objects.last().unwrap()["spec"]["restore"]["location"]["uid"], "restored");

        let (fetched, _) = fetch(&archive, &["latest", "--namespace=shop"]).await;
        assert_eq!(fetched["revision"], PRODUCTION, "{fetched}");
        assert_eq!(fetched["warningCodes"], json!([]), "{fetched}");
    }
}

#[tokio::test]
async fn the_rebuild_command_refuses_if_the_rehearsal_has_written_since() {
    for hour in [15, 17] {
        let run = export(&rehearsed(REHEARSAL - 1, hour, true), &["--check"]).await;
        assert!(run.fails(1).contains("--uid"), "{run:?}");
    }
}

const SAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden");
/// Samples with the UID `0e1f-77`, and the folder and manifest of their first backup.
const PLAIN: [&str; 3] = ["archive", "20261226T182128Z", "0000000000000004"];
const ENCRYPTED: [&str; 3] = ["encrypted", "20261227T060050Z", "0000000000000002"];

/// Adds an earlier cluster to the sample `production`, which declines it up to `declined`. That cluster's only backup is
/// an edited copy of the given one.
fn declined_by_other(
    production: &str,
    [sample, time, revision]: [&str; 3],
    declined: u64,
) -> Archive {
    let archive = Archive::in_a_folder();
    let stored = format!("{SAMPLES}/{production}/v1");
    output("cp", &["-r", &stored, archive.scratch("").to_str().unwrap()]);
    let original = format!("{SAMPLES}/{sample}/v1/shop/kv/0e1f-77/snapshots/{time}");
    let folder = archive.scratch("v1/shop/kv/other/snapshots/20261201T000000Z");
    fs::create_dir_all(folder.parent().unwrap()).unwrap();
    output("cp", &["-r", &original, folder.to_str().unwrap()]);

    let file = folder.join(format!("manifest-{revision}.json"));
    let mut manifest: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    manifest["id"] = json!(format!("{revision}-20261201T000000Z"));
    manifest["cluster"]["uid"] = json!("other");
    manifest["started"] = json!("2026-12-01T00:00:00Z");
    manifest["finished"] = manifest["started"].clone();
    manifest["ancestry"] = json!({"declined": {"0e1f-77": declined}, "firstRevision": 1});
    fs::write(&file, manifest.to_string()).unwrap();
    archive
}

#[tokio::test]
async fn a_change_log_counts_only_beyond_the_declined_revision() {
    // The sample's last backup has revision 7, and its log goes on to 10.
    for (declined, uid, revision) in [(7, "0e1f-77", 10), (10, "other", 4)] {
        let archive = declined_by_other("archive", PLAIN, declined);
        let run = export(&archive, &["--check", "--secrets-only"]).await;
        assert!(run.stderr.contains(&format!("passed: the backups of UID {uid} ")), "{run:?}");
        let (fetched, _) = fetch(&archive, &["latest", "--namespace=shop"]).await;
        assert_eq!(fetched["revision"], revision, "{fetched}");
    }
}

#[tokio::test]
async fn a_manifest_that_is_not_authentic_declines_nothing() {
    let key = format!("--key-file={SAMPLES}/encrypted/key.txt");
    for forged in [PLAIN, ENCRYPTED] {
        let archive = declined_by_other("encrypted", forged, 99);
        let run = export(&archive, &["--check", "--secrets-only", &key]).await;
        assert!(run.stderr.contains("passed: the backups of UID 0e1f-77 "), "{run:?}");
        let (fetched, _) = fetch(&archive, &["latest", "--namespace=shop", &key]).await;
        assert_eq!(fetched["time"], "2026-12-27T06:00:56Z", "{fetched}");
    }
}
