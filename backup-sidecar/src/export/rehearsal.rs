//! `export --rehearse-in`: turns the rebuilt Cluster into one that can run beside production, in a new namespace.

use api::names::{labels, objects};
use api::resources::spec::RestoreLocation;
use archive::formats::layout::OUTSIDE_KUBERNETES;
use serde_json::{Map, Value};

use super::args::ExportArgs;
use crate::error::Usage;

/// The fields that a rehearsal lacks, each with the JSON pointer of its parent in the spec.
const REMOVED: [(&str, &str); 7] = [
    // Without it, the Cluster also has no finalizer that could delay the deletion of its namespace.
    ("", "backup"),
    // It has the load balancer or node port, annotations that claim addresses, and production's public names.
    ("", "service"),
    ("/storage", "keep"),
    // Labels and annotations enroll volumes in the schedules of backup tools.
    ("/storage/volumeClaimTemplate", "metadata"),
    // The members would preempt other pods.
    ("/pod", "priorityClassName"),
    // The pods that it asks for are not in the new namespace.
    ("/pod/affinity", "podAffinity"),
    // A term that names namespaces works both ways, so it would keep production's new members off their nodes.
    ("/pod/affinity", "podAntiAffinity"),
];

/// External DNS also publishes the addresses of pods. Their other annotations stay, because a service mesh or a cloud
/// identity may depend on them.
const EXTERNAL_DNS: &str = "external-dns.";

/// Refuses a namespace in which no rehearsal can run.
pub(super) fn check_flags(args: &ExportArgs) -> Result<(), Usage> {
    let Some(namespace) = args.rehearse_in.as_deref() else { return Ok(()) };
    let problem = if args.namespace == OUTSIDE_KUBERNETES {
        "needs the backups of a Cluster; test those from outside Kubernetes with `etcd-restore-init`"
    } else if namespace == args.namespace {
        "must not be production's namespace; name a new one, such as rehearsal"
    } else if matches!(namespace, "default" | "etcd-operator") || namespace.starts_with("kube-") {
        "must not be the operator's namespace, or one of Kubernetes itself; name a new one, such as rehearsal"
    } else if !is_dns_label(namespace) {
        "needs a valid namespace: at most 63 lower-case letters, digits and dashes, with no dash at either end"
    } else {
        return Ok(());
    };
    Err(Usage(format!("--rehearse-in {problem}")))
}

fn is_dns_label(name: &str) -> bool {
    (1..=63).contains(&name.len())
        && name.trim_matches('-') == name
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
}

/// Makes the location mean the same from every namespace as it does from `production`.
pub(super) fn qualify(location: &mut RestoreLocation, production: &str) {
    location.namespace = Some(production.to_owned());
    let Some(endpoint) = location.s3.as_mut().and_then(|s3| s3.endpoint.as_mut()) else { return };
    let Some((scheme, rest)) = endpoint.split_once("://") else { return };
    let (host, after_host) = rest.split_at(rest.find([':', '/']).unwrap_or(rest.len()));
    // A host without a dot is a Service in the namespace of the pod that looks it up.
    if is_dns_label(host) && host != "localhost" {
        *endpoint = format!("{scheme}://{host}.{production}.svc{after_host}");
    }
}

/// Removes from a rebuilt spec what would store data, outlive the namespace, attract clients or hinder production.
pub(super) fn isolate(spec: &mut Value, location: &RestoreLocation) {
    // Without `spec.backup`, the pod that reads the store runs under the members' ServiceAccount.
    let account = spec.pointer("/backup/serviceAccountName").cloned();
    if let Some(account) = account.filter(|_| uses_pod_identity(location))
        && let Some(fields) = spec.as_object_mut()
        && let Value::Object(pod) = fields.entry("pod").or_insert_with(|| Map::new().into())
    {
        pod.insert("serviceAccountName".to_owned(), account);
    }
    for (parent, field) in REMOVED {
        if let Some(Value::Object(fields)) = spec.pointer_mut(parent) {
            fields.remove(field);
        }
    }
    // The volumes have production's data, and a Cluster without a final backup would leave them behind.
    if let Some(fields) = spec.as_object_mut()
        && let Value::Object(storage) = fields.entry("storage").or_insert_with(|| Map::new().into())
        && storage.get("enabled") != Some(&Value::Bool(false))
    {
        storage.insert("whenDeleted".to_owned(), "Delete".into());
    }
    if let Some(Value::Object(annotations)) = spec.pointer_mut("/pod/annotations") {
        annotations.retain(|name, _| !name.starts_with(EXTERNAL_DNS));
    }
}

