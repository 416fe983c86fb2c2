use api::resources::status::ClusterStatus;
use api::sidecar_protocol::later_data::Origin;
use serde_json::{Value, json};

use super::*;
use crate::spec::origin::{Start, start};

const TIME: &str = "2026-11-24T03:00:00Z";

fn new(spec: &Value) -> Cluster {
    let mut cluster = json!({
        "metadata": {"name": "kv", "namespace": "shop", "uid": "new", "generation": 1},
        "spec": {"size": 1, "backup": {"pv": {"volumeSizeInMB": 64}}}, "status": {},
    });
    cluster["spec"].as_object_mut().unwrap().extend(spec.as_object().unwrap().clone());
    serde_json::from_value(cluster).unwrap()
}

fn status_of(cluster: &mut Cluster) -> &mut ClusterStatus {
    cluster.status.as_mut().unwrap()
}

/// One reconcile, in which the members are at this revision. Returns whether it had an Event.
fn reconcile_at(cluster: &mut Cluster, revision: Option<i64>, found: &LaterData) -> bool {
    let before = cluster.status.clone().unwrap();
    let after = ClusterStatus { conditions: Vec::new(), problems: Vec::new(), ..before.clone() };
    let part = |draft: &mut Draft| find(draft, cluster, before.served, revision, found);
    let after =
        crate::status::tests::reconciled::rendered(after, &before, TIME.parse().unwrap(), part);
    let has_event = !api::decisions::render::warnings(&before, &after).is_empty();
    cluster.status = Some(after);
    has_event
}

fn reconcile(cluster: &mut Cluster, found: &LaterData) -> bool {
    reconcile_at(cluster, None, found)
}

/// A cluster that has begun to serve on the volumes of the cluster `old`, unless its spec restores a backup.
fn started(spec: &Value) -> Cluster {
    let mut cluster = new(spec);
    if cluster.spec.restore.is_none() {
        cluster.annotations_mut().insert(annotations::TAKE_OVER.into(), "old".into());
        status_of(&mut cluster).highest_revision = Some(2);
    }
    reconcile(&mut cluster, &LaterData::default());
    status_of(&mut cluster).served = true;
    cluster
}

fn pinned(uid: &str) -> Value {
    json!({"id": "b-1", "manifestDigest": "d", "revision": 2, "finishTime": TIME,
           "location": format!("file:///b/v1/shop/old/{uid}/snapshots/b-1")})
}

fn restored(cluster: &mut Cluster, cause: &str) {
    let last =
        json!({"cause": cause, "backup": pinned("source"), "revision": 9, "upTo": 5, "time": TIME});
    status_of(cluster).last_restore = serde_json::from_value(last).unwrap();
}

fn origin_of(cluster: &Cluster) -> Option<Origin> {
    match start(cluster) {
        Start::With(origin) => Some(*origin),
        Start::NotYet | Start::Forgotten => None,
    }
}

fn answer(cluster: &Cluster, comparison: Value) -> LaterData {
    let stores = Some(Ok(serde_json::from_value(comparison).unwrap()));
    LaterData { origin: origin_of(cluster), stores, ..LaterData::default() }
}

fn later_in(store: &str) -> Value {
    json!({"later": [{"clusterUid": "old", "store": store, "revision": 23}]})
}

fn reason_of(cluster: &Cluster) -> Option<&str> {
    cluster.status.as_ref()?.conditions.first().map(|it| it.reason.as_str())
}

/// The annotations and the loss of each choice.
fn choices_of(cluster: &Cluster) -> Vec<(Value, String)> {
    let questions = cluster.status.as_ref().unwrap().records().questions;
    let choices = questions.into_iter().flat_map(|question| question.choices);
    choices.map(|choice| (json!(choice.annotations), choice.gives_up)).collect()
}

fn message_of(cluster: &Cluster) -> &str {
    &cluster.status.as_ref().unwrap().conditions[0].message
}

