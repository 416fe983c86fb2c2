//! What `status` says about deletion protection.

use serde_json::{Value, json};

use crate::status::{cluster, lease};
use crate::{Mock, Quirk};

const MANIFESTS: &str = include_str!("../../../../deploy/deletion-protection.yaml");

#[tokio::test]
async fn a_cluster_is_called_protected_only_if_the_policy_is_enforced() {
    let shipped: Vec<Value> = serde_saphyr::from_multiple(MANIFESTS).unwrap();
    let [policy, binding] = [0, 1].map(|index| (200, shipped[index].clone()));
    let [absent, forbidden] = [(404, "NotFound"), (403, "Forbidden")]
        .map(|(code, reason)| (code, json!({"code": code, "reason": reason})));
    let (mut warning, mut narrowed) = (binding.clone(), binding.clone());
    warning.1["spec"]["validationActions"] = json!(["Warn"]);
    narrowed.1["spec"]["matchResources"] = json!({"objectSelector": {"matchLabels": {"a": "b"}}});
    let mock = Mock::start(Quirk::None).await;
    mock.prepare("/pods?", forbidden.0, &forbidden.1);
    mock.prepare("/leases/", 200, &lease(Some("a-pod"), 5));
    for (value, answers, expected, words) in [
        ("false", [&absent, &absent], "Off", "Nothing needs attention"),
        ("true", [&policy, &binding], "On", "Deletion     protected"),
        ("yes", [&absent, &binding], "PolicyMissing", "apply deploy/deletion-protection.yaml"),
        ("true", [&policy, &absent], "PolicyMissing", "NOT PROTECTED"),
        ("true", [&policy, &warning], "PolicyMissing", "NOT PROTECTED"),
        ("true", [&forbidden, &binding], "Unknown", "you may not read admission"),
        ("true", [&policy, &forbidden], "Unknown", "you may not read admission"),
        ("true", [&policy, &narrowed], "Unknown", "may exclude this Cluster"),
    ] {
        let mut cluster = cluster("kv", &json!([]));
        cluster["metadata"]["annotations"] =
            json!({api::names::annotations::DELETION_PROTECTION: value});
        mock.prepare("/clusters/kv", 200, &cluster);
        for ((resource, object), (code, body)) in
            ["policies", "bindings"].iter().zip(&shipped).zip(answers)
        {
            let name = object["metadata"]["name"].as_str().unwrap();
            mock.prepare(&format!("{resource}/{name}"), *code, body);
        }
        let (code, screen) = mock.run("status kv --strict").await;
        assert!(screen.contains(words), "{screen}");
        assert_eq!(code, i32::from(expected == "PolicyMissing"), "{screen}");
        let report: Value = serde_json::from_str(&mock.run("status kv -o json").await.1).unwrap();
        assert_eq!(report["deletionProtection"], expected);
    }
}
