//! Which versions of etcd get their data directory without etcdutl.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::PathBuf,
};

use tempfile::TempDir;
use testbed::programs::Version;

use crate::{
    backup::Stored,
    original::{Original, Target, contents},
    program::{Ended, Program},
};

const V: Version = Version::V3_7;

/// Stand-ins that report these versions. etcdutl is otherwise the real one.
fn installed(etcd: Option<&str>, etcdutl: Option<&str>) -> TempDir {
    let (folder, real) = (tempfile::tempdir().unwrap(), V.program("etcdutl"));
    let etcd = etcd.map(|version| ("etcd", format!("echo 'etcd Version: {version}'")));
    let etcdutl = etcdutl.map(|version| {
        let answer = format!("[ $1 = version ] && echo 'etcdutl version: {version}' && exit");
        ("etcdutl", format!("{answer}\nexec {} \"$@\"", real.display()))
    });
    for (name, text) in etcd.into_iter().chain(etcdutl) {
        let path = folder.path().join(name);
        fs::write(&path, format!("#!/bin/sh\n{text}\n")).unwrap();
        fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
    }
    folder
}

async fn restore(backup: &Stored, target: &Target, programs: &TempDir) -> Ended {
    Program::new(backup, target, V).only_with(programs.path()).run().await
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn only_an_unknown_version_goes_through_etcdutl() {
    let original = Original::start(V).await;
    let (backup, expected) = (Stored::of(&original).await, contents(V, original.place(), &[]));
    for (etcd, etcdutl, is_used) in [
        (Some("3.8.0"), Some("3.8.0"), true),
        (None, Some("3.7.0-rc.1"), true),
        (Some("3.7.9"), Some("3.8.0"), false),
        (None, Some("3.7.9"), false),
        (None, None, false),
    ] {
        let target = Target::new();
        let ended = restore(&backup, &target, &installed(etcd, etcdutl)).await;
        assert_eq!(ended.waited["etcdutl"].is_number(), is_used, "{etcd:?} {etcdutl:?} {ended:?}");
        ended.restored();
        target.check(V, &expected).await;
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_unknown_version_without_etcdutl_and_an_older_version_are_refused() {
    let original = Original::start(V).await;
    let (backup, target) = (Stored::of(&original).await, Target::new());
    let of_unknown = Stored::of_bytes(&original.snapshot(), "3.7.0-rc.1", |_| {}).await;
    for (backup, etcd, reason, words) in [
        (&backup, Some("3.8.0"), "NoEtcdutl", "etcd 3.8.0 needs etcdutl"),
        (&of_unknown, None, "NoEtcdutl", "etcd 3.7.0-rc.1 needs etcdutl"),
        (&backup, Some("3.6.16"), "IncompatibleVersion", "this is etcd 3.6.16"),
    ] {
        let report = restore(backup, &target, &installed(etcd, None)).await.failed(3, reason);
        assert!(report.message.contains(words), "{}", report.message);
        assert_eq!(target.files(), Vec::<PathBuf>::new());
    }
}
