//! A volume that does not answer, as a network volume without its server.

use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use archive::stores::files::Files;
use archive::stores::{Span, Store, Timeouts};
use futures::TryStreamExt;
use testbed::within;

use crate::suite::key;

/// A file system whose server answers no request. Dropping it ends all waiting calls.
struct Hung<'a> {
    folder: &'a Path,
    server: Option<File>,
}

impl<'a> Hung<'a> {
    fn mount(folder: &'a Path) -> Self {
        let server = File::options().read(true).write(true).open("/dev/fuse").unwrap();
        let options = "fd=0,rootmode=40000,user_id=0,group_id=0";
        let mut mount = Command::new("mount");
        mount.args(["-i", "-t", "fuse", "-o", options, "hung"]).arg(folder);
        let mounted = mount.stdin(server.try_clone().unwrap()).status().unwrap();
        assert!(mounted.success(), "cannot mount a file system of FUSE: run this test as root");
        Self { folder, server: Some(server) }
    }
}

impl Drop for Hung<'_> {
    fn drop(&mut self) {
        self.server = None;
        Command::new("umount").arg(self.folder).status().unwrap();
    }
}

/// Checks that the call ends with a timeout, and does not block the test's only thread.
async fn times_out<T>(what: &str, call: impl Future<Output = archive::Result<T>>) {
    let error = within(what, call).await.map(drop).unwrap_err();
    assert_eq!(error.reason(), "Timeout", "{what}: {error}");
}

#[tokio::test]
#[ignore = "needs mount"]
async fn a_volume_that_hangs_times_out_and_blocks_nothing_else() {
    let folder = tempfile::tempdir().unwrap();
    let timeouts = Timeouts { call: Duration::from_millis(200), ..Timeouts::default() };
    let store = Files::open(folder.path(), timeouts).await.unwrap();
    let volume = Hung::mount(folder.path());
    let key = key("v1/a/data");

    times_out("opening", Files::open(folder.path(), timeouts)).await;
    times_out("a look", store.head(&key)).await;
    times_out("reading", store.get(&key, Span::ALL)).await;
    times_out("a list", store.list(&key).try_collect::<Vec<_>>()).await;
    times_out("writing", store.put_if_absent(&key, "plums".into(), None)).await;
    times_out("an upload", store.begin_upload(&key, None)).await;
    times_out("deleting", store.delete(&key)).await;
    drop(volume);
}
