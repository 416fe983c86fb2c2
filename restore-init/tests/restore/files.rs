//! Restores from a snapshot file.

use testbed::{on_each_version, programs::Version};

use crate::{
    original::{Original, Target, contents},
    program::Program,
};

on_each_version!(a_snapshot_and_a_members_own_file_come_back_as_they_were);

async fn a_snapshot_and_a_members_own_file_come_back_as_they_were(version: Version) {
    let original = Original::start(version).await;
    let (before, snapshot) = (contents(version, original.place(), &[]), original.snapshot());
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    for (bytes, has_checksum) in [(&snapshot, true), (&original.own_file(), false)] {
        std::fs::write(path, bytes).unwrap();
        let target = Target::new();
        let ended = Program::from(path, &target, version).run().await;
        assert_eq!(ended.stderr.contains("has no checksum"), !has_checksum, "{ended:?}");
        ended.restored();
        std::fs::write(path, b"another file").unwrap();
        Program::from(path, &target, version).run().await.failed(3, "DataDirNotEmpty");
        target.check(version, &before).await;
    }

    let target = Target::new();
    // With --cluster it must be a store, whose backups can be authenticated.
    let as_store = Program::from(path, &target, version).args(["--cluster=quince"]).run().await;
    assert!(as_store.code != Some(0) && as_store.stderr.contains("is a file"), "{as_store:?}");
    std::fs::write(path, &snapshot[..snapshot.len() / 2]).unwrap();
    let report = Program::from(path, &target, version).run().await.failed(2, "BadInput");
    assert!(report.message.contains("is truncated"), "{report:?}");
    assert!(target.files().is_empty());
}
