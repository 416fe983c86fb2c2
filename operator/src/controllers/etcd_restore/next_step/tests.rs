use serde_json::{Value, json};

use super::*;

const CREATED: &str = "2026-11-24T03:00:00Z";

fn at(seconds: i64) -> Timestamp {
    CREATED.parse::<Timestamp>().unwrap() + SignedDuration::from_secs(seconds)
}

fn merged(mut base: Value, more: &Value) -> Value {
    base.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    base
}

fn request(spec: &Value, status: &Value) -> EtcdRestore {
    serde_json::from_value(json!({
        "metadata": {"name": "undo", "namespace": "shop", "uid": "r-1", "creationTimestamp": CREATED},
        "spec": merged(json!({"clusterName": "kv", "target": {"revision": 8}}), spec),
        "status": status,
    }))
    .unwrap()
}

fn cluster(created: i64, spec: &Value, status: &Value) -> Cluster {
    serde_json::from_value(json!({
        "metadata": {"name": "kv", "namespace": "shop", "uid": "c-1", "creationTimestamp": at(created).to_string()},
        "spec": merged(json!({"size": 3, "backup": {"pv": {"volumeSizeInMB": 512}}}), spec),
        "status": merged(json!({"reachedSize": 3, "message": "all is well"}), status),
    }))
    .unwrap()
}

fn backup(id: &str, revision: i64) -> Value {
    json!({"id": id, "manifestDigest": "ab", "location": "s3://b", "revision": revision, "finishTime": CREATED})
}

fn row(more: &Value) -> Value {
    let selected = json!({"backup": backup("b", 5), "revision": 8, "message": "revision 8"});
    merged(json!({"name": "undo", "uid": "r-1", "began": CREATED, "selected": selected}), more)
}

fn outcome(request: &EtcdRestore, cluster: Option<&Cluster>, now: i64) -> (Phase, String) {
    let (_, status) = next(request, cluster, None, at(now));
    (status.phase.unwrap(), status.message.unwrap())
}

#[test]
fn a_request_that_comes_with_a_new_cluster_or_comes_again_is_skipped() {
    let (none, new) = (json!({}), request(&json!({}), &json!({})));
    assert_eq!(outcome(&new, Some(&cluster(-60, &none, &none)), 0).0, Phase::Pending);
    assert_eq!(outcome(&new, None, 0).0, Phase::Skipped);
    assert_eq!(outcome(&new, Some(&cluster(0, &none, &none)), 600).0, Phase::Skipped);
    let starting = cluster(-5, &none, &json!({"reachedSize": 0}));
    assert_eq!(outcome(&new, Some(&starting), 0).0, Phase::Skipped);

    let old = cluster(-60, &none, &none);
    let of = |uid: &str| request(&json!({"clusterUid": uid}), &none);
    assert_eq!(outcome(&of("c-0"), Some(&old), 0).0, Phase::Skipped);
    assert_eq!(outcome(&of("c-1"), Some(&old), 0).0, Phase::Pending);

    let done = |failure: Option<&str>| {
        let asked = in_place::asked(&new);
        let done = json!({"uid": "r-0", "asked": asked, "finished": CREATED, "failure": failure});
        cluster(-60, &none, &json!({"inPlaceRestores": [row(&done)]}))
    };
    assert_eq!(outcome(&new, Some(&done(None)), 0).0, Phase::Skipped);
    assert_eq!(outcome(&new, Some(&done(Some("no"))), 0).0, Phase::Pending);
}

#[test]
fn a_cluster_that_cannot_be_restored_says_so_at_once() {
    let new = request(&json!({}), &json!({}));
    for (spec, words) in [
        (json!({"backup": null}), "no spec.backup"),
        (json!({"paused": true}), "paused"),
        (json!({"hibernated": true}), "hibernated"),
    ] {
        let (phase, message) = outcome(&new, Some(&cluster(-60, &spec, &json!({}))), 0);
        assert!(phase == Phase::Failed && message.contains(words), "{message}");
    }
}

#[test]
fn a_request_waits_for_its_turn_but_not_for_hours() {
    let waiting = request(&json!({}), &json!({"clusterUid": "c-1", "phase": "Pending"}));
    let cluster = cluster(-60, &json!({}), &json!({}));
    let mut other = waiting.clone();
    (other.metadata.name, other.metadata.uid) = (Some("other".into()), Some("r-0".into()));
    let (step, status) = next(&waiting, Some(&cluster), Some(&other), at(5));
    assert_eq!(step, RestoreStep::Report);
    assert_eq!(status.message.unwrap(), "waiting for EtcdRestore other");
    assert_eq!(outcome(&waiting, Some(&cluster), 5).0, Phase::Checking);
    assert_eq!(outcome(&waiting, Some(&cluster), 3_600).0, Phase::Failed);
}

#[test]
fn the_status_follows_the_record_and_success_waits_for_a_backup() {
    let running = request(&json!({}), &json!({"clusterUid": "c-1", "phase": "Saving"}));
    let with = |more: Value, revision: i64| {
        let recent = json!({"recentBackup": {
            "creationTime": "", "size": 1.0, "version": "", "timeTookInSecond": 1, "id": "n", "revision": revision,
        }});
        let status = json!({"inPlaceRestores": [row(&more)], "backupServiceStatus": recent});
        cluster(-60, &json!({}), &status)
    };
    let phase = |cluster: &Cluster, now| outcome(&running, Some(cluster), now).0;
    let (undo, finished) = (backup("u", 20), CREATED);
    assert_eq!(phase(&with(json!({}), 5), 7_200), Phase::Saving, "it does not expire any more");
    assert_eq!(phase(&with(json!({"undo": undo}), 20), 1), Phase::Restoring);
    let unsaved = with(json!({"undo": undo, "finished": finished}), 20);
    let (step, status) = next(&running, Some(&unsaved), None, at(1));
    assert_eq!((step, status.undo_backup.as_deref()), (RestoreStep::BackUp, Some("kv-u")));
    assert!(outcome(&running, Some(&unsaved), 300).1.contains("it has no backup yet"));
    assert_eq!(phase(&with(json!({"undo": undo, "finished": finished}), 21), 1), Phase::Succeeded);
    assert_eq!(phase(&with(json!({"finished": finished, "failure": "no"}), 5), 1), Phase::Failed);
    assert_eq!(
        phase(&cluster(-60, &json!({}), &json!({})), 1),
        Phase::Failed,
        "it does not run again"
    );
}
