//! The kind of restore for each status.

use serde_json::{Value, json};

use super::*;
use crate::observe::state::fixture::{pinned, state};
use crate::spec::held_encryption::HeldEncryption;

const TIME: &str = "2026-11-24T03:00:00Z";

fn restoring(cause: &str, backup: &Value) -> Value {
    json!({"cause": cause, "firstMember": 3, "stage": "Restoring", "backup": backup})
}

fn row(backup: &Value, external: bool) -> Value {
    let selected = json!({"backup": backup, "revision": 40, "message": "", "external": external});
    json!({"name": "undo", "uid": "r-1", "began": TIME, "selected": selected})
}

fn kind(status: &Value) -> (String, Server) {
    let current = state(&json!({"size": 1}), status);
    let kind = RestoreKind::of(&current);
    let name = format!("{kind:?}");
    (name.split('(').next().unwrap().to_owned(), kind.server())
}

#[test]
fn each_status_has_one_kind_and_one_server() {
    let (own, undo, foreign) = (pinned("u-1", "own"), pinned("u-1", "undo"), pinned("u-0", "old"));
    let stopped = json!({"began": TIME, "ending": true, "backup": undo});
    let last = json!({"cause": "Manual", "backup": foreign, "revision": 42, "time": TIME});
    let mut failed = row(&foreign, true);
    failed["failure"] = json!("its EtcdRestore was deleted");
    let mut succeeded = row(&foreign, true);
    succeeded["finished"] = json!(TIME);
    let recovering = |backup: &Value, mut status: Value| {
        status["served"] = json!(true);
        status["restore"] = restoring("Recovery", backup);
        status
    };
    let in_place = |row: &Value| json!({"hibernation": stopped, "inPlaceRestores": [row]});
    for (status, name, server) in [
        (json!({}), "Requested", Server::ForSpec),
        (json!({"restore": restoring("Manual", &foreign)}), "Requested", Server::ForSpec),
        (json!({"served": true}), "Recovery", Server::Sidecar),
        (recovering(&own, json!({"lastRestore": last})), "Recovery", Server::Sidecar),
        (recovering(&foreign, json!({"lastRestore": last})), "Repeat", Server::ForSpec),
        (recovering(&undo, json!({"hibernation": stopped})), "Waking", Server::Sidecar),
        (recovering(&own, in_place(&row(&own, false))), "InPlace", Server::Sidecar),
        (recovering(&foreign, in_place(&row(&foreign, true))), "InPlace", Server::ForRequest),
        (recovering(&undo, in_place(&failed)), "GivenUp", Server::Sidecar),
        (
            recovering(&own, json!({"inPlaceRestores": [row(&foreign, true)]})),
            "Recovery",
            Server::Sidecar,
        ),
        (
            recovering(&foreign, json!({"lastRestore": last, "inPlaceRestores": [succeeded]})),
            "Repeat",
            Server::ForRequest,
        ),
    ] {
        assert_eq!(kind(&status), (name.to_owned(), server), "{status}");
    }
}

#[test]
fn a_waking_member_gets_the_key_that_its_sidecar_has() {
    let backup = json!({"pv": {"volumeSizeInMB": 64}, "encryption": {"keySecret": "new"}});
    let current = state(&json!({"size": 1, "backup": backup}), &json!({"served": true}));
    let mut cluster = spec::validate(&current.cluster);
    assert_eq!(RestoreKind::Waking.key(&current, &cluster).unwrap().name, "new");
    cluster.held_encryption = HeldEncryption::Off;
    assert_eq!(RestoreKind::Waking.key(&current, &cluster), None);
}

#[test]
fn keys_with_leases_are_left_out_only_of_the_data_for_which_the_user_chose_that() {
    let backup = pinned("u-0", "old");
    let last = json!({"cause": "Manual", "backup": backup, "revision": 42, "time": TIME});
    let last = serde_json::from_value(last).unwrap();
    for (in_spec, in_request) in [(true, false), (false, true)] {
        let spec = json!({"size": 1, "restore": {"backup": "old", "skipLeased": in_spec}});
        let spec = serde_json::from_value(spec).unwrap();
        let mut row = row(&backup, false);
        row["selected"]["skipLeased"] = json!(in_request);
        let row = serde_json::from_value(row).unwrap();
        for (kind, expected) in [
            (RestoreKind::Requested, in_spec),
            (RestoreKind::Repeat(Origin::Requested(&last)), in_spec),
            (RestoreKind::InPlace(&row), in_request),
            (RestoreKind::Repeat(Origin::InPlace(&row)), in_request),
            (RestoreKind::GivenUp(&row), false),
            (RestoreKind::Waking, false),
            (RestoreKind::Recovery, false),
        ] {
            assert_eq!(kind.skips_leased(&spec), expected, "{kind:?}");
        }
    }
}
