//! Today's programs restore what release af83306d has stored. It and 23fa460c restore what they store.

use std::path::Path;

use crate::{
    followed::fetch,
    harness::{Archive, output},
    moments::keys,
};

const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden");

/// `tests/golden/af83306d` must stay as it is. The UID `first` has a backup of revision 2. `restored` follows it, with a
/// backup that has an attachment, and three changes in its log.
#[tokio::test]
async fn its_archive_restores_equal_and_without_a_warning() {
    let mut archive = Archive::in_a_folder();
    output("cp", &["-r", &format!("{GOLDEN}/af83306d/v1"), archive.scratch("").to_str().unwrap()]);
    archive.use_keys(Some(&Path::new(GOLDEN).join("encrypted/key.txt")));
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
    let folder = archive.scratch("files");
    archive.json(&["fetch", "latest", "--files-to", folder.to_str().unwrap()]).await;
    assert_eq!(std::fs::read(folder.join("token")).unwrap(), b"quince");
}

mod released {
    use testbed::programs::{Version, of_release};
    use testbed::until;

    use crate::{
        followed::Followed,
        harness::{Archive, Run},
        logged::stop,
        moments::{keys, keys_at},
    };

    const SIDECAR: &str = "etcd-backup-sidecar";

    #[tokio::test]
    #[ignore = "runs with --all"]
    async fn it_verifies_copies_prunes_and_restores_what_we_write() {
        reads_what_we_write("af83306d").await;
    }

    #[tokio::test]
    #[ignore = "runs with --all"]
    async fn the_last_release_without_fingerprints_does_so_too() {
        reads_what_we_write("23fa460c").await;
    }

    async fn reads_what_we_write(release: &str) {
        let old = async |archive: &Archive, program: &str, words: &[&str]| {
            let mut command = archive.command_of(&of_release(release, program), words);
            let run = Run::of(command.spawn().unwrap()).await;
            assert_eq!(run.code, Some(0), "{words:?}: {run:?}");
        };
        let (log, key_file, _) = Followed::encrypted(Version::V3_6).await;
        let (first, mut far) = (&log.archive, Archive::in_a_folder());
        far.use_keys(Some(&key_file));
        // After another etcd, the archive also records how the two are related.
        let earlier = Followed::in_a_folder().await;
        first.take(&earlier.cluster, &[]).await;
        let token = first.scratch("token");
        std::fs::write(&token, "quince").unwrap();
        let child =
            log.command().arg(format!("--attach=token={}", token.display())).spawn().unwrap();
        let has_record = || first.has_record("succession-");
        until("the relation is stored", async || has_record().then_some(())).await;
        let last = log.put("/plum", "blue").await;
        stop(child).await;

        old(first, SIDECAR, &["copy", "--to", far.url()]).await;
        for archive in [first, &far] {
            old(archive, SIDECAR, &["verify", "--all"]).await;
            old(archive, SIDECAR, &["prune", "--keep-last=1"]).await;
            let [data, files] = ["data", "files"].map(|name| archive.scratch(name));
            let target = format!("--data-dir={}", data.display());
            let run = ["run", "--from", archive.url(), "--cluster=kv", "--keep-revisions", &target];
            old(archive, "etcd-restore-init", &run).await;
            assert_eq!(
                keys(&data.join("member/snap/db")),
                keys_at(&log.client, last).await.unwrap()
            );
            old(archive, SIDECAR, &["fetch", "latest", "--files-to", files.to_str().unwrap()])
                .await;
            assert_eq!(std::fs::read(files.join("token")).unwrap(), b"quince");
        }
    }
}
