//! `restore` for a Cluster.

use serde_json::{Value, json};

use crate::{BACKUP, Mock, Quirk};

const SCOPE: &str = "--cluster=kv --namespace=shop --uid=u";
const FULL: &str = "Full-00000000-00000005-1";

/// The Backup `monday` is that of an earlier cluster.
async fn with_a_backup(quirk: Quirk) -> Mock {
    let mock = Mock::start(quirk).await;
    let backup = json!({
        "metadata": {"name": "monday", "namespace": "shop"},
        "spec": {"clusterName": "kv"},
        "status": {"id": BACKUP, "clusterUid": "old"},
    });
    mock.prepare("/backups/monday", 200, &backup);
    mock
}

fn with_status(mock: &Mock, path: &str, spec: &Value, status: &Value) {
    let metadata = json!({"name": path.rsplit('/').next(), "namespace": "shop"});
    mock.prepare(path, 200, &json!({"metadata": metadata, "spec": spec, "status": status}));
}

/// The spec of the object that the plugin has created.
fn created(mock: &Mock) -> Option<Value> {
    let seen = mock.seen();
    let body = seen
        .lines()
        .filter(|line| line.starts_with("/apis/"))
        .find_map(|line| serde_json::from_str::<Value>(line.split_once(' ')?.1).ok());
    body.map(|mut object| object["spec"].take())
}

#[tokio::test]
async fn a_history_that_a_manifest_cannot_select_is_restored_from_a_copy() {
    for (quirk, source, copied_from) in [
        (Quirk::TwoHistories, format!("--at 5 --backup {BACKUP}"), Some("u")),
        (Quirk::TwoHistories, format!("--at {BACKUP}"), Some("u")),
        (Quirk::TwoHistories, format!("--backup {BACKUP}"), Some("u")),
        (Quirk::None, format!("--at {BACKUP}"), None),
        (Quirk::None, format!("--backup {BACKUP}"), None),
        (Quirk::None, "--at 5 --backup monday".to_owned(), Some("old")),
        (Quirk::None, format!("--at 5 --uid old --backup {BACKUP}"), Some("old")),
    ] {
        let mock = with_a_backup(quirk).await;
        let (code, output) = mock.run(&format!("restore kv {source} --yes --no-wait")).await;
        assert!(code == 0 && !output.contains("error"), "{source}: {output}");
        let (seen, spec) = (mock.seen(), created(&mock).unwrap());
        let fetched = seen.lines().find_map(|line| line.strip_prefix("import read fetch "));
        let expected = copied_from.map(|uid| {
            format!(
                "--output=- --keep-revisions --keep-history=false --cluster=kv \
                 --namespace=shop --uid={uid} --at=5 --backup={BACKUP}"
            )
        });
        assert_eq!(fetched, expected.as_deref(), "{source}");
        assert_eq!(spec["location"]["uid"] == "copy", copied_from.is_some(), "{spec}");
        assert_eq!(spec["target"]["revision"] == 5, copied_from.is_none(), "{spec}");
    }
}

#[tokio::test]
async fn a_uid_alone_selects_its_newest_data_in_either_store() {
    let backup =
        json!({"storageType": "S3", "s3": {"bucket": "near"}, "copy": {"s3": {"bucket": "far"}}});
    for (flag, bucket) in [("", "near"), ("--from-copy", "far")] {
        let mock = Mock::start(Quirk::None).await;
        with_status(&mock, "/clusters/kv", &json!({"size": 1, "backup": backup}), &json!({}));
        let (code, output) =
            mock.run(&format!("restore kv --uid old {flag} --yes --no-wait")).await;
        assert_eq!(code, 0, "{output}");
        let spec = created(&mock).unwrap();
        assert_eq!(spec["location"]["s3"]["bucket"], bucket, "{spec}");
        assert!(spec["location"]["uid"] == "old" && spec["target"].is_null(), "{spec}");
    }
}

#[tokio::test]
async fn the_sidecar_judges_doubts_with_the_users_own_flags() {
    for (flags, passed) in [
        ("", ""),
        ("--strict", ""),
        ("--strict=false", " --strict=false"),
        ("--allow-inexact", " --allow-inexact"),
    ] {
        let mock = Mock::start(Quirk::None).await;
        mock.prepare("exec show", 1, &json!(""));
        assert_eq!(mock.run(&format!("restore kv --at 7 --yes {flags}")).await.0, 1);
        let show = format!("show --at=7 --around=0 --json {SCOPE}{passed}");
        assert!(mock.seen().ends_with(&show), "{}", mock.seen());
    }
}