#[test]
fn a_cluster_from_an_earlier_release_never_gets_the_condition() {
    let mut cluster = new(&json!({}));
    status_of(&mut cluster).served = true;
    let found = answer(&cluster, later_in("first"));
    reconcile(&mut cluster, &found);
    assert_eq!(reason_of(&cluster), None);
}

#[test]
fn it_is_unknown_until_all_stores_have_answered_and_then_gone_for_good() {
    let mut cluster = started(&json!({}));
    let failed = LaterData { stores: Some(Err("denied".into())), ..LaterData::default() };
    for found in [LaterData::default(), failed, answer(&cluster, json!({"unlisted": "timed out"}))]
    {
        assert!(!reconcile(&mut cluster, &found));
        assert_eq!(reason_of(&cluster), Some("NotCompared"));
    }
    for found in [answer(&cluster, json!({})), answer(&cluster, later_in("first"))] {
        reconcile(&mut cluster, &found);
        assert_eq!(reason_of(&cluster), None);
    }
}

#[test]
fn a_cluster_on_old_volumes_names_the_copy_until_its_own_uid_acknowledges_that() {
    let copy = json!({"s3": {"bucket": "far", "credentialsSecret": "keys"}});
    let mut cluster = started(&json!({"backup": {"pv": {"volumeSizeInMB": 64}, "copy": copy}}));
    let found = answer(&cluster, later_in("copy"));
    assert!(reconcile(&mut cluster, &found));
    assert!(!reconcile(&mut cluster, &found), "there is one Event");
    let message = message_of(&cluster).to_owned();
    assert!(message.starts_with("this cluster took over volumes"), "{message}");
    assert!(message.len() < crate::k8s::events::LONGEST_NOTE, "{message}");
    assert!(
        message.contains("`kubectl etcd restore kv -n shop --uid old --from-copy`"),
        "{message}"
    );

    let key = annotations::IGNORE_LATER_DATA;
    assert!(message.contains("`kubectl etcd resolve kv -n shop`"), "{message}");
    let lost = "the stored writes of the cluster (UID old, revision 23 or later)";
    let choices = [(json!({key: "new"}), lost.to_owned())];
    assert_eq!(choices_of(&cluster), choices);
    assert_names_old(&cluster);
    // As after an upgrade from a release without questions.
    status_of(&mut cluster).records_mut().questions.clear();
    cluster.annotations_mut().insert(key.into(), "old".into());
    let nothing = answer(&cluster, json!({}));
    restored(&mut cluster, "Recovery");
    for found in [nothing, LaterData::default(), answer(&cluster, later_in("first"))] {
        reconcile(&mut cluster, &found);
        assert_eq!(message_of(&cluster), message);
        assert_eq!(choices_of(&cluster), choices);
    }
    cluster.annotations_mut().insert(key.into(), "new".into());
    reconcile(&mut cluster, &found);
    assert_eq!(choices_of(&cluster), []);
    assert_eq!(reason_of(&cluster), None);
}

#[test]
fn only_a_restore_of_the_later_data_ends_the_condition() {
    let open = Some("LaterBackups");
    for (uid, revision, reason) in [("new", 23, open), ("old", 22, open), ("old", 23, None)] {
        let mut cluster = started(&json!({}));
        let found = answer(&cluster, later_in("first"));
        reconcile(&mut cluster, &found);
        let selected = json!({"backup": pinned(uid), "revision": revision, "message": "", "highestRevision": 2});
        let row = json!({"name": "back", "uid": "r-1", "asked": "", "selected": selected, "began": TIME,
                         "finished": TIME, "undo": pinned("new")});
        status_of(&mut cluster).in_place_restores = vec![serde_json::from_value(row).unwrap()];
        reconcile(&mut cluster, &LaterData::default());
        assert_eq!(reason_of(&cluster), reason, "{uid} {revision}");
    }
}

