use serde_json::{Value, json};

use super::*;

fn spec(fields: &Value) -> ClusterSpec {
    let mut spec = fields.clone();
    spec["size"] = json!(3);
    serde_json::from_value(spec).unwrap()
}

/// The faults if a cluster with `before` has backed up 36 MB, and is rebuilt with `after`.
fn faults(before: &Value, after: &Value) -> String {
    let expected = BackupFacts::expected(&spec(before));
    let backup = BackupFacts { etcd_version: "3.6.15".into(), size: 36_000_000, ..expected };
    let found = compare("kv", &spec(after), &backup);
    found.iter().filter(|it| it.is_fault()).map(ToString::to_string).collect()
}

fn storage(size: &str) -> Value {
    json!({"volumeClaimTemplate": {"spec": {"resources": {"requests": {"storage": size}}}}})
}

#[test]
fn an_unchanged_spec_has_a_fault_only_if_nobody_keeps_the_password_of_root() {
    let own = json!({"static": {"member": {"clientSecret": "s"}, "operatorSecret": "o"}});
    let generated = json!({"enabled": true});
    for tls in [json!(null), json!({"auto": {}}), json!({"auto": {}, "plainClients": "Allow"}), own]
    {
        for auth in [&json!(null), &generated, &json!({"enabled": true, "rootSecret": "r"})] {
            for encryption in [
                json!(null),
                json!({"keySecret": "k"}),
                json!({"escrow": ["age1"]}),
                json!({"escrow": ["age1"], "includeSecrets": true}),
            ] {
                let spec = json!({"TLS": tls, "auth": auth, "backup": {"encryption": encryption}});
                let is_kept = *auth != generated
                    || tls.get("auto").is_some()
                    || encryption.get("includeSecrets").is_some();
                let found = faults(&spec, &spec);
                assert_eq!(
                    (found.is_empty(), found.contains("kv-root")),
                    (is_kept, !is_kept),
                    "{spec}"
                );
            }
        }
    }
}

#[test]
fn each_change_that_brings_back_another_cluster_is_a_fault() {
    let (plain, secure) = (json!({}), json!({"TLS": {"auto": {}}}));
    let open = json!({"TLS": {"auto": {}, "plainClients": "Allow"}});
    let with_users = json!({"TLS": {"auto": {}}, "auth": {"enabled": true}});
    let encrypted = json!({"backup": {"encryption": {"keySecret": "k"}}});
    for (before, after, words) in [
        (&secure, &plain, "turn on TLS"),
        (&secure, &json!({"TLS": {"static": {"member": {"peerSecret": "p"}}}}), "turn on TLS"),
        (&secure, &open, "set Refuse"),
        (&open, &plain, ""),
        (&plain, &secure, ""),
        (&plain, &json!({"version": "3.5.17"}), "cannot be started"),
        (&plain, &json!({"version": "3.8.0"}), "cannot be started"),
        (&plain, &json!({"version": "v3.7.3"}), ""),
        (&plain, &json!({"storage": storage("64Mi")}), "fail at 32 MiB"),
        (&plain, &json!({"storage": storage("1Gi")}), ""),
        (&plain, &json!({"etcd": {"quotaBackendBytes": "16Mi"}}), "fail at 16 MiB"),
        (
            &plain,
            &json!({"storage": storage("30Mi"), "etcd": {"quotaBackendBytes": "1Gi"}}),
            "30 MiB",
        ),
        (&encrypted, &plain, "names no key"),
        (
            &encrypted,
            &json!({"backup": encrypted["backup"], "restore": {"keySecret": ""}}),
            "names no key",
        ),
        (
            &encrypted,
            &json!({"backup": encrypted["backup"], "restore": {"keySecret": "old"}}),
            "only the Secret old",
        ),
        (&encrypted, &json!({"backup": encrypted["backup"], "restore": {"keySecret": "k"}}), ""),
        (&plain, &encrypted, "not encrypted"),
        (&with_users, &plain, "cannot log in"),
        (&with_users, &secure, "gets none"),
        (&secure, &with_users, "before authentication"),
    ] {
        let found = faults(before, after);
        assert!(found.contains(words) && found.is_empty() == words.is_empty(), "{after}: {found}");
    }
}

#[test]
fn an_unset_version_comes_from_the_backup_if_the_operator_can_run_it() {
    let spec = spec(&json!({}));
    for (version, is_used) in [("3.5.17", true), ("3.7.3", true), ("3.5.9", false)] {
        let backup = BackupFacts { etcd_version: version.into(), ..BackupFacts::expected(&spec) };
        let used = Finding::VersionFromBackup(version.parse().unwrap());
        assert_eq!(compare("kv", &spec, &backup).contains(&used), is_used, "{version}");
    }
}