#[tokio::test]
async fn the_choice_about_locks_reaches_the_manifest() {
    for source in ["--at 5", "--backup monday", "--at 5 --backup monday", "--at 5 --into new"] {
        for (choice, expected) in [
            ("", None),
            ("--skip-leased", Some(true)),
            ("--skip-leased --strict=false", Some(true)),
            ("--skip-leased=false", Some(false)),
            ("--strict=false", Some(false)),
        ] {
            let mock = with_a_backup(Quirk::None).await;
            let line = format!("restore kv {source} --yes --no-wait {choice}");
            assert_eq!(mock.run(&line).await.0, 0, "{line}");
            let spec = created(&mock).unwrap();
            match spec.get("restore") {
                Some(new) => {
                    assert_eq!(new["skipLeased"] == true, expected == Some(true), "{line}");
                }
                None => assert_eq!(spec["skipLeased"].as_bool(), expected, "{line}"),
            }
        }
    }
}

#[tokio::test]
async fn a_copy_with_a_lock_that_has_changed_hands_needs_a_choice() {
    let mock = with_a_backup(Quirk::None).await;
    mock.prepare("exec fetch", 1, &json!(""));
    mock.prepare("exec fetch --skip-leased=false", 0, &json!("data"));
    let line = "restore kv --at 5 --backup monday --yes --no-wait";
    assert_eq!((mock.run(line).await.0, created(&mock)), (1, None));
    for choice in ["--skip-leased", "--skip-leased=false", "--strict=false"] {
        assert_eq!(mock.run(&format!("{line} {choice}")).await.0, 0, "{choice}");
    }
}

#[tokio::test]
async fn an_operator_that_would_ignore_the_choice_is_refused() {
    let mock = Mock::start(Quirk::None).await;
    with_status(
        &mock,
        "/clusters/kv",
        &json!({"size": 1, "backup": {}}),
        &json!({"phase": "Running"}),
    );
    let (code, output) = mock.run("restore kv --at 5 --yes --no-wait --skip-leased").await;
    assert!(code == 1 && output.contains("upgrade it") && created(&mock).is_none(), "{output}");
}

#[tokio::test]
async fn a_dry_run_compares_every_key_or_fails() {
    let mock = Mock::start(Quirk::None).await;
    mock.prepare("exec users", 0, &json!({"authEnabled": false, "users": {}, "roles": {}}));
    let (code, output) = mock.run("restore kv --at 5 --dry-run").await;
    assert!(code == 1 && output.contains("error: the preview is incomplete"), "{output}");

    let all = "exec put-back --skip-leased=false --settle=false --strict=false";
    mock.prepare(all, 0, &json!({"prefixes": []}));
    for flag in ["", "--skip-leased"] {
        let (code, output) = mock.run(&format!("restore kv --at 5 --dry-run {flag}")).await;
        assert!(code == 0 && output.contains("No key differs"), "{output}");
        assert_eq!(output.contains("leaves out every key"), !flag.is_empty(), "{output}");
    }
}

#[tokio::test]
async fn a_dry_run_prints_no_manifest_that_would_restore_other_data() {
    let mock = Mock::start(Quirk::None).await;
    for source in ["--from-file config".to_owned(), format!("--at 5 --backup {BACKUP}")] {
        let (code, output) = mock.run(&format!("restore kv {source} --dry-run -o yaml")).await;
        assert!(code == 1 && output.contains("omit -o") && !output.contains("kind:"), "{output}");
    }
}

#[tokio::test]
async fn a_restore_after_which_etcd_refuses_the_clients_fails() {
    let time = "2026-11-24T03:00:00Z";
    let condition = |type_, reason| json!({"type": type_, "status": "True", "reason": reason, "message": "no user", "lastTransitionTime": time});
    let backup = json!({"id": "b", "manifestDigest": "ab", "location": "s3://b", "revision": 5, "finishTime": time});
    for (reason, expected) in [("Other", 0), ("ClientsRefused", 1)] {
        let mock = Mock::start(Quirk::None).await;
        let status = json!({
            "conditions": [condition("Ready", "Running"), condition("Degraded", reason)],
            "lastRestore": {"cause": "Manual", "backup": backup, "revision": 5, "time": time},
        });
        for path in ["/clusters/kv", "/clusters/new"] {
            with_status(&mock, path, &json!({"size": 1, "backup": {}}), &status);
        }
        let done = json!({"phase": "Succeeded", "undoBackup": "undo"});
        with_status(&mock, "/etcdrestores/kv-", &json!({"clusterName": "kv"}), &done);
        for (flags, result) in [
            ("--yes", "restore kv --backup undo\n"),
            ("--yes -o json", "undoBackup"),
            ("--into new", "Clients reach it"),
            ("--into new -o json", "lastRestore"),
        ] {
            let (code, output) = mock.run(&format!("restore kv --at 5 {flags}")).await;
            assert!(code == expected && output.contains(result), "{flags}: {output}");
            assert_eq!(output.contains("restored, but no user"), code == 1, "{output}");
        }
    }
}

