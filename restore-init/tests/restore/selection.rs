//! `run` says if other data than it restores may be meant.

use std::fs;

use testbed::programs::Version;

use crate::{
    backup::Stored,
    original::{Original, Target},
    program::Program,
};

const V: Version = Version::V3_6;

#[tokio::test]
#[ignore = "needs etcd"]
async fn ignored_variables_and_later_data_are_named() {
    let backup = Stored::of(&Original::start(V).await).await;
    let stderr = async |variables: &[(&str, &str)]| {
        let ended = Program::new(&backup, &Target::new(), V).envs(variables).run().await;
        assert_eq!(ended.code, Some(0), "{ended:?}");
        ended.stderr
    };
    let url = backup.url();
    let same = [
        ("ETCD_BACKUP_STORE", &*url),
        ("ETCD_BACKUP_NAMESPACE", "orchard"),
        ("ETCD_BACKUP_CLUSTER", "quince"),
        ("ETCD_BACKUP_UID", "0e1f-77"),
    ];
    assert_eq!(stderr(&same).await, "");
    assert_eq!(stderr(&[("ETCD_BACKUP_UID", ""), ("ETCD_BACKUP_KEY_FILE", "")]).await, "");
    let said = stderr(&same.map(|(name, _)| (name, "other"))).await;
    for (name, _) in same {
        assert!(said.contains(&format!("warning: {name} names other data")), "{said}");
    }

    let later = backup.folder.path().join("v1/orchard/quince/next/snapshots/20261123T000000Z");
    fs::create_dir_all(&later).unwrap();
    fs::write(later.join("data.db.gz"), "not yet copied in full").unwrap();
    let said = stderr(&[]).await;
    assert!(said.contains("orchard/quince/next has a later backup"), "{said}");
}
