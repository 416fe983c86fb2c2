use serde_json::json;

use super::*;
use crate::clock;

fn claim(phase: &str, asks: &str) -> PersistentVolumeClaim {
    serde_json::from_value(json!({
        "metadata": {"name": "orders-pvc", "uid": "c-1"},
        "spec": {"resources": {"requests": {"storage": asks}}},
        "status": {"phase": phase},
    }))
    .unwrap()
}

fn volume(mebibytes: i64) -> BackupVolume {
    BackupVolume { mebibytes, class: None }
}

#[test]
fn sizes_are_read_as_the_api_server_writes_them() {
    for (quantity, expected) in [
        ("64Mi", Some(64 << 20)),
        ("1Gi", Some(1 << 30)),
        ("2Ti", Some(2 << 40)),
        ("1k", Some(1000)),
        ("5G", Some(5_000_000_000)),
        ("1E", Some(1_000_000_000_000_000_000)),
        ("67108864", Some(64 << 20)),
        ("1e9", None),
        ("100m", None),
        ("", None),
        ("99999999999999999999999999999999999999Ei", None),
    ] {
        assert_eq!(bytes(quantity), expected, "{quantity}");
    }
}

#[test]
fn a_claim_grows_and_never_shrinks() {
    assert!(can_grow(&claim("Bound", "64Mi"), &volume(65)));
    assert!(!can_grow(&claim("Bound", "64Mi"), &volume(64)));
    assert!(!can_grow(&claim("Bound", "1Gi"), &volume(64)));
    assert!(!can_grow(&claim("Bound", "1e9"), &volume(2048)), "what cannot be read stays");
    assert!(!can_grow(&claim("Pending", "64Mi"), &volume(65)), "there is nothing to grow yet");
}

#[test]
fn a_claim_without_a_volume_is_recreated_when_the_policy_wants_another_and_one_with_a_volume_stays()
{
    let is = |phase, class: Option<&str>, was_named, wanted: Option<&str>, mebibytes| {
        let mut claim = claim(phase, "64Mi");
        claim.spec.as_mut().unwrap().storage_class_name = class.map(str::to_owned);
        if was_named {
            let named = class.unwrap_or_default().to_owned();
            claim.annotations_mut().insert(annotations::STORAGE_CLASS.into(), named);
        }
        let volume = BackupVolume { mebibytes, class: wanted.map(str::to_owned) };
        (is_outdated(&claim, &volume), kept_class(&claim, &volume).is_some())
    };
    assert_eq!(is("Pending", Some("fsat"), true, Some("fast"), 64), (true, false));
    assert_eq!(is("Pending", Some("fast"), true, Some("fast"), 64), (false, false));
    assert_eq!(is("Pending", Some("fast"), true, Some("fast"), 32), (true, false), "a smaller one");
    assert_eq!(is("Pending", Some("fsat"), true, None, 64), (true, false), "the default class");
    assert_eq!(is("Pending", Some("standard"), false, None, 64), (false, false));
    assert_eq!(is("Bound", Some("slow"), true, Some("fast"), 64), (false, true));
    assert_eq!(is("Bound", Some("slow"), true, None, 64), (false, false));
}

#[test]
fn a_refusal_counts_for_the_size_that_was_refused() {
    let (mut refusals, small) = (RefusedSizes::default(), claim("Bound", "64Mi"));
    refusals.note(&small, "128Mi", Some("no room".into()), clock::now());
    assert_eq!(
        refused_size(&small, &volume(128), &refusals).unwrap(),
        "the backup volume stays at 64Mi, because Kubernetes refuses to resize it to 128Mi: no room"
    );
    assert_eq!(refused_size(&small, &volume(96), &refusals), None, "the policy has changed");
    let grown = claim("Bound", "128Mi");
    assert_eq!(refused_size(&grown, &volume(128), &refusals), None, "a user has grown it");
}