/// The lines of progress of a restore in place that has these statuses, and keeps the last one.
async fn progress(statuses: &[Value], flags: &str) -> Vec<String> {
    let mock = Mock::start(Quirk::None).await;
    let (path, spec) = ("/etcdrestores/kv-", json!({"clusterName": "kv"}));
    let (last, earlier) = statuses.split_last().unwrap();
    with_status(&mock, path, &spec, last);
    for status in earlier.iter().rev() {
        let request = json!({"metadata": {"name": "kv-"}, "spec": spec, "status": status});
        mock.prepare_once(path, 200, &request);
    }
    let (_, output) = mock.run(&format!("restore kv --at 5 --yes {flags}")).await;
    output.lines().filter_map(|line| Some(line.split_once("s  ")?.1.to_owned())).collect()
}

#[tokio::test]
async fn a_restore_in_place_prints_one_line_for_each_stage() {
    let phases = ["Pending", "Checking", "Pending", "Saving", "Saving", "Restoring"];
    let mut statuses = phases.map(|phase| json!({"phase": phase, "message": "a step"})).to_vec();
    statuses.push(json!({"phase": "Restoring", "finishTime": "2026-11-24T03:00:00Z"}));
    statuses.push(json!({"phase": "Succeeded"}));
    let stages = [
        "checking the cluster and the requested data",
        "backing up the present data",
        "replacing the members; clients cannot read or write",
        "clients are served again; backing up the restored data",
    ];
    assert_eq!(progress(&statuses, "").await, stages);
}

#[tokio::test]
async fn a_stage_that_lasts_is_explained_once() {
    let stuck = json!({"phase": "Saving", "message": "the store is full"});
    let lines = progress(&[stuck], "--timeout 22s").await;
    assert_eq!(lines, ["backing up the present data", "the store is full"]);
}

#[tokio::test]
async fn a_local_file_with_later_delta_snapshots_needs_consent() {
    let commands = ["keys kv --file", "restore kv --yes --no-wait --from-file"];
    let mock = Mock::start(Quirk::None).await;
    for name in [FULL, "Incr-00000002-00000005-0"] {
        std::fs::write(mock.folder.path().join(name), "data").unwrap();
    }
    for command in commands {
        let (code, output) = mock.run(&format!("{command} {FULL}")).await;
        assert!(code == 0 && !output.contains("delta"), "{output}");
    }
    std::fs::write(mock.folder.path().join("Incr-00000006-00000009-2"), "data").unwrap();
    for command in commands {
        let (code, output) = mock.run(&format!("{command} {FULL}")).await;
        assert!(code == 1 && output.contains("pass --allow-inexact"), "{output}");
        let (code, output) = mock.run(&format!("{command} {FULL} --allow-inexact")).await;
        assert!(code == 0 && output.contains("reach revision 9,"), "{output}");
    }
    assert!(mock.seen().contains("-1 --allow-inexact\nimport read data"), "{}", mock.seen());
}

#[tokio::test]
async fn a_members_database_beside_its_write_ahead_log_needs_consent() {
    let mock = Mock::start(Quirk::None).await;
    let member = mock.folder.path().join("member");
    std::fs::create_dir_all(member.join("snap")).unwrap();
    std::fs::write(member.join("snap/db"), "data").unwrap();
    let line = "restore kv --yes --no-wait --from-file member/snap/db";
    assert_eq!(mock.run(line).await.0, 0);
    std::fs::create_dir(member.join("wal")).unwrap();
    let (code, output) = mock.run(line).await;
    assert!(code == 1 && output.contains("pass a tar"), "{output}");
    assert_eq!(mock.run(&format!("{line} --allow-inexact")).await.0, 0);
}
