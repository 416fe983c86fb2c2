//! Backups from a sidecar, with connections that break.

use std::{path::PathBuf, sync::Arc, time::Duration};

use api::init_protocol::restore_report::Fault;
use testbed::{member::send_signal, programs::Version};
use tokio::sync::Notify;

use crate::{
    backup::Stored,
    original::{Original, Target, contents},
    program::Program,
    sidecar::{Answer, DAMAGED_ID, Sidecar},
};

const V: Version = Version::V3_6;

async fn stored() -> Stored {
    Stored::of(&Original::start(V).await).await
}

/// The sidecar lists a newer backup that is damaged, so the latest state is inexact. Like the operator, this names the
/// number, which saves a listing.
pub(crate) fn program(sidecar: &Sidecar, target: &Target) -> Program {
    exact(sidecar, target).args(["--allow-inexact", "--bump-revision=1000000000"])
}

pub(crate) fn exact(sidecar: &Sidecar, target: &Target) -> Program {
    let tls = sidecar.tls.path().to_str().unwrap();
    Program::from(&sidecar.url, target, V).args(["--tls-dir", tls])
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_newest_backup_comes_from_the_sidecar() {
    let original = Original::start(V).await;
    let (backup, target) = (Stored::of(&original).await, Target::new());
    let sidecar = Sidecar::start(&backup, []).await;

    let ended = program(&sidecar, &target).run().await;

    let passed_over = format!("the newer backup {DAMAGED_ID} was skipped: it has worms");
    assert!(ended.stderr.contains(&passed_over), "{}", ended.stderr);
    let report = ended.restored();
    assert_eq!(report.manifest_digest, Some(backup.digest.to_string()));
    let id = backup.id();
    let list = "/v1/backups?limit=4000";
    let pages = [list.to_owned(), format!("{list}&page=1-7f")];
    let (manifest, log) = (format!("/v1/backups/{id}/manifest"), "/v1/log".to_owned());
    let asked = [&pages[..], &[manifest, log, data(&backup, 0)]].concat();
    assert_eq!(sidecar.asked(), asked);
    target.check(V, &contents(V, original.place(), &[])).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_second_restore_from_the_sidecar_continues_above_the_first() {
    let sidecar = Sidecar::start(&stored().await, []).await;
    let mut revisions = Vec::new();
    for target in [Target::new(), Target::new()] {
        let report = exact(&sidecar, &target).args(["--allow-inexact"]).run().await.restored();
        revisions.push(report.bumped_revision.unwrap());
    }
    assert_eq!(revisions[1], revisions[0] + 1_000_000_000);
}

fn data(backup: &Stored, from: usize) -> String {
    format!("/v1/backups/{}/data@{from}", backup.id())
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_broken_connection_is_taken_up_where_it_broke() {
    let (backup, target) = (stored().await, Target::new());
    let sidecar = Sidecar::start(&backup, [Answer::Broken(400_000), Answer::Broken(300_000)]).await;

    let id = backup.id();
    program(&sidecar, &target).args(["--backup", &id]).run().await.restored();

    let asked = sidecar.asked();
    assert_eq!(asked[1..], [0, 400_000, 700_000].map(|from| data(&backup, from)));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_fault_before_the_first_byte_is_waited_out() {
    let (backup, target) = (stored().await, Target::new());
    let sidecar = Sidecar::start(&backup, []).await;
    sidecar.fail_next(2);
    program(&sidecar, &target).args(["--backup", &backup.id()]).run().await.restored();
    let manifest = format!("/v1/backups/{}/manifest", backup.id());
    assert_eq!(sidecar.asked(), [manifest.clone(), manifest.clone(), manifest, data(&backup, 0)]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_store_that_holds_the_download_up_is_named_in_the_report() {
    let (backup, target) = (stored().await, Target::new());
    let [waits, go_on] = [(); 2].map(|()| Arc::new(Notify::new()));
    let sidecar =
        Sidecar::start(&backup, [Answer::Waiting(500_000, waits.clone(), go_on.clone())]).await;
    let mut slow = program(&sidecar, &target);
    let child = slow.start();
    waits.notified().await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    go_on.notify_one();

    let ended = slow.end(child).await;

    let [store, cpu, disk] = ["store", "cpu", "disk"].map(|it| ended.waited[it].as_f64().unwrap());
    // A lower bound, which a busy machine cannot break.
    assert!(store > 2.0, "{ended:?}");
    assert!((store + cpu + disk - ended.restored().seconds.unwrap()).abs() < 0.01);
    assert!(program(&sidecar, &target).run().await.waited.is_null(), "a second run does nothing");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_unreachable_sidecar_is_no_fault_of_the_backup() {
    let (backup, target) = (stored().await, Target::new());
    let sidecar = Sidecar::start(&backup, []).await;
    let tls = sidecar.tls.path().to_str().unwrap();
    let nobody = Program::from("https://localhost:9", &target, V).args(["--tls-dir", tls]);
    let report = nobody.run().await.failed(1, "Unavailable");
    assert_eq!(report.fault, Some(Fault::Store));
    assert_eq!(target.files(), Vec::<PathBuf>::new());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_certificate_of_another_authority_opens_nothing() {
    let (backup, target) = (stored().await, Target::new());
    let [sidecar, other] = [Sidecar::start(&backup, []).await, Sidecar::start(&backup, []).await];
    for file in ["tls.crt", "tls.key"] {
        std::fs::copy(other.tls.path().join(file), sidecar.tls.path().join(file)).unwrap();
    }
    let report = program(&sidecar, &target).run().await.failed(1, "Unavailable");
    assert_eq!(report.fault, Some(Fault::Store));
    assert_eq!(sidecar.asked(), Vec::<String>::new());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_server_that_the_authority_did_not_sign_gets_no_request() {
    let (backup, target) = (stored().await, Target::new());
    let [sidecar, other] = [Sidecar::start(&backup, []).await, Sidecar::start(&backup, []).await];
    std::fs::copy(other.tls.path().join("ca.crt"), sidecar.tls.path().join("ca.crt")).unwrap();
    program(&sidecar, &target).run().await.failed(1, "Unavailable");
    assert_eq!(sidecar.asked(), Vec::<String>::new());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn what_the_sidecar_says_is_passed_on() {
    let (backup, target) = (stored().await, Target::new());
    let refused = Answer::Refused(403, "the plum was eaten");
    let sidecar = Sidecar::start(&backup, [refused]).await;
    let report = program(&sidecar, &target).run().await.failed(1, "Credentials");
    assert!(report.message.contains("the plum was eaten"), "{}", report.message);
    assert_eq!(report.fault, Some(Fault::Store));
    assert_eq!(target.files(), Vec::<PathBuf>::new());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_that_is_deleted_while_it_is_read_is_reported_as_such() {
    let (backup, target) = (stored().await, Target::new());
    let sidecar = Sidecar::start(&backup, [Answer::Refused(404, "the plum was eaten")]).await;
    let report = program(&sidecar, &target).run().await.failed(3, "BackupDeleted");
    assert!(report.message.contains("deleted while it was being read"), "{}", report.message);
    assert_eq!(report.fault, Some(Fault::Backup));
    assert_eq!(target.files(), Vec::<PathBuf>::new());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_signal_ends_it_at_once_and_leaves_nothing_behind() {
    let (backup, target) = (stored().await, Target::new());
    let [waits, go_on] = [(); 2].map(|()| Arc::new(Notify::new()));
    let waiting = Answer::Waiting(500_000, waits.clone(), go_on);
    let sidecar = Sidecar::start(&backup, [waiting]).await;
    let mut first = program(&sidecar, &target);
    let child = first.start();
    waits.notified().await;
    send_signal(child.id().unwrap(), "TERM");
    let ended = first.end(child).await;
    assert_eq!(ended.code, Some(143));
    assert!(ended.report.unwrap().retryable);
    assert_eq!(target.files(), Vec::<PathBuf>::new());
    program(&sidecar, &target).run().await.restored();
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn two_at_once_do_not_disturb_each_other() {
    let (backup, target) = (stored().await, Target::new());
    let [waits, go_on] = [(); 2].map(|()| Arc::new(Notify::new()));
    let waiting = Answer::Waiting(500_000, waits.clone(), go_on.clone());
    let sidecar = Sidecar::start(&backup, [waiting]).await;
    let mut first = program(&sidecar, &target);
    let child = first.start();
    waits.notified().await;
    let second = Program::new(&backup, &target, V).run().await;
    second.failed(1, "Busy");
    go_on.notify_one();
    first.end(child).await.restored();
}