fn uses_pod_identity(location: &RestoreLocation) -> bool {
    location.s3.as_ref().is_some_and(|s3| s3.credentials().is_none())
        || location.gcs.as_ref().is_some_and(|gcs| gcs.credentials_secret.is_none())
        || location.azure.as_ref().is_some_and(|azure| azure.credentials_secret.is_none())
}

/// Returns a saved Secret as the rehearsal gets it. The clients' Secret keeps only its login, because its endpoints
/// lead to production. The operator adds the rehearsal's endpoints and certificates.
pub(super) fn secret(mut saved: Value, cluster: &str) -> Option<Value> {
    let name = saved.pointer("/metadata/name").and_then(Value::as_str);
    if name != Some(objects::connection(cluster).as_str()) {
        return Some(saved);
    }
    let data = saved.get_mut("data")?.as_object_mut()?;
    data.retain(|key, _| key == "username" || key == "password");
    let has_login = !data.is_empty();
    has_login.then_some(saved)
}

/// Returns a note if the user issues the certificates. Production's are not valid for the rehearsal's host names.
pub(super) fn certificates_note(spec: &Value, namespace: &str, cluster: &str) -> Option<String> {
    spec.pointer("/TLS/static/member")?;
    Some(format!(
        "issue new certificates for spec.TLS.static, with the names *.{cluster}.{namespace}.svc and {}.{namespace}.svc",
        objects::client_service(cluster)
    ))
}

