//! Restores of encrypted and damaged files, and for etcd 3.4.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use api::init_protocol::drill::DrillResult;
use encryption::Keys;
use testbed::programs::Version;
use tokio::process::Command;

use crate::{
    backup::Stored,
    drills,
    original::{Original, Target, contents},
    program::{Program, path_with},
};

const V: Version = Version::V3_6;

fn drill(file: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_etcd-restore-init"));
    command.args(["drill", "--json", "--from", file]).env("PATH", path_with(V)).kill_on_drop(true);
    command
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_encrypted_file_is_restored_with_its_key_and_delta_snapshots_are_named() {
    let original = Original::start(V).await;
    let (folder, target) = (tempfile::tempdir().unwrap(), Target::new());
    let [file, key, delta] = ["Full.age", "key", "Incr-00000300-00000999-1798000000"]
        .map(|name| folder.path().join(name).display().to_string());
    fs::write(&key, Keys::generate()).unwrap();
    let keys = Keys::read(key.as_ref()).unwrap();
    let encrypted = keys.encrypt(keys.current().unwrap(), "any path", &original.snapshot());
    fs::write(&file, encrypted.unwrap()).unwrap();
    fs::write(&delta, "[]").unwrap();

    let refused = Program::from(&file, &target, V).run().await.failed(2, "BadInput");
    assert!(refused.message.contains("--key-file"), "{refused:?}");
    let program = || Program::from(&file, &target, V).args(["--key-file", &key]);
    let refused = program().run().await.failed(3, "Inexact");
    assert!(refused.message.contains("reach revision 999,"), "{refused:?}");
    let run = async || program().args(["--allow-inexact"]).run().await;
    let ended = run().await;
    assert!(ended.stderr.contains("reach revision 999,"), "{ended:?}");
    ended.restored();
    assert_eq!(run().await.code, Some(0));
    target.check(V, &contents(V, original.place(), &[])).await;
    fs::remove_file(delta).unwrap();
    drills::run(drill(&file).args(["--key-file", &key]), DrillResult::Proven).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_database_with_one_meta_page_is_restored_only_with_consent() {
    let original = Original::start(V).await;
    let mut database = original.snapshot();
    database.truncate(database.len() - 32);
    database[..1024].fill(0);
    let (file, target) = (tempfile::NamedTempFile::new().unwrap(), Target::new());
    let path = file.path().to_str().unwrap();
    fs::write(path, database).unwrap();

    let refused = Program::from(path, &target, V).run().await;
    assert!(refused.code == Some(3) && refused.stderr.contains("--allow-inexact"), "{refused:?}");
    assert!(target.files().is_empty());
    let report = Program::from(path, &target, V).args(["--allow-inexact"]).run().await.restored();
    assert!(report.message.contains("meta page 0 is lost"), "{report:?}");
    assert_eq!(Program::from(path, &target, V).run().await.code, Some(3));
    target.check(V, &contents(V, original.place(), &[])).await;
    drills::run(&mut drill(path), DrillResult::Disproven).await;
}

fn script(path: &Path, text: &str) {
    fs::write(path, format!("#!/bin/sh\n{text}\n")).unwrap();
    fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
}

/// The stand-in has the answers of 3.4's etcdctl, and lets etcdutl do the work.
#[tokio::test]
#[ignore = "needs etcd"]
async fn etcd_3_4_is_restored_by_its_etcdctl() {
    let version = Version::V3_5;
    let original = Original::start(version).await;
    let backup = Stored::of_bytes(&original.snapshot(), "3.4.23", |manifest| {
        manifest.source.cluster_version = Some("3.4.0".to_owned());
    })
    .await;
    let (programs, target) = (tempfile::tempdir().unwrap(), Target::new());
    let run = async || {
        let program = Program::new(&backup, &target, version).only_with(programs.path());
        program.env("ETCDCTL_API", "2").run().await
    };
    script(&programs.path().join("etcd"), "echo 'etcd Version: 3.4.23'");
    let refused = run().await.failed(3, "NoEtcdutl");
    assert!(refused.message.contains("needs the etcdctl of 3.4"), "{refused:?}");

    let etcdctl = format!(
        "[ \"$ETCDCTL_API\" = 2 ] && exit 3\n\
         case \"$*\" in version) echo 'etcdctl version: 3.4.23';; *--help) ;; *) exec {} \"$@\";; esac",
        version.program("etcdutl").display()
    );
    script(&programs.path().join("etcdctl"), &etcdctl);
    assert!(run().await.failed(3, "Doubtful").message.ends_with("pass --keep-revisions"));
    let program = Program::new(&backup, &target, version).only_with(programs.path());
    program.env("ETCDCTL_API", "2").args(["--keep-revisions"]).run().await.restored();
    target.check(version, &contents(version, original.place(), &[])).await;
}
