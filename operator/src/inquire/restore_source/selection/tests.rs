//! The words for each answer of the sidecar.

use serde_json::{Value, json};

use super::*;
use crate::spec::backup::{Credentials, ValidatedBackup};
use crate::spec::store_access::StoreAccess;

pub fn query(target: BackupTarget) -> BackupQuery {
    BackupQuery {
        namespace: "shop".into(),
        cluster: "orders".into(),
        uid: None,
        id: None,
        target,
        place: ValidatedBackup {
            key: None,
            copy: None,
            policy: serde_json::from_value(json!({})).unwrap(),
            store: "s3://b".into(),
            credentials: Credentials::None,
            ca: None,
            access: StoreAccess::default(),
            volume: None,
        },
        claim: None,
        copied: None,
    }
}

pub fn stored(more: &Value) -> StoredBackup {
    let mut backup = json!({
        "id": "b", "clusterUid": "new", "reason": "scheduled", "etcdVersion": "3.6.16",
        "revision": 20, "compactRevision": 0, "rawSize": 9, "storedSize": 9,
        "manifestDigest": "ab", "startTime": "2026-11-24T02:00:00Z", "finishTime": "2026-11-24T03:10:00Z",
        "location": "s3://b/v1/shop/orders/new/snapshots/b",
    });
    backup.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    serde_json::from_value(backup).unwrap()
}

/// The answer is sent as JSON.
fn refusal(target: BackupTarget, selection: &Selection) -> String {
    let sent = serde_json::from_str(&serde_json::to_string(selection).unwrap()).unwrap();
    selected_or_message(&query(target), sent).unwrap_err()
}

#[test]
fn a_refusal_says_what_there_is_and_what_to_do() {
    let why = refusal(BackupTarget::Latest, &Selection::Nothing);
    assert!(why.contains("there is no backup of shop/orders in s3://b"), "{why}");
    let oldest = Box::new(stored(&json!({})));
    let why = refusal(BackupTarget::Revision(9), &Selection::TooEarly { oldest });
    assert!(why.contains("before revision 9; the oldest is b (revision 20"), "{why}");
    let why = refusal(BackupTarget::Latest, &Selection::Ambiguous { why: "two".into() });
    assert!(why.starts_with("two; ") && why.contains("uid: UID"), "{why}");
}

#[test]
fn an_older_backup_is_suggested_only_for_damage() {
    let why = |more: Value| {
        let backup = Box::new(stored(&more));
        refusal(BackupTarget::Latest, &Selection::Unusable { backup, previous: Some("a".into()) })
    };
    let damaged = why(json!({"damaged": "page 7"}));
    assert!(
        damaged.contains("is damaged: page 7") && damaged.contains("before it, a,"),
        "{damaged}"
    );
    let unread = why(json!({"damaged": "it needs the key 7", "isUnread": true}));
    assert!(unread.ends_with("cannot be read: it needs the key 7"), "{unread}");
    assert!(!unread.contains("damaged") && !unread.contains("before it"), "{unread}");
}

#[test]
fn the_message_says_how_far_the_data_is_from_the_target() {
    let mut selected = Selected::new(stored(&json!({})));
    let time = query(BackupTarget::Time("2026-11-24T03:19:59Z".parse().unwrap()));
    assert!(message(&time, &selected).contains("9m 59s before the requested time"));
    assert_eq!(last_revision(&time, &selected), Some(20));
    assert_eq!(last_revision(&query(BackupTarget::Latest), &selected), None);

    selected.point = Some(RestorePoint {
        inexact: None,
        backup: "b".into(),
        cluster_uid: "new".into(),
        revision: 25,
        time: None,
    });
    let revision = query(BackupTarget::Revision(29));
    let words = message(&revision, &selected);
    assert!(
        words.starts_with("revision 25, 4 revisions before the requested revision 29"),
        "{words}"
    );
    assert_eq!(last_revision(&revision, &selected), Some(25));
}

#[test]
fn other_clusters_of_the_name_are_named_unless_one_was_chosen() {
    let mut selected = Selected::new(stored(&json!({})));
    selected.other_uids = vec!["old".into()];
    let sent = serde_json::to_string(&Selection::Found(Box::new(selected))).unwrap();
    let latest = query(BackupTarget::Latest);
    let selected = selected_or_message(&latest, serde_json::from_str(&sent).unwrap()).unwrap();
    let words = message(&latest, &selected);
    assert!(words.contains("UID new") && words.contains("(old)"), "{words}");
    let chosen = BackupQuery { uid: Some("new".into()), ..latest };
    assert!(!message(&chosen, &selected).contains("another cluster"));
    assert_eq!(warning(&selected), None);
    let mut doubted = selected;
    doubted.warning = Some("none has all of the data".into());
    assert!(warning(&doubted).unwrap().contains("data. Only the writes of UID new are restored"));
}
