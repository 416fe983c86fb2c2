//! A restore by root for an etcd that runs as another user.

use std::{
    fs,
    os::unix::fs::{MetadataExt, chown},
};

use testbed::{cluster::Cluster, programs::Version};

use crate::{
    backup::Stored,
    original::{Original, Target},
    program::Program,
};

#[tokio::test]
#[ignore = "needs etcd and root"]
async fn an_empty_data_directory_keeps_its_owner() {
    let version = Version::V3_6;
    let backup = Stored::of(&Original::of(version, Cluster::start(version, 1).await)).await;
    let target = Target::new();
    let [printed, _] = Program::new(&backup, &target, version).output_texts().await;
    assert!(printed.contains("chown -R USER"), "{printed}");

    for etcdutl in [None, Some(version.program("etcdutl"))] {
        let target = Target::new();
        fs::create_dir(target.data_dir()).unwrap();
        chown(target.data_dir(), Some(4711), Some(4712)).unwrap();
        Program::new(&backup, &target, version).through(etcdutl.as_deref()).run().await.restored();
        for file in target.files() {
            let found = file.metadata().unwrap();
            assert_eq!((found.uid(), found.gid()), (4711, 4712), "{}", file.display());
        }
    }
}
