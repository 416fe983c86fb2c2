//! Release 23fa460c knows no ancestry, and must still read the backups that record one.

use serde_json::{Value, json};
use testbed::{
    cluster::Cluster,
    programs::{Version, of_release},
};

use crate::{
    harness::{Archive, Run, add_key},
    sidecar::Site,
};

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_backup_with_an_ancestry_is_verified_and_restored_equal() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    cluster.client(0).await.put(b"/fig", b"ripe").await.unwrap();
    for is_encrypted in [false, true] {
        let mut archive = Archive::in_a_folder();
        let site = Site::of(&cluster, &archive, 3600, 5);
        let declined = json!([{"uid": "rehearsal", "revision": 9}]);
        site.change("provenance", json!({"start": {"kind": "empty"}, "declined": declined}));
        if is_encrypted {
            let key_file = archive.scratch("key.txt");
            add_key(&key_file);
            archive.use_keys(Some(&key_file));
            let policy = json!({"backupIntervalInSecond": 3600, "maxBackups": 5, "encryption": {"keySecret": "k"}});
            site.change("policy", policy);
        }
        let running = site.start(&archive, &[]).await;
        site.wait("a backup is stored", |status| status.backups == 1).await;
        running.stop().await;
        let manifest = std::fs::read(archive.file("manifest-")).unwrap();
        let manifest: Value = serde_json::from_slice(&manifest).unwrap();
        assert!(manifest["ancestry"].is_object(), "{manifest}");

        let program = of_release("23fa460c", "etcd-backup-sidecar");
        let [ours, theirs] = ["ours.db", "theirs.db"].map(|name| archive.scratch(name));
        archive.json(&["fetch", "latest", "-o", ours.to_str().unwrap()]).await;
        let fetch = ["fetch", "latest", "--strict", "-o", theirs.to_str().unwrap()];
        for words in [&["verify", "--all"][..], &fetch] {
            let run = Run::of(archive.command_of(&program, words).spawn().unwrap()).await;
            assert_eq!(run.code, Some(0), "{words:?}: {run:?}");
        }
        assert!(std::fs::read(ours).unwrap() == std::fs::read(theirs).unwrap());
    }
}