#[test]
fn volumes_are_compared_by_their_first_revision() {
    let mut cluster = started(&json!({}));
    status_of(&mut cluster).highest_revision = None;
    assert_eq!(start(&cluster), Start::NotYet);
    for revision in [None, Some(2), Some(40)] {
        reconcile_at(&mut cluster, revision, &LaterData::default());
        assert_eq!(origin::is_start_unread(&cluster), revision.is_none(), "clients wait for it");
    }
    let origin = origin_of(&cluster).unwrap();
    assert_eq!((origin.cluster_uid.as_deref(), origin.revision), (Some("old"), 2));
    let found = answer(&cluster, later_in("first"));
    reconcile(&mut cluster, &found);
    assert!(message_of(&cluster).contains("--uid old`"));
}

#[test]
fn a_restore_is_chosen_only_with_a_target_a_backup_or_a_uid() {
    for (restore, is_chosen) in [
        (json!({"backupClusterName": "old"}), false),
        (json!({"location": {"clusterName": "old"}}), false),
        (json!({"backupClusterName": "old", "target": {"revision": 5}}), true),
        (json!({"backup": "one"}), true),
        (json!({"location": {"clusterName": "old", "uid": "source"}}), true),
    ] {
        let mut cluster = started(&json!({"restore": restore}));
        restored(&mut cluster, "Manual");
        let origin = origin_of(&cluster).unwrap();
        assert_eq!((origin.revision, origin.chosen.is_some()), (5, is_chosen), "{restore}");
    }
}

#[test]
fn a_cluster_that_starts_empty_is_not_compared_again() {
    for spec in [json!({}), json!({"restore": {"backupClusterName": "kv", "ifNoBackup": "Wait"}})] {
        let mut cluster = new(&spec);
        reconcile(&mut cluster, &LaterData::default());
        status_of(&mut cluster).served = true;
        let found = answer(&cluster, later_in("first"));
        reconcile(&mut cluster, &found);
        assert_eq!(reason_of(&cluster), None, "{spec}");
    }
}

fn assert_names_old(cluster: &Cluster) {
    let recorded = cluster.status.as_ref().unwrap().records().later_data;
    assert_eq!(json!(recorded), json!({"clusterUid": "old", "revision": 23}));
}

#[test]
fn a_revision_that_export_found_as_the_latest_is_no_request_for_the_past() {
    for (annotation, expected) in [("5", true), ("4", false)] {
        let mut cluster =
            started(&json!({"restore": {"backupClusterName": "kv", "target": {"revision": 5}}}));
        restored(&mut cluster, "Manual");
        assert!(!origin_of(&cluster).unwrap().wants_latest);
        cluster.annotations_mut().insert(annotations::LATEST_REVISION.into(), annotation.into());
        assert_eq!(origin_of(&cluster).unwrap().wants_latest, expected);
    }
}

#[test]
fn other_data_is_reported_until_a_backup_supersedes_it_even_after_an_earlier_acknowledgement() {
    let mut cluster = started(&json!({}));
    cluster.annotations_mut().insert(annotations::IGNORE_LATER_DATA.into(), "new".into());
    let found = |data| LaterData {
        other_data: serde_json::from_value(data).unwrap(),
        ..LaterData::default()
    };
    let rehearsal = found(json!([{"uid": "trial", "revision": 7}]));
    cluster.annotations_mut().insert(annotations::DECLINE_DATA.into(), "trial:5,first:3".into());
    assert!(reconcile(&mut cluster, &rehearsal));
    assert!(!reconcile(&mut cluster, &found(Value::Null)));
    assert!(message_of(&cluster).ends_with("`kubectl etcd resolve kv -n shop`"));
    let lost = "in a rebuild, the writes of the cluster with UID trial up to revision 7";
    let merged = json!({annotations::DECLINE_DATA: "first:3,trial:7"});
    assert_eq!(choices_of(&cluster), [(merged, lost.to_owned())]);

    cluster.annotations_mut().insert(annotations::DECLINE_DATA.into(), "typo, trial:7".into());
    reconcile(&mut cluster, &rehearsal);
    assert!(status_of(&mut cluster).conditions[0].message.contains("you have declined it"));
    assert_eq!(choices_of(&cluster), []);
    reconcile(&mut cluster, &found(json!([])));
    assert_eq!(status_of(&mut cluster).conditions, []);
}
