//! Today's programs restore what release 28d06b8e has stored.

use crate::{
    followed::fetch,
    harness::{Archive, output},
    moments::keys,
};

const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/28d06b8e/v1");

/// `tests/golden/28d06b8e` must stay as it is. The UID `first` has a backup of revision 2. `restored` succeeds it, with a
/// stored verdict, a backup that has `lineage` and `authRevision`, and three changes in its log.
#[tokio::test]
async fn its_archive_restores_equal_and_its_verdict_counts() {
    let archive = Archive::in_a_folder();
    output("cp", &["-r", GOLDEN, archive.scratch("").to_str().unwrap()]);
    archive.json(&["verify", "--all"]).await;
    for (moment, expected) in [
        ("2", "/fig=green"),
        ("1000000002", "/fig=green"),
        ("1000000004", "/fig=ripe /plum=blue"),
        ("latest", "/plum=blue"),
    ] {
        let (result, file) = fetch(&archive, &["--at", moment, "--strict"]).await;
        let pairs: Vec<_> = keys(&file)
            .iter()
            // The row that holds a raised revision is no key.
            .filter(|(key, _)| !key.is_empty())
            .map(|(key, (value, ..))| format!("{}={}", key.escape_ascii(), value.escape_ascii()))
            .collect();
        assert_eq!(pairs.join(" "), expected);
        assert_eq!(result["warningCodes"], serde_json::json!([]), "{result}");
    }

    let manifest = std::fs::read(archive.file("manifest-000000003b9aca02")).unwrap();
    let manifest = archive::manifest::Manifest::from_bytes("golden", &manifest).unwrap();
    assert_eq!(manifest.auth_revision(), Some(3));

    std::fs::remove_file(archive.file("succession-")).unwrap();
    let (result, _) = fetch(&archive, &["latest"]).await;
    assert_eq!(result["warningCodes"], serde_json::json!(["UnrelatedEtcd"]), "{result}");
}
