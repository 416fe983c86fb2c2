//! What an absent part of the wire format means.

use jiff::Timestamp;
use serde_json::{Value, from_value, json};

use super::{CheckResults, Report, StoreState};

fn report(status: Value) -> Report {
    from_value(status).unwrap()
}

#[test]
fn a_sidecar_without_evidence_reports_neither_the_store_nor_checks() {
    for status in [json!({}), json!({"protection": {}})] {
        let Report { store, checks, .. } = report(status);
        assert_eq!((store, checks), (StoreState::NotReported, CheckResults::NotReported));
    }
}

#[test]
fn an_unchecked_store_differs_from_one_without_a_backup() {
    let store = |check: Value| report(json!({"protection": {"evidence": {"store": check}}})).store;
    assert_eq!(store(Value::Null), StoreState::NotCheckedYet);
    assert_eq!(store(json!({})).check().unwrap().plan, None);
    assert_eq!(store(json!({"plan": {"revision": 26}})).plan().unwrap().revision, 26);
}

#[test]
fn missing_checks_show_a_read_only_sidecar_only_after_the_first_listing() {
    let results = |unlisted: bool, checks: Value| {
        report(json!({"unlisted": unlisted, "protection": {"evidence": {"checks": checks}}})).checks
    };
    assert_eq!(Report::before_first_answer().checks, CheckResults::NotKnownYet);
    assert_eq!(results(true, Value::Null), CheckResults::NotKnownYet);
    assert_eq!(results(false, Value::Null), CheckResults::NotReported);
    for unlisted in [true, false] {
        let checks = json!({"started": Timestamp::UNIX_EPOCH, "all": []});
        assert!(matches!(results(unlisted, checks), CheckResults::Known(_)));
    }
}
