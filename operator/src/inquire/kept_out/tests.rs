//! Which words of the scheduler and of a quota point at the members' own pods.

use serde_json::{Value, json};

use super::*;

fn pod(cpu: &str, memory: &str, more: &Value) -> Pod {
    let mut spec = more.clone();
    spec["containers"] =
        json!([{"name": "etcd", "resources": {"requests": {"cpu": cpu, "memory": memory}}}]);
    serde_json::from_value(json!({"spec": spec})).unwrap()
}

#[test]
fn an_old_pod_is_in_the_way_if_it_takes_more_of_what_is_missing() {
    let (old, same) = (pod("2", "1Gi", &json!({})), json!({}));
    let elsewhere = json!({"nodeSelector": {"pool": "small"}});
    for (cpu, memory, more, why, expected) in [
        ("1", "1Gi", &same, "3 Insufficient cpu", true),
        ("1", "1Gi", &same, "3 Insufficient cpu, 1 Insufficient memory", true),
        ("2", "1Gi", &same, "3 Insufficient cpu", false),
        ("1", "1Gi", &same, "3 Insufficient memory", false),
        ("1", "9Gi", &same, "3 Insufficient cpu, 3 Insufficient memory", false),
        ("1", "1Gi", &elsewhere, "1 Insufficient cpu", false),
        ("1", "1Gi", &same, "3 node(s) were unschedulable", false),
    ] {
        assert_eq!(is_in_the_way(&old, &pod(cpu, memory, more), why), expected, "{cpu} {why}");
    }
}

#[test]
fn an_old_pod_is_in_the_way_if_it_has_a_rule_that_new_ones_lack() {
    let apart = |keys: &[&str]| {
        let terms: Vec<_> = keys.iter().map(|key| json!({"topologyKey": key})).collect();
        let rules = json!({"requiredDuringSchedulingIgnoredDuringExecution": terms});
        pod("1", "1Gi", &json!({"affinity": {"podAntiAffinity": rules}}))
    };
    let theirs = "3 node(s) didn't satisfy existing pods anti-affinity rules";
    let own = "3 node(s) didn't match pod anti-affinity rules";
    assert!(is_in_the_way(&apart(&["zone", "host"]), &apart(&["host"]), theirs));
    assert!(!is_in_the_way(&apart(&["zone", "host"]), &apart(&["host"]), own));
    assert!(!is_in_the_way(&apart(&["host"]), &apart(&["host"]), theirs));
}

#[test]
fn an_old_pod_is_in_the_way_if_it_takes_more_of_the_exhausted_quota() {
    let old = pod("2", "1Gi", &json!({}));
    for (asked, expected) in [
        ("requests.cpu=500m", true),
        ("pods=1,requests.memory=512Mi", true),
        ("requests.cpu=2", false),
        ("pods=1", false),
        ("requests.storage=1Mi", false),
    ] {
        let why = format!("exceeded quota: cpu, requested: {asked}, used: cpu=0, limited: cpu=0");
        assert_eq!(takes_more(&old, &why), expected, "{asked}");
    }
    assert!(!takes_more(&old, "violates PodSecurity"));
}