/// The last notes: how to check the rehearsal, and how to end it.
pub(super) fn next_steps(namespace: &str, cluster: &str) -> [String; 5] {
    let label = labels::REHEARSAL;
    [
        format!(
            "pipe this into `kubectl create -f -`; if that reports AlreadyExists or a conflict, the namespace \
             {namespace} is not new, so end the rehearsal as shown below, and use another name"
        ),
        format!(
            "to wait for the rehearsal: kubectl -n {namespace} wait clusters.etcd/{cluster} --for=condition=Ready --timeout=10m"
        ),
        format!(
            "to see what it has restored: kubectl -n {namespace} get clusters.etcd/{cluster} -o \
             jsonpath='{{.status.lastRestore.message}}{{\"\\n\"}}'"
        ),
        // Only what the rehearsal has created has the label.
        format!(
            "to end it: kubectl -n {namespace} delete clusters.etcd,secrets -l {label}={cluster}"
        ),
        format!(
            "to delete its namespace, if that was new: kubectl delete namespace -l {label}={namespace}"
        ),
    ]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn location(store: &Value) -> RestoreLocation {
        let mut all = store.clone();
        all["clusterName"] = json!("kv");
        serde_json::from_value(all).unwrap()
    }

    fn set(spec: &mut Value, path: &[&str], value: &Value) {
        *path.iter().fold(spec, |parent, field| &mut parent[*field]) = value.clone();
    }

    #[test]
    fn every_combination_of_fields_loses_exactly_those_that_reach_beyond_the_namespace() {
        let terms =
            json!({"requiredDuringSchedulingIgnoredDuringExecution": [{"namespaces": ["shop"]}]});
        let removed: [(&[&str], Value); 8] = [
            (&["backup"], json!({"storageType": "S3", "cleanupBackupsOnClusterDelete": true})),
            (&["service"], json!({"type": "LoadBalancer", "names": ["etcd.example.com"]})),
            (&["storage", "keep"], json!(true)),
            (
                &["storage", "volumeClaimTemplate", "metadata"],
                json!({"labels": {"backup": "daily"}}),
            ),
            (&["pod", "priorityClassName"], json!("critical")),
            (&["pod", "affinity", "podAffinity"], terms.clone()),
            (&["pod", "affinity", "podAntiAffinity"], terms),
            (&["pod", "annotations", "external-dns.alpha.kubernetes.io/hostname"], json!("etcd")),
        ];
        let bare = json!({"size": 3, "TLS": {"auto": {}}, "storage": {"enabled": false}});
        let full = json!({
            "size": 3,
            "storage": {"volumeClaimTemplate": {"spec": {"storageClassName": "fast"}}, "whenDeleted": "Delete"},
            "pod": {
                "antiAffinity": true, "labels": {"team": "shop"}, "affinity": {"nodeAffinity": {}},
                "annotations": {"linkerd.io/inject": "disabled"},
            },
        });
        let bucket = location(&json!({"s3": {"bucket": "b"}}));
        for chosen in 0..1_u32 << removed.len() {
            let mut spec = full.clone();
            for (bit, (path, value)) in removed.iter().enumerate() {
                if chosen & (1 << bit) != 0 {
                    set(&mut spec, path, value);
                }
            }
            isolate(&mut spec, &bucket);
            assert_eq!(spec, full, "{chosen:b}");
        }
        let mut spec = bare.clone();
        isolate(&mut spec, &bucket);
        assert_eq!(spec, bare);
    }

    #[test]
    fn volumes_are_deleted_with_the_rehearsal_even_if_they_are_only_the_default() {
        for mut spec in [json!({"size": 1}), json!({"size": 1, "storage": {"keep": true}})] {
            isolate(&mut spec, &location(&json!({"s3": {"bucket": "b"}})));
            assert_eq!(spec["storage"], json!({"whenDeleted": "Delete"}));
        }
    }

    #[test]
    fn a_store_without_a_secret_is_read_under_the_account_of_the_backups() {
        for (store, expected) in [
            (json!({"s3": {"bucket": "b"}}), json!("backups")),
            (json!({"gcs": {"bucket": "b"}}), json!("backups")),
            (json!({"azure": {"account": "a", "container": "c"}}), json!("backups")),
            (json!({"s3": {"bucket": "b", "awsSecret": "keys"}}), Value::Null),
            (json!({"gcs": {"bucket": "b", "credentialsSecret": "keys"}}), Value::Null),
            (json!({"pv": {"claimName": "kv-pvc"}}), Value::Null),
        ] {
            let mut spec = json!({"size": 1, "backup": {"serviceAccountName": "backups"}});
            isolate(&mut spec, &location(&store));
            assert_eq!(spec["pod"]["serviceAccountName"], expected, "{store}");
        }
    }

    #[test]
    fn only_a_service_in_the_namespace_of_production_gets_a_longer_name() {
        let qualified = |endpoint: &str| {
            let mut store = location(&json!({"s3": {"bucket": "b", "endpoint": endpoint}}));
            qualify(&mut store, "shop");
            assert_eq!(store.namespace.as_deref(), Some("shop"));
            store.s3.unwrap().endpoint.unwrap()
        };
        assert_eq!(qualified("http://minio:9000/"), "http://minio.shop.svc:9000/");
        assert_eq!(qualified("https://minio"), "https://minio.shop.svc");
        for same in
            ["http://minio.far:1", "http://10.0.0.7", "http://[::1]:1", "http://localhost:1"]
        {
            assert_eq!(qualified(same), same);
        }
    }

    #[test]
    fn a_connection_secret_without_a_login_is_left_to_the_operator() {
        let named = |name: &str| json!({"metadata": {"name": name}, "data": {"tls.key": "a2V5"}});
        assert_eq!(secret(named("kv-connection"), "kv"), None);
        assert_eq!(secret(named("kv-client-ca"), "kv"), Some(named("kv-client-ca")));
    }

    #[test]
    fn only_certificates_that_the_user_issues_need_a_note() {
        let note = |tls: Value| certificates_note(&json!({"TLS": tls}), "test", "kv");
        assert_eq!(note(json!({"auto": {}})), None);
        let own = note(json!({"static": {"member": {"peerSecret": "peers"}}})).unwrap();
        assert!(own.ends_with("*.kv.test.svc and kv-client.test.svc"), "{own}");
    }
}
