//! The rules of the custom resource definition, evaluated as the API server evaluates them.
//!
//! The cases are in `admission.yaml`; a scenario on a real API server runs the same ones, and sees
//! besides that the server accepts the rules themselves.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test stops where it fails")]

use std::{collections::BTreeSet, sync::LazyLock};

use api::resources::Cluster;
use kube::core::cel::Validator;
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    case: String,
    #[serde(default = "kv")]
    name: String,
    spec: Value,
    /// The previous spec, if the cluster has members.
    old: Option<Value>,
    /// The cluster has members but has never served.
    #[serde(default)]
    unserved: bool,
    /// The version of the members, if the status has it.
    runs: Option<String>,
    refused: Option<String>,
}

fn kv() -> String {
    "kv".to_owned()
}

impl Entry {
    fn object(&self) -> Value {
        json!({
            "apiVersion": "etcd.coreos.com/v1beta1",
            "kind": "Cluster",
            "metadata": { "name": self.name },
            "spec": self.spec,
        })
    }

    /// The sentences with which the rules refuse this case.
    fn refusals(&self) -> Vec<String> {
        let old = self.old.as_ref().map(|spec| {
            let mut old = self.object();
            old["spec"] = spec.clone();
            old["status"] = json!({"nextMember": 3, "reachedSize": 3, "served": !self.unserved});
            if let Some(version) = &self.runs {
                old["status"]["currentVersion"] = json!(version);
            }
            old
        });
        match Validator::new().validate_with_defaults(&SCHEMA, &self.object(), old.as_ref()) {
            Ok(()) => Vec::new(),
            Err(errors) => errors.as_slice().iter().map(|error| error.message.clone()).collect(),
        }
    }
}

fn cases() -> Vec<Entry> {
    serde_saphyr::from_str(include_str!("admission.yaml")).unwrap()
}

static SCHEMA: LazyLock<Value> = LazyLock::new(|| {
    let crd = api::resources::crd::cluster();
    let schema = crd.spec.versions[0].schema.as_ref().unwrap();
    let mut root = schema.open_api_v3_schema.clone().unwrap();
    // kube's validator cannot parse optional fields. `tests/tests/admission/changes.rs` covers those rules.
    root.x_kubernetes_validations.as_mut().unwrap().retain(|it| !it.rule.contains(".?"));
    let text = serde_json::to_string(&root).unwrap();
    // kube's validator lacks CEL's `type`. The test on a real API server evaluates the rule as it is.
    serde_json::from_str(&text.replace("type(self) in [int]", "string(self) != self")).unwrap()
});

#[test]
fn bad_specs_are_refused_with_one_sentence_that_says_what_to_write() {
    for case in cases() {
        let refusals = case.refusals();
        let expected: Vec<_> = case.refused.iter().collect();
        assert_eq!(refusals.len(), expected.len(), "{}: {refusals:?}", case.case);
        for (refusal, expected) in refusals.iter().zip(expected) {
            assert!(refusal.contains(expected), "{}: {refusal}", case.case);
        }
    }
}

/// etcd ends at once when a variable repeats one of its flags.
#[test]
fn what_the_operator_starts_etcd_with_cannot_be_said_again_by_a_variable() {
    let golden = include_str!(
        "../../../operator/src/resources/snapshots/etcd_operator__resources__tests__encrypted_joiner_pod.snap"
    );
    let pod = serde_saphyr::from_multiple::<Value>(golden).unwrap().pop().unwrap();
    let etcd = &pod["spec"]["containers"][0];
    let args = etcd["args"].as_array().unwrap().iter().map(|arg| arg.as_str().unwrap());
    let flags = args.map(|arg| arg.trim_start_matches("--").split('=').next().unwrap());
    let repeated = flags.map(|flag| format!("ETCD_{}", flag.replace('-', "_").to_uppercase()));
    let variables = etcd["env"].as_array().unwrap().iter().map(|one| one["name"].as_str().unwrap());
    let all: Vec<String> = repeated.chain(variables.map(str::to_owned)).collect();
    assert!(all.len() > 20, "{all:?}");
    for name in all {
        let spec = json!({"size": 3, "pod": {"etcdEnv": [{"name": name, "value": "x"}]}});
        let entry = Entry {
            case: name.clone(),
            name: kv(),
            spec,
            old: None,
            unserved: false,
            runs: None,
            refused: None,
        };
        assert_eq!(entry.refusals().len(), 1, "{name}");
    }
}

/// `export` and `kubectl etcd restore --into` build their manifests in this way.
#[test]
fn a_pinned_restore_of_a_cluster_with_if_no_backup_is_admitted() {
    let mut entry = cases().into_iter().find(|it| it.case == "one manifest for Git").unwrap();
    let location = json!({"clusterName": "kv", "uid": "0e1f-77", "s3": {"bucket": "far"}});
    let pinned: api::resources::spec::RestorePolicy =
        serde_json::from_value(json!({"location": location, "target": {"revision": 8}})).unwrap();
    entry.spec = api::decisions::restored_spec::spec(entry.spec, None, &pinned).unwrap();
    assert_eq!(entry.refusals(), Vec::<String>::new());
}

#[test]
fn what_is_admitted_can_be_read() {
    for case in cases().into_iter().filter(|case| case.refused.is_none()) {
        let read = serde_json::from_value::<Cluster>(case.object());
        assert!(read.is_ok(), "{}: {read:?}", case.case);
    }
}

#[test]
fn every_rule_refuses_some_case() {
    let said: BTreeSet<String> = cases().iter().flat_map(Entry::refusals).collect();
    let mut rules = BTreeSet::new();
    messages(&SCHEMA, &mut rules);
    assert!(rules.len() > 15, "the schema lost its rules");
    assert_eq!(rules.difference(&said).collect::<Vec<_>>(), Vec::<&String>::new());
}

/// Collects the message of each rule in `schema`.
fn messages(schema: &Value, found: &mut BTreeSet<String>) {
    match schema {
        Value::Object(fields) => {
            let rules = fields.get("x-kubernetes-validations").and_then(Value::as_array);
            for rule in rules.into_iter().flatten() {
                found.insert(rule["message"].as_str().unwrap().to_owned());
            }
            fields.values().for_each(|value| messages(value, found));
        }
        Value::Array(values) => values.iter().for_each(|value| messages(value, found)),
        _ => {}
    }
}
