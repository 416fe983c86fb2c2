//! `ctl`, with a script in the place of the user's etcdctl.

use std::os::unix::fs::PermissionsExt;

use serde_json::{Value, json};

use super::{Mock, Quirk};

/// It asks for a login, and otherwise prints what it was given.
const ETCDCTL: &str = r#"#!/bin/sh
case "$*" in
  version) echo "etcdctl version: $VERSION" ;;
  *"get kubectl-etcd"*) echo "$ANONYMOUS" >&2; test -z "$ANONYMOUS" ;;
  *) echo "local $* password=$ETCDCTL_PASSWORD$GODEBUG$GRPC_BINARY_LOG_FILTER$ETCDCTL_DEBUG" ;;
esac
"#;

/// One member without TLS. Root's password is `plum`.
async fn cluster(version: &str, limits: Value, bytes_in_use: u64) -> Mock {
    let mock = Mock::start(Quirk::None).await;
    let row = json!({"name": "kv-0000", "role": "Leader", "health": "Healthy", "dbSizeInUseBytes": bytes_in_use});
    let metadata = json!({"name": "kv", "namespace": "shop", "uid": "u"});
    let status = json!({"observedGeneration": -1, "memberStatuses": [row]});
    let cluster = json!({"metadata": metadata, "spec": {"size": 1}, "status": status});
    mock.prepare("/clusters/kv", 200, &cluster);
    let pod = json!({
        "metadata": {"name": "kv-0000", "annotations": {api::names::annotations::ETCD_VERSION: version}},
        "spec": {"containers": [{"name": "etcd", "resources": {"limits": limits}}]},
        "status": {"containerStatuses": [{"name": "etcd", "state": {"running": {}}}]},
    });
    mock.prepare("/pods?", 200, &json!({"metadata": {}, "items": [pod]}));
    let data = json!({"username": "cm9vdA==", "password": "cGx1bQ=="});
    mock.prepare("/secrets/kv-root", 200, &json!({"metadata": {}, "data": data}));
    let script = mock.folder.path().join("etcdctl");
    std::fs::write(&script, ETCDCTL).unwrap();
    std::fs::set_permissions(script, PermissionsExt::from_mode(0o755)).unwrap();
    mock
}

const NO_ETCDCTL: &[(&str, &str)] = &[("PATH", "/missing")];
const LOGIN: (&str, &str) = ("ANONYMOUS", "etcdserver: user name is empty");
const OLD: (&str, &str) = ("VERSION", "3.5.35");

/// The exit code, and both outputs.
async fn ctl(mock: &Mock, variables: &[(&str, &str)], line: &str) -> (i32, String) {
    let mut command = mock.command(&format!("ctl kv -- {line}"));
    command.env("PATH", mock.folder.path()).env("VERSION", "3.6.16").envs(variables.to_vec());
    let output = testbed::within(line, command.output()).await.unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

#[tokio::test]
async fn nothing_runs_in_the_pod_if_the_user_has_etcdctl() {
    let mock = cluster("3.6.16", json!({"memory": "400Mi"}), 60_000_000).await;
    let (code, output) = ctl(&mock, &[], "get k --prefix -w json").await;
    assert!(code == 0 && output.contains("get k --prefix=true -w=json password=\n"), "{output}");
    let seen = mock.seen();
    assert!(!seen.contains("get k") && !seen.contains("/secrets/"), "{seen}");
}

#[tokio::test]
async fn the_pods_etcdctl_runs_only_with_a_bounded_answer() {
    let [new, old] = [cluster("3.6.16", json!({}), 1).await, cluster("3.5.11", json!({}), 1).await];
    let (code, output) = ctl(&new, NO_ETCDCTL, "get k --prefix").await;
    assert_eq!((code, &*output), (0, "--max-recv-bytes=2097152 get k --prefix=true\n"));
    for (mock, line) in [
        (&new, "get k --prefix --max-recv-bytes 0"),
        (&new, "snapshot save a.db"),
        (&old, "get k --prefix"),
        (&old, "lease list"),
        (&old, "lease timetolive 1 --keys"),
    ] {
        let (code, output) = ctl(mock, NO_ETCDCTL, line).await;
        assert!(code == 1 && output.contains("none on the PATH"), "{line}: {output}");
    }
}

#[tokio::test]
async fn the_runbook_needs_no_etcdctl_and_no_spare_memory() {
    let mock = cluster("3.5.11", json!({"memory": "1Gi"}), 2 << 30).await;
    for line in [
        "endpoint status --cluster -w table",
        "endpoint hashkv --cluster -w table",
        "member list -w table",
        "member remove 1f",
        "alarm disarm",
        "compact 7",
        "defrag --command-timeout=5m",
        "del k --prefix",
        "user grant-role kv-client blue",
    ] {
        let (code, output) = ctl(&mock, NO_ETCDCTL, line).await;
        assert_eq!(code, 0, "{line}: {output}");
    }
}

#[tokio::test]
async fn a_read_that_etcd_has_no_memory_for_is_refused() {
    let mock = cluster("3.6.16", json!({"memory": "400Mi"}), 200_000_000).await;
    for variables in [&[], NO_ETCDCTL] {
        for line in ["get k --prefix", "get k --prefix --limit=45"] {
            let (code, output) = ctl(&mock, variables, line).await;
            assert!(code == 1 && output.contains("--limit=44 "), "{line}: {output}");
        }
        assert_eq!(ctl(&mock, variables, "get k --prefix --limit=44").await.0, 0);
    }
}

#[tokio::test]
async fn roots_password_goes_only_to_an_etcdctl_that_keeps_it() {
    let mock = cluster("3.6.16", json!({}), 1).await;
    let logging =
        [("GODEBUG", "a"), ("GRPC_BINARY_LOG_FILTER", "b"), ("ETCDCTL_DEBUG", "c"), LOGIN];
    let (code, output) = ctl(&mock, &logging, "get k").await;
    assert!(code == 0 && output.contains("get k password=plum\n"), "{output}");
    for line in ["lock k env", "--debug get k", "watch k -- env", "watch -i"] {
        let (code, output) = ctl(&mock, &[LOGIN], line).await;
        assert!(
            code == 1 && output.contains("--user=NAME") && !output.contains("plum"),
            "{output}"
        );
        for (variables, line) in [(&[LOGIN][..], &*format!("--user=app {line}")), (&[], line)] {
            let (code, output) = ctl(&mock, variables, line).await;
            assert!(code == 0 && output.contains("password=\n"), "{line}: {output}");
        }
    }
    let (code, output) = ctl(&mock, &[LOGIN], "-dNAME get k").await;
    assert!(code == 2 && output.contains("--member"), "{output}");
}

#[tokio::test]
async fn etcdctl_3_5_is_not_used_to_reach_all_members() {
    let (mock, line) = (cluster("3.6.16", json!({}), 1).await, "endpoint status --cluster");
    let (code, output) = ctl(&mock, &[OLD], line).await;
    assert!(code == 0 && output.starts_with("--max-recv-bytes"), "{output}");
    let spec = json!({"size": 1, "auth": {"enabled": true}});
    mock.prepare("/clusters/kv", 200, &json!({"metadata": {"name": "kv"}, "spec": spec}));
    let (code, output) = ctl(&mock, &[OLD, LOGIN], line).await;
    assert!(code == 1 && output.contains("needs etcdctl 3.6 or newer"), "{output}");
}
