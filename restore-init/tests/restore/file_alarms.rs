//! CORRUPT alarms, with and without knowledge of the member that the data is from.

use std::process::Stdio;

use archive::formats::manifest::{EtcdId, Manifest};
use serde_json::json;
use snapshot::Database;
use tempfile::NamedTempFile;
use testbed::{cluster::Cluster, programs::Version, within};
use tokio::process::Command;

use crate::{
    backup::Stored,
    gateway::post,
    original::{Original, Target},
    program::{Program, path_with},
};

const V: Version = Version::V3_6;

/// The members that have an alarm in the restored database.
fn alarms(target: &Target) -> Vec<u64> {
    let bytes = std::fs::read(target.data_dir().join("member/snap/db")).unwrap();
    let database = Database::open(&bytes, bytes.len().try_into().unwrap()).unwrap();
    database.alarms().unwrap().iter().map(|alarm| alarm.member).collect()
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_alarm_is_cleared_only_with_proof_that_it_is_not_for_this_copy() {
    let original = Original::of(V, Cluster::start(V, 1).await);
    let client = original.client().await;
    let member = client.status().await.unwrap().member_id.0;
    let file = NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();

    client.freeze().await.unwrap();
    std::fs::write(path, original.snapshot()).unwrap();
    let target = Target::new();
    let ended = Program::from(path, &target, V).run().await;
    assert_eq!(ended.stderr, "");
    assert!(ended.restored().remarks.is_empty() && alarms(&target).is_empty());

    let alarm = json!({"action": "ACTIVATE", "memberID": member.to_string(), "alarm": "CORRUPT"});
    post(original.place(), "/v3/maintenance/alarm", None, &alarm).await;
    let raw = original.snapshot();
    std::fs::write(path, &raw).unwrap();
    let target = Target::new();
    let report = Program::from(path, &target, V).run().await.restored();
    assert!(report.message.contains("etcdctl alarm disarm"), "{report:?}");
    assert_eq!(alarms(&target), [member]);

    let mut drill = Command::new(env!("CARGO_BIN_EXE_etcd-restore-init"));
    drill.args(["drill", "--from", path]).env("PATH", path_with(V));
    let drilled = within("the drill exits", drill.stdin(Stdio::null()).kill_on_drop(true).output());
    let drilled = drilled.await.unwrap();
    let said = String::from_utf8_lossy(&drilled.stderr);
    assert_eq!(drilled.status.code(), Some(3), "{said}");
    assert_eq!(said.matches("has a CORRUPT alarm").count(), 1, "{said}");

    // An imported file has the source 0.
    for (source, expected) in [(0, vec![member]), (member, vec![member]), (9, vec![])] {
        let from = |manifest: &mut Manifest| manifest.source.member_id = EtcdId(source);
        let backup = Stored::of_bytes(&raw, "3.6.0", from).await;
        let target = Target::new();
        let report = Program::new(&backup, &target, V).run().await.restored();
        assert!(report.message.contains("alarm CORRUPT"), "{source}: {report:?}");
        assert_eq!(alarms(&target), expected, "{source}");
    }
}
