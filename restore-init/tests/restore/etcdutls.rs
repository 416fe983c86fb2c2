//! An etcdutl that is missing, old, or fails.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::PathBuf,
};

use api::init_protocol::restore_report::Fault;
use tempfile::TempDir;
use testbed::{member::send_signal, programs::Version, until};

use crate::{
    backup::Stored,
    killed::is_in_a_command_line,
    original::{Original, Target, contents},
    program::{Ended, Program},
};

const V: Version = Version::V3_6;

/// A script in place of etcdutl; `$real` is the real one.
struct Script(TempDir);

impl Script {
    fn new(text: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let real = V.program("etcdutl");
        let script = Self(folder);
        fs::write(script.path(), format!("#!/bin/sh\nreal={}\n{text}\n", real.display())).unwrap();
        fs::set_permissions(script.path(), Permissions::from_mode(0o755)).unwrap();
        script
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("etcdutl")
    }

    async fn run(&self, backup: &Stored, target: &Target) -> Ended {
        let url = backup.url();
        Program::with_etcdutl(&url, target, &self.path())
            .args(["--namespace=orchard", "--cluster=quince"])
            .env("ETCD_RESTORE_INIT_STALLED_AFTER_MS", "1500")
            .run()
            .await
    }
}

/// The beginning of a script that passes on `version` and `--help` to the real program.
const PASS_QUERIES: &str = "case \"$*\" in version|*--help) exec $real \"$@\";; esac\n";

#[tokio::test]
#[ignore = "needs etcd"]
async fn without_etcdutl_nothing_is_begun() {
    let original = Original::start(V).await;
    let (backup, target) = (Stored::of(&original).await, Target::new());
    for script in [Script::new("exit 1"), Script::new("echo plum")] {
        let report = script.run(&backup, &target).await.failed(3, "NoEtcdutl");
        assert_eq!(report.fault, Some(Fault::Target));
    }
    assert_eq!(target.files(), Vec::<PathBuf>::new());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_etcdutl_that_cannot_raise_revisions_needs_consent() {
    let original = Original::start(V).await;
    let (backup, target) = (Stored::of(&original).await, Target::new());
    let old = Script::new(
        "case \"$*\" in *--help) $real \"$@\" | grep -v bump;; *) exec $real \"$@\";; esac",
    );
    assert!(
        old.run(&backup, &target).await.failed(3, "Doubtful").message.ends_with("--keep-revisions")
    );
    let program = Program::with_etcdutl(&backup.url(), &target, &old.path());
    let flags = ["--namespace=orchard", "--cluster=quince", "--strict=false"];
    let report = program.args(flags).run().await.restored();
    assert_eq!(report.bumped_revision, None);
    assert!(report.message.contains("cannot bump revisions"), "{}", report.message);
    target.check(V, &contents(V, original.place(), &[])).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn what_a_failing_etcdutl_says_is_passed_on() {
    let original = Original::start(V).await;
    let (backup, target) = (Stored::of(&original).await, Target::new());
    let failing = Script::new(&format!("{PASS_QUERIES}echo 'Error: worms' >&2; exit 7"));
    let report = failing.run(&backup, &target).await.failed(1, "EtcdutlFailed");
    assert!(report.message.contains("Error: worms"), "{}", report.message);
    assert_eq!(target.files(), Vec::<PathBuf>::new());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_etcdutl_that_stands_still_is_ended() {
    let original = Original::start(V).await;
    let (backup, target) = (Stored::of(&original).await, Target::new());
    let still = Script::new(&format!("{PASS_QUERIES}exec sleep 1000"));
    let report = still.run(&backup, &target).await.failed(1, "EtcdutlStalled");
    assert_eq!(report.fault, Some(Fault::Disk));
    assert_eq!(target.files(), Vec::<PathBuf>::new());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_signal_while_etcdutl_works_leaves_nothing_behind() {
    let original = Original::start(V).await;
    let (backup, target) = (Stored::of(&original).await, Target::new());
    // This child of the script creates files until it is killed.
    let busy = format!(
        "{PASS_QUERIES}mkdir -p \"$5/member\"; while :; do : > \"$5/member/$((n += 1))\"; done"
    );
    let busy = Script::new(&busy);
    for (signal, code) in [("TERM", 143), ("INT", 130)] {
        let program = Program::with_etcdutl(&backup.url(), &target, &busy.path());
        let mut program = program.args(["--namespace=orchard", "--cluster=quince"]);
        let child = program.start();
        until("etcdutl is at work", async || (target.files().len() > 9).then_some(())).await;

        send_signal(child.id().unwrap(), signal);

        assert_eq!(program.end(child).await.code, Some(code));
        assert_eq!(target.files(), Vec::<PathBuf>::new());
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_etcdutl_does_not_outlive_the_program() {
    let original = Original::start(V).await;
    let (backup, target) = (Stored::of(&original).await, Target::new());
    let seconds = format!("1000.{}", std::process::id());
    let busy = Script::new(&format!("{PASS_QUERIES}exec sleep {seconds}"));
    let program = Program::with_etcdutl(&backup.url(), &target, &busy.path());
    let mut program = program.args(["--namespace=orchard", "--cluster=quince"]);
    let mut child = program.start();
    until("etcdutl runs", async || is_in_a_command_line(&seconds).then_some(())).await;

    child.kill().await.unwrap();

    until("etcdutl ends", async || (!is_in_a_command_line(&seconds)).then_some(())).await;
}
