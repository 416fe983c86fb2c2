//! Changes of `spec.backup` while the data is only in a backup.

use std::sync::atomic::{AtomicUsize, Ordering};

use axum::{Router, routing::get};
use http::StatusCode;
use planner::OrderState;
use serde_json::{Value, json};

use super::*;
use crate::certificates::x509::ca::{CertificateAuthority, OF_SIDECARS};
use crate::observe::state::fixture::{pinned, state};
use crate::record::restore::backup;
use crate::sidecar::client::tests::{client, sidecar};

fn hibernated(last: &Value) -> ClusterState {
    let hibernation = json!({"began": "2026-11-24T03:00:00Z", "ending": true, "backup": last});
    state(&json!({"size": 1}), &json!({"served": true, "hibernation": hibernation}))
}

#[test]
fn a_change_of_encryption_waits_unless_the_backup_needs_it() {
    let plain = || is_encrypted(Ok(br#"{"format": 1}"#.to_vec()));
    let encrypted = || is_encrypted(Ok(br#"{"format": 2, "encryption": {}}"#.to_vec()));
    let unsigned = is_encrypted(Err(SidecarError::Refused {
        status: StatusCode::INTERNAL_SERVER_ERROR,
        reason: "NotEncrypted".into(),
        message: String::new(),
    }));
    let unknown = || is_encrypted(Err(SidecarError::Unreachable("refused".into())));
    let key = EncryptionPolicy::default;

    assert_eq!(hold(None, plain()), HeldEncryption::Off);
    assert_eq!(hold(None, unknown()), HeldEncryption::Off);
    assert_eq!(hold(Some(key()), encrypted()), HeldEncryption::On(key()));
    assert_eq!(hold(Some(key()), unknown()), HeldEncryption::On(key()));
    // These revert a change that came just before the backup was recorded.
    assert_eq!(hold(None, encrypted()), HeldEncryption::No);
    assert_eq!(hold(Some(key()), unsigned), HeldEncryption::No);
}

#[test]
fn nothing_waits_while_the_members_have_the_data() {
    assert_eq!(needed(&hibernated(&pinned("u-1", "last"))).unwrap().id, "last");
    assert_eq!(needed(&hibernated(&Value::Null)), None, "it is on their volumes");
    assert_eq!(needed(&state(&json!({"size": 1}), &json!({"served": true}))), None);
    let restoring = |cause: &str| {
        let restore = json!({"cause": cause, "firstMember": 3, "stage": "Restoring", "backup": pinned("u-1", "b")});
        needed(&state(&json!({"size": 1}), &json!({"restore": restore}))).is_some()
    };
    assert!(restoring("Recovery"));
    assert!(!restoring("Manual"), "the restore server reads it");
}

#[test]
fn a_store_without_the_last_backup_is_reported_before_the_cluster_wakes() {
    let last = pinned("u-1", "last");
    let mut current = hibernated(&last);
    let mut reasons = |backups| -> Vec<_> {
        current.observed.archive =
            Archive::Known { backups, unusable: Vec::new(), order: OrderState::None };
        problems(&current, &HeldEncryption::No).iter().map(|it| it.reason).collect()
    };
    assert_eq!(reasons(Vec::new()), [Reason::LastBackupMissing]);
    assert!(reasons(vec![backup(&serde_json::from_value(last).unwrap())]).is_empty());
}

#[tokio::test]
async fn the_backup_that_members_will_start_from_is_pinned_every_hour() {
    static PINS: AtomicUsize = AtomicUsize::new(0);
    let now = crate::clock::now();
    let ca = CertificateAuthority::first(&OF_SIDECARS, now).unwrap();
    let manifest = || async { PINS.fetch_add(1, Ordering::SeqCst).to_string() };
    let routes = Router::new().route("/v1/backups/b/manifest", get(manifest));
    let (address, _server) = sidecar(&ca, routes).await;
    let own = client(address, &ca);

    let (began, wanted) = ("2026-11-24T03:00:00Z", pinned("u-1", "b"));
    let selected = json!({"backup": wanted, "revision": 42, "message": ""});
    for status in [
        json!({"hibernation": {"began": began, "ending": true, "backup": wanted}}),
        json!({"restore": {"cause": "Recovery", "firstMember": 3, "stage": "Restoring", "backup": wanted}}),
        json!({"hibernation": {"began": began, "ending": true, "backup": pinned("u-1", "undo")},
               "inPlaceRestores": [{"name": "back", "uid": "r-1", "began": began, "selected": selected}]}),
    ] {
        let (current, mut known) = (state(&json!({"size": 1}), &status), BackupPin::default());
        for minutes in [0, 59, 60] {
            let time = now + jiff::SignedDuration::from_mins(minutes);
            Box::pin(pin(&current, &own, &mut known, time)).await;
        }
        assert_eq!(PINS.swap(0, Ordering::SeqCst), 2, "{status}");
    }
}
