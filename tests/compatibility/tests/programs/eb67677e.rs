//! A program written against release eb67677e: it reads what a recovery has lost, from records as that release stores
//! them. That release added no exhaustive type. Never edit this file.

use api::current::{LostChanges, Records, SeenRevision};
use api::evidence::Evidence;
use archive_reader::LaterKind;
use serde_json::json;

pub fn main() {
    let stored = json!({
        "firstBackup": "0000000000000002-20270104T030000Z",
        "lastRecovery": "2027-01-04T03:10:00Z",
        "lostChanges": {
            "time": "2027-01-04T03:10:00Z", "restored": 108, "seen": 112, "seenTime": "2027-01-04T03:09:00Z",
        },
        "readsNodes": true,
        "seenRevision": {"revision": 1000000108, "time": "2027-01-04T03:11:00Z"},
    });
    let records: Records = serde_json::from_value(stored.clone()).unwrap();
    assert_eq!(serde_json::to_value(&records).unwrap(), stored);

    let Records { first_backup, last_recovery, lost_changes, reads_nodes, seen_revision, .. } = records;
    let LostChanges { time, restored, seen, seen_time, .. } = lost_changes.unwrap();
    assert_eq!((time, seen - restored), (last_recovery, 4));
    let SeenRevision { revision, time, .. } = seen_revision.unwrap();
    assert!(revision > seen && time.unwrap().0 > seen_time.unwrap().0);
    assert!(first_backup.is_some() && reads_nodes == Some(true));

    assert_eq!(api::annotations::DELETION_PROTECTION, "etcd.coreos.com/deletion-protection");
    assert_eq!(api::annotations::DECLINE_DATA, "etcd.coreos.com/decline-data");
    assert_eq!(api::condition::REBUILDABLE, "Rebuildable");
}

// The rest is only compiled.

fn times(evidence: &Evidence) -> [Option<jiff::Timestamp>; 2] {
    [evidence.log_behind_since, evidence.settings_changed]
}

fn is_other_branch(kind: LaterKind) -> bool {
    matches!(kind, LaterKind::OtherBranch { .. })
}

async fn pin(
    store: &dyn archive::store::Store,
    path: &archive::layout::ArchivePath,
    id: archive::layout::BackupId,
) -> archive::Result<()> {
    archive::catalogue::pin(store, path, id, jiff::Timestamp::now()).await
}
