//! After a kill at any point, the next run finishes the restore or starts over.

use std::os::unix::{fs::MetadataExt, process::ExitStatusExt};
use std::path::{Path, PathBuf};

use testbed::{programs::Version, until};

use crate::{
    backup::Stored,
    original::{Contents, Original, Target, contents},
    program::Program,
};

const V: Version = Version::V3_6;

/// With and without etcdutl.
async fn a_kill_at(stage: &str, leaves_a_data_dir: bool) {
    let original = Original::start(V).await;
    let expected: Contents = contents(V, original.place(), &[]);
    let backup = Stored::of(&original).await;
    for etcdutl in [None, Some(V.program("etcdutl"))] {
        let target = Target::new();
        let program = || Program::new(&backup, &target, V).through(etcdutl.as_deref());
        let status = program().dying_at(stage).start().wait().await.unwrap();
        assert_eq!(status.signal(), Some(6), "it goes through the stage {stage}");
        assert_eq!(target.data_dir().exists(), leaves_a_data_dir);
        let working = format!("{}.restoring", target.data_dir().display());
        assert!(Path::new(&working).exists());
        for folder in [Path::new(&working), &target.data_dir()] {
            assert_eq!(open_to_others(folder), [""; 0].map(PathBuf::from));
        }
        let has_ended = async || (!is_in_a_command_line(&working)).then_some(());
        until("no etcdutl outlives it", has_ended).await;

        let report = program().run().await.restored();

        assert_eq!(report.already_restored, leaves_a_data_dir);
        assert!(!Path::new(&working).exists());
        target.check(V, &expected).await;
    }
}

/// All paths below `path` that another user could read or change.
fn open_to_others(path: &Path) -> Vec<PathBuf> {
    let Ok(there) = path.symlink_metadata() else { return Vec::new() };
    let below = std::fs::read_dir(path).into_iter().flatten();
    let mut open: Vec<_> = below.flat_map(|entry| open_to_others(&entry.unwrap().path())).collect();
    open.extend((there.mode() & 0o077 != 0).then(|| path.to_owned()));
    open
}

/// Whether any process has this text in its command line.
pub(crate) fn is_in_a_command_line(text: &str) -> bool {
    let processes = std::fs::read_dir("/proc").unwrap();
    let lines =
        processes.filter_map(|entry| std::fs::read(entry.ok()?.path().join("cmdline")).ok());
    lines.into_iter().any(|line| String::from_utf8_lossy(&line).contains(text))
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_kill_before_the_download_is_made_good() {
    a_kill_at("workspace", false).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_kill_within_the_download_is_made_good() {
    a_kill_at("downloading", false).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_kill_after_the_download_is_made_good() {
    a_kill_at("downloaded", false).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_kill_while_the_directory_is_written_is_made_good() {
    a_kill_at("restoring", false).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_kill_after_the_directory_is_written_is_made_good() {
    a_kill_at("restored", false).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_kill_before_the_rename_is_made_good() {
    a_kill_at("marked", false).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_kill_after_the_rename_is_made_good() {
    a_kill_at("renamed", true).await;
}
