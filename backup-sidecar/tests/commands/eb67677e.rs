//! Today's programs understand the `fingerprints` and the `ancestry` that release eb67677e has stored.
//!
//! `tests/golden/eb67677e` must stay as it is. The UID `first` has a backup of revision 3 by `once`. `restored` is a
//! Cluster in the namespace `shop` that began with that backup, and whose user has declined the data of `rehearsal`.

use archive::{
    digest::Digest,
    internal::{Extensions, LiveKey},
    manifest::Manifest,
};

use crate::{
    followed::fetch,
    harness::{Archive, output},
    moments::keys,
};

const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/eb67677e/v1");

fn golden() -> Archive {
    let archive = Archive::in_a_folder();
    output("cp", &["-r", GOLDEN, archive.scratch("").to_str().unwrap()]);
    archive
}

fn extensions(file: &str) -> Extensions {
    let bytes = std::fs::read(golden().file(file)).unwrap();
    Extensions::of(&Manifest::from_bytes("golden", &bytes).unwrap())
}

#[tokio::test]
async fn its_archive_restores_equal_and_without_a_warning() {
    let archive = golden();
    for (namespace, expected) in
        [("--namespace=_", "/fig=green /plum=blue"), ("--namespace=shop", "/fig=ripe /plum=blue")]
    {
        archive.json(&["verify", "--all", namespace]).await;
        let (result, file) = fetch(&archive, &["latest", "--strict", namespace]).await;
        let pairs: Vec<_> = keys(&file)
            .iter()
            // The row that holds a raised revision is no key.
            .filter(|(key, _)| !key.is_empty())
            .map(|(key, (value, ..))| format!("{}={}", key.escape_ascii(), value.escape_ascii()))
            .collect();
        assert_eq!(pairs.join(" "), expected);
        assert_eq!(result["warningCodes"], serde_json::json!([]), "{result}");
    }
}

#[test]
fn its_fingerprints_match_its_keys_and_no_others() {
    let stored = extensions("manifest-0000000000000003").fingerprints.into_valid().unwrap();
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
        assert_eq!(stored.contradict(3, &[key], hash), is_foreign, "{name}={value} at {revision}");
    }
    assert!(
        !stored.rule_out_creation(b"/fig", 2, hash) && !stored.rule_out_creation(b"/plum", 3, hash)
    );
    assert!(stored.rule_out_creation(b"/pear", 2, hash));
}

#[test]
fn its_ancestry_names_the_source_and_the_declined_data() {
    let ancestry = extensions("manifest-000000003b9aca04").ancestry.into_valid().unwrap();
    assert_eq!(ancestry.first_revision, Some(1_000_000_003));
    assert_eq!(ancestry.ancestors.entries().collect::<Vec<_>>(), [("first", 3)]);
    assert_eq!(ancestry.declined.entries().collect::<Vec<_>>(), [("rehearsal", 9)]);
}
