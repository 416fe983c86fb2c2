//! `status` trusts a Cluster's status only with evidence, and lists Clusters with the worst first.

use api::names::annotations::LAST_REPORT;
use api::names::labels::{CLUSTER_UID, COMPONENT, COMPONENT_BACKUP};
use api::names::reason::Reason;
use api::resources::status::Problem;
use serde_json::{Value, json};

use crate::{Mock, Quirk};

pub(super) fn cluster(name: &str, problems: &Value) -> Value {
    let backup = json!({"id": crate::BACKUP, "creationTime": "2026-11-24T02:00:00Z", "revision": 4, "size": 1.0, "version": "3.6.16"});
    json!({
        "metadata": {"name": name, "namespace": "shop", "uid": "u"},
        "spec": {"size": 1, "backup": {}},
        "status": {
            "phase": "Running", "served": true, "ready": "1/1", "members": {"ready": ["kv-0000"]}, "problems": problems,
            "backupServiceStatus": {"recentBackup": backup, "backups": 1, "backupSize": 1.0},
            "records": {"lease": "operators/etcd-operator", "release": api::names::release::CURRENT},
        },
    })
}

/// The last report was `age` seconds before the mock's date.
pub(super) fn lease(holder: Option<&str>, age: i64) -> Value {
    let now: jiff::Timestamp = "2026-11-24T03:00:00Z".parse().unwrap();
    let reported = now - jiff::SignedDuration::from_secs(age);
    json!({"metadata": {"annotations": {LAST_REPORT: reported}}, "spec": {"holderIdentity": holder}})
}

fn refusal(code: u16, reason: &str) -> (u16, Value) {
    (code, json!({"code": code, "reason": reason}))
}

/// Ready pods, by name and component.
fn pods(all: &[(&str, &str)]) -> (u16, Value) {
    let pod = |(name, component): &(&str, &str)| {
        json!({
            "metadata": {"name": name, "labels": {CLUSTER_UID: "u", COMPONENT: component}},
            "status": {"conditions": [{"type": "Ready", "status": "True"}]},
        })
    };
    (200, json!({"metadata": {}, "items": all.iter().map(pod).collect::<Vec<_>>()}))
}

#[tokio::test]
async fn green_needs_a_working_operator_or_ready_pods() {
    let (member, sidecar) = (("kv-0000", "member"), ("kv-backup-sidecar-x", COMPONENT_BACKUP));
    let forbidden = || refusal(403, "Forbidden");
    let (absent, ready) = (Some("the operator is not working"), || pods(&[member, sidecar]));
    let mock = Mock::start(Quirk::None).await;
    mock.prepare("/clusters/kv", 200, &cluster("kv", &json!([])));
    for (lease, pods, doubt) in [
        ((200, lease(Some("a-pod"), 45)), forbidden(), None),
        ((200, lease(Some("a-pod"), 46)), ready(), absent),
        ((200, lease(None, 1)), ready(), absent),
        (refusal(404, "NotFound"), ready(), absent),
        ((200, lease(Some("a-pod"), 1)), pods(&[member]), None),
        ((200, lease(Some("a-pod"), 1)), pods(&[]), Some("kv-0000 has no ready pod")),
        (forbidden(), ready(), None),
        (forbidden(), pods(&[sidecar]), Some("kv-0000 has no ready pod")),
        (forbidden(), pods(&[member]), Some("has no ready pod")),
        (forbidden(), forbidden(), Some("you need the right to get the operator's Lease")),
    ] {
        mock.prepare("/namespaces/operators/leases/etcd-operator", lease.0, &lease.1);
        mock.prepare("/pods?", pods.0, &pods.1);
        let (code, screen) = mock.run("status kv --strict").await;
        assert_eq!(code, i32::from(doubt.is_some()), "{screen}");
        assert!(screen.contains(doubt.unwrap_or("Nothing needs attention.")), "{screen}");
        for claim in ["1/1 ready", "Clients      served", "Data         protected"] {
            assert_eq!(screen.contains(claim), doubt.is_none(), "{claim}: {screen}");
        }
    }
}

#[tokio::test]
async fn a_status_that_a_working_operator_has_left_behind_is_not_trusted() {
    let mock = Mock::start(Quirk::None).await;
    mock.prepare("/leases/", 200, &lease(Some("a-pod"), 5));
    mock.prepare("/pods?", 403, &refusal(403, "Forbidden").1);
    for (next, expected) in [("2026-11-24T02:46:00Z", 0), ("2026-11-24T02:45:00Z", 1)] {
        let mut cluster = cluster("kv", &json!([]));
        cluster["status"]["backupServiceStatus"]["next"] = json!(next);
        mock.prepare("/clusters/kv", 200, &cluster);
        assert_eq!(mock.run("status kv --strict").await.0, expected, "{next}");
    }
}

#[tokio::test]
async fn without_a_name_each_cluster_has_one_line_and_the_worst_comes_first() {
    let with = |name, reason, message| cluster(name, &json!([Problem::new(reason, message)]));
    let unreadable =
        json!({"metadata": {"name": "odd", "namespace": "shop"}, "spec": {"size": "three"}});
    let items = [
        cluster("calm", &json!([])),
        with("denied", Reason::Credentials, "the key is revoked"),
        with("down", Reason::NoQuorum, "no member answers"),
        unreadable,
    ];
    let mock = Mock::start(Quirk::None).await;
    mock.prepare("/leases/", 200, &lease(Some("a-pod"), 5));
    mock.prepare("/clusters?", 200, &json!({"metadata": {}, "items": items}));
    for (line, path) in [
        ("status --strict", "/namespaces/shop/clusters?"),
        ("status -A --strict", "/v1beta1/clusters?"),
    ] {
        let (code, table) = mock.run(line).await;
        let rows: Vec<_> = table.lines().skip(1).collect();
        let names: Vec<_> = rows.iter().filter_map(|row| row.split_whitespace().nth(1)).collect();
        assert_eq!((code, names), (1, vec!["odd", "down", "denied", "calm"]), "{table}");
        assert!(
            rows[1].contains("NOT SERVED") && rows[2].ends_with("the key is revoked"),
            "{table}"
        );
        assert!(rows[3].ends_with("nothing to do") && mock.seen().contains(path), "{table}");
    }
    assert_eq!(mock.seen().matches("/leases/").count(), 2, "one request in each run");
    assert_eq!(mock.run("status -A").await.0, 0);
}
