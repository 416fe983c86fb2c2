use api::resources::Cluster;

use super::*;
use crate::spec::validate;

fn cluster(pod: &Value) -> Effective {
    let cluster: Cluster = serde_json::from_value(json!({
        "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
        "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"},
        "spec": {"size": 3, "pod": pod},
    }))
    .unwrap();
    validate(&cluster)
}

fn pod(meta: &Value) -> Pod {
    serde_json::from_value(json!({"metadata": meta})).unwrap()
}

#[test]
fn what_the_spec_has_set_follows_it_and_what_others_wrote_stays() {
    let before =
        cluster(&json!({"labels": {"team": "a", "old": "x"}, "annotations": {"note": "1"}}));
    let meta = json!({
        "labels": {"team": "a", "old": "x", "theirs": "y", "app": "etcd"},
        "annotations": {"note": "1", "other": "z", annotations::GIVEN: managed_keys(&before)},
    });
    assert_eq!(difference(&pod(&meta), &before), None);
    let after = cluster(&json!({"labels": {"team": "b"}}));
    let changed = difference(&pod(&meta), &after).unwrap();
    assert_eq!(changed["labels"], json!({"team": "b", "old": null}));
    let given = r#"{"labels":["team"],"annotations":[]}"#;
    assert_eq!(changed["annotations"], json!({"note": null, annotations::GIVEN: given}));
}

#[test]
fn a_pod_of_an_earlier_release_is_left_alone_if_the_spec_sets_nothing() {
    let there = pod(&json!({"labels": {"app": "etcd"}}));
    assert_eq!(difference(&there, &cluster(&json!({}))), None);
    // The operator's own labels never change, whatever an old spec says.
    assert_eq!(difference(&there, &cluster(&json!({"labels": {"app": "mine"}}))), None);
}
