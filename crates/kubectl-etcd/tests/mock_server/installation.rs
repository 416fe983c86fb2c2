//! The plugin with an installation of the chart etcd-backup.

use std::process::Stdio;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

use crate::{BACKUP, Mock, PAGE_COMMANDS, Quirk};

const CLUSTERS: &str = "/apis/etcd.coreos.com/";
const DEPLOYMENTS: &str = "/deployments?";
const PODS: &str = "/pods? external%3Dprod component%3Dbackup";
const SCHEDULES: &str = "/cronjobs? external%3Dprod";
const JOBS: &str = "/jobs? external%3Dprod";
const REPORT: &str = "ports=19990 GET /status";
const STEPS: &str =
    "1. Keys.\n\n     fetch --at latest --files-to keys\n\n2. Data.\n\n     run --at latest";

fn list(items: &[Value]) -> Value {
    json!({"metadata": {}, "items": items})
}

fn deployment(preset: &str) -> Value {
    let ports = json!([{"name": "health", "containerPort": 19990}]);
    json!({
        "metadata": {
            "name": "prod-etcd-backup",
            "labels": {"etcd.coreos.com/external": "prod"},
            "annotations": {"etcd.coreos.com/preset": preset, "etcd.coreos.com/restore-steps": STEPS},
        },
        "spec": {"selector": {}, "template": {"spec": {"containers": [{"name": "backup", "ports": ports}]}}},
    })
}

fn pod(status: &Value) -> Value {
    list(&[json!({"metadata": {"name": "p", "uid": "pod"}, "status": status})])
}

fn container(state: &Value) -> Value {
    json!({"containerStatuses": [{"name": "backup", "state": state}]})
}

fn report(problems: &Value) -> Value {
    json!({
        "ready": true, "name": "prod", "uid": "etcd-1", "encrypted": true, "attachments": ["ca.crt", "sa.key"],
        "etcd": {"version": "3.6.16"}, "problems": problems,
        "sidecar": {
            "backups": 12, "recentBackup": {"creationTime": "2026-11-24T02:50:00Z", "revision": 812},
            "log": {"since": "2026-11-23T03:00:00.5Z", "until": "2026-11-24T03:00:00Z"},
            "protection": {"copy": {"backups": [BACKUP]}},
        },
    })
}

fn schedule(store: &str) -> Value {
    let labels = json!({"etcd.coreos.com/store": store});
    let template =
        json!({"metadata": {"labels": labels}, "spec": {"backoffLimit": 0, "template": {}}});
    json!({
        "metadata": {"name": format!("of-{store}"), "uid": "schedule", "labels": labels},
        "spec": {"schedule": "@daily", "jobTemplate": template},
    })
}

/// `end` is the type of its last condition.
fn job(name: &str, store: &str, day: u8, end: &str) -> Value {
    let created = format!("2026-11-{day}T00:00:00Z");
    json!({
        "metadata": {"name": name, "creationTimestamp": created, "labels": {"etcd.coreos.com/store": store}},
        "status": {"conditions": [{"type": end, "status": "True", "message": "too late"}]},
    })
}

fn drilled(result: &str, message: &str) -> Value {
    let report = json!({"result": result, "message": message, "keys": 7}).to_string();
    pod(&container(&json!({"terminated": {"exitCode": 0, "message": report}})))
}

/// A healthy installation `prod` in a Kubernetes without our CRDs.
async fn installed() -> Mock {
    let mock = Mock::start(Quirk::None).await;
    mock.prepare(CLUSTERS, 404, &json!("404 page not found"));
    mock.prepare(DEPLOYMENTS, 200, &list(&[deployment("kubeadm")]));
    mock.prepare(PODS, 200, &pod(&container(&json!({"running": {}}))));
    mock.prepare(REPORT, 200, &report(&json!([])));
    mock.prepare(SCHEDULES, 200, &list(&[schedule("first")]));
    mock.prepare(JOBS, 200, &list(&[]));
    mock.prepare("/events?", 200, &list(&[]));
    mock.prepare("exec show", 0, &json!({"revision": 5, "backup": BACKUP}));
    mock
}

#[tokio::test]
async fn an_installation_has_no_question_to_resolve() {
    let (code, output) = installed().await.run("resolve prod").await;
    assert!(code == 1 && output.contains("resolve works only for a Cluster"), "{output}");
}

fn forbid(mock: &Mock, part: &str) {
    mock.prepare(part, 403, &json!({"code": 403, "reason": "Forbidden", "message": "no"}));
}

async fn status(mock: &Mock) -> Value {
    let (code, output) = mock.run("status prod -o json").await;
    assert_eq!(code, 0, "{output}");
    serde_json::from_str(&output).unwrap()
}

/// One line for each problem.
async fn attention(mock: &Mock) -> String {
    let all: Vec<String> = serde_json::from_value(status(mock).await["attention"].clone()).unwrap();
    all.join("\n")
}

#[tokio::test]
async fn a_plain_name_means_the_cluster_whenever_there_is_one() {
    let mock = installed().await;
    let of_installation = (0, "keys --at 5\n".to_owned());
    assert_eq!(mock.run("keys prod --at 5").await, of_installation);
    assert!(mock.seen().contains(CLUSTERS));
    forbid(&mock, CLUSTERS);
    assert_eq!(mock.run("keys prod --at 5").await, of_installation);
    mock.prepare(CLUSTERS, 404, &json!({"code": 404, "reason": "NotFound"}));
    assert_eq!(mock.run("keys prod --at 5").await, of_installation);

    // The Cluster may exist.
    mock.prepare(CLUSTERS, 500, &json!({"code": 500, "message": "later"}));
    assert_eq!(mock.run("keys prod").await.0, 1);

    let mock = installed().await;
    let metadata = json!({"name": "prod", "namespace": "shop", "uid": "u"});
    mock.prepare(CLUSTERS, 200, &json!({"metadata": metadata, "spec": {"size": 1, "backup": {}}}));
    assert_eq!(mock.run("keys prod").await.1, "keys --cluster=prod --namespace=shop --uid=u\n");
    assert!(!mock.seen().contains(DEPLOYMENTS), "{}", mock.seen());
    assert_eq!(mock.run("keys external/prod --at 5").await, of_installation);
}

#[tokio::test]
async fn an_unknown_name_is_explained_for_both_kinds() {
    let mock = installed().await;
    for name in ["other", "external/other"] {
        let (code, output) = mock.run(&format!("status {name}")).await;
        assert!(code == 1 && output.contains("no installation other of the chart"), "{output}");
    }
    forbid(&mock, CLUSTERS);
    forbid(&mock, DEPLOYMENTS);
    let (code, output) = mock.run("status prod").await;
    assert!(code == 1 && output.contains("the right to get clusters.etcd.coreos.com"), "{output}");
    assert!(output.contains("the right to list deployments.apps"), "{output}");
}

#[tokio::test]
async fn status_shows_the_backups_and_the_last_drill() {
    let mock = installed().await;
    let jobs = [job("new", "first", 24, "Complete"), job("old", "first", 23, "Failed")];
    mock.prepare(JOBS, 200, &list(&jobs));
    mock.prepare("job-name%3Dnew", 200, &drilled("Proven", "7 of 7 keys match"));
    let (code, output) = mock.run("status prod").await;
    let is_age = |word: &&str| {
        let word = word.trim_start_matches('(');
        let rest = word.trim_start_matches(|it: char| it.is_ascii_digit() || "dhms".contains(it));
        rest.is_empty() && word.ends_with(['h', 'm', 's'])
    };
    let words: Vec<_> = output.split(' ').map(|it| if is_age(&it) { "AGE" } else { it }).collect();
    let expected = "\
shop/prod: backups of an external etcd 3.6.16
Clients      not checked; this installation only takes backups
Data         protected by backups
Next         nothing to do

Backups      12 stored, encrypted; the newest AGE ago at revision 812
Restorable   any moment from 2026-11-23T03:00:00Z AGE ago) to now
Copy         1 stored, up to date
Attached     ca.crt, sa.key
Last drill   Proven AGE ago from the first store: 7 of 7 keys match

Nothing needs attention.
";
    assert_eq!((code, &*words.join(" ")), (0, expected));
    let object = status(&mock).await;
    assert_eq!(object["metadata"], json!({"name": "prod", "namespace": "shop"}));
    assert_eq!(object["status"]["sidecar"]["backups"], 12);
    assert_eq!(object["status"]["drills"][0]["keys"], 7);
    assert_eq!(object["attention"], json!([]));
}

#[tokio::test]
async fn status_mentions_a_suspended_drill() {
    let mock = installed().await;
    let mut suspended = schedule("first");
    suspended["spec"]["suspend"] = json!(true);
    mock.prepare(SCHEDULES, 200, &list(&[suspended]));
    let output = mock.run("status prod").await.1;
    assert!(output.contains("\nSuspended    CronJob of-first starts no drills"), "{output}");
}

#[tokio::test]
async fn status_passes_on_what_the_pod_reports_and_never_calls_the_unknown_fine() {
    let mock = installed().await;
    let problems = json!([
        {"reason": "KeyMissing", "message": "add the key"},
        {"reason": "EncryptedAtRest", "message": "attach it\u{1b}[2J"},
    ]);
    let mut failing = report(&problems);
    failing["sidecar"]["log"]["problem"] = json!("denied");
    mock.prepare(REPORT, 200, &failing);
    let output = mock.run("status prod").await.1;
    let expected =
        "Needs attention:\n- KeyMissing: add the key\n- EncryptedAtRest: attach it\\u{1b}[2J\n";
    assert!(output.contains(expected) && output.contains("to 2026-11-24T03:00:00Z"), "{output}");
    assert!(output.contains("\nData         AT RISK"), "{output}");
    assert!(output.ends_with("2 problems need attention; see above.\n"), "{output}");

    mock.prepare(REPORT, 200, &json!({"ready": false}));
    assert_eq!(attention(&mock).await, "the pod is not ready: the first backup has not finished");
    assert!(mock.run("status prod").await.1.contains("Backups      unknown"));

    let mut unchecked = report(&json!([]));
    unchecked["pending"] = json!(["the newest backup is not checked yet"]);
    mock.prepare(REPORT, 200, &unchecked);
    let (code, output) = mock.run("status prod --strict").await;
    assert!(code == 1 && output.contains("\nData         not confirmed yet"), "{output}");
    assert!(output.contains("the newest backup is not checked yet"), "{output}");

    let unreachable = json!([{"reason": "EtcdUnreachable", "message": "refused"}]);
    mock.prepare(REPORT, 200, &json!({"problems": unreachable}));
    assert_eq!(attention(&mock).await, "EtcdUnreachable: refused");
    mock.prepare(DEPLOYMENTS, 200, &list(&[deployment("k3s")]));
    assert!(attention(&mock).await.contains("SQLite"));

    mock.prepare(REPORT, 403, &json!(""));
    forbid(&mock, SCHEDULES);
    let unknown = attention(&mock).await;
    assert!(unknown.contains("backups is unknown: the pod answered HTTP/1.1 403"), "{unknown}");
    assert!(unknown.contains("the right to list cronjobs.batch"), "{unknown}");
}

#[tokio::test]
async fn status_says_why_the_pod_does_not_run() {
    let unscheduled = |why: &str| {
        let message = format!("0/3 nodes are available: 3 node(s) {why}.");
        json!({"conditions": [{"type": "PodScheduled", "status": "False", "message": message}]})
    };
    let no_node = unscheduled("didn't match Pod's node affinity/selector");
    let crashing = |ended: Value| {
        let mut status = container(&json!({"waiting": {"reason": "CrashLoopBackOff"}}));
        status["containerStatuses"][0]["lastState"] = json!({"terminated": ended});
        status
    };
    let log = "starting\nerror: invalid key file\n\nFor more information, try '--help'.\n";
    let unpulled = json!({"waiting": {"reason": "ErrImagePull", "message": "not found"}});
    let mock = installed().await;
    let event = json!({"metadata": {}, "involvedObject": {}, "message": "secret \"s\" not found"});
    mock.prepare("/events? uid%3Dpod", 200, &list(&[event]));
    for (preset, status, expected) in [
        ("kubeadm", no_node.clone(), "a hosted control plane"),
        ("k3s", no_node.clone(), "it uses SQLite"),
        ("none", no_node, "the pod cannot be scheduled: 0/3 nodes"),
        ("rke2", unscheduled("didn't have free ports"), "healthPort"),
        ("none", crashing(json!({"exitCode": 2, "message": log})), "code 2: invalid key file"),
        ("none", crashing(json!({"exitCode": 137, "reason": "OOMKilled"})), "out of memory"),
        ("none", container(&unpulled), "cannot start: ErrImagePull: not found"),
        ("none", json!({"phase": "Pending"}), "cannot start: secret \"s\" not found"),
    ] {
        mock.prepare(DEPLOYMENTS, 200, &list(&[deployment(preset)]));
        mock.prepare(PODS, 200, &pod(&status));
        let attention = attention(&mock).await;
        assert!(attention.lines().last().unwrap().contains(expected), "{attention}");
    }

    mock.prepare(PODS, 200, &list(&[]));
    let mut refused = deployment("kubeadm");
    let condition = json!({"type": "ReplicaFailure", "status": "True", "message": "PodSecurity"});
    refused["status"] = json!({"conditions": [condition]});
    mock.prepare(DEPLOYMENTS, 200, &list(std::slice::from_ref(&refused)));
    assert_eq!(attention(&mock).await, "the pod cannot be created: PodSecurity");
    refused["spec"]["replicas"] = json!(0);
    mock.prepare(DEPLOYMENTS, 200, &list(&[refused]));
    assert!(attention(&mock).await.ends_with("is scaled to 0"));
}

#[tokio::test]
async fn a_drill_that_fails_or_cannot_start_needs_attention() {
    let mock = installed().await;
    let jobs = [job("old", "first", 23, "Complete"), job("new", "first", 24, "Failed")];
    mock.prepare(JOBS, 200, &list(&jobs));
    let killed = json!({"terminated": {"exitCode": 137, "message": "restoring"}});
    for (pods, expected) in [
        (drilled("Disproven", "a key differs"), "Disproven: a key differs"),
        (pod(&container(&killed)), "Undecided: its pod has exited with code 137: restoring"),
        (list(&[]), "Undecided: Job new has failed without a report: too late"),
    ] {
        mock.prepare("job-name%3Dnew", 200, &pods);
        let expected = format!("the last drill of the first store ended as {expected}");
        assert_eq!(attention(&mock).await, expected);
    }

    let jobs = [job("old", "first", 23, "Complete"), job("new", "first", 24, "Running")];
    mock.prepare(JOBS, 200, &list(&jobs));
    mock.prepare("job-name%3Dold", 200, &list(&[]));
    let unpulled = json!({"waiting": {"reason": "ErrImagePull", "message": "not found"}});
    mock.prepare("job-name%3Dnew", 200, &pod(&container(&unpulled)));
    let object = status(&mock).await;
    assert_eq!(object["status"]["drills"][0]["result"], "Proven");
    let expected =
        "the drill of the first store does not run: its pod cannot start: ErrImagePull: not found";
    assert_eq!(object["attention"], json!([expected]));
}

#[tokio::test]
async fn drill_starts_a_job_for_each_store_and_fails_unless_all_are_proven() {
    let mock = installed().await;
    mock.prepare(SCHEDULES, 200, &list(&[schedule("copy"), schedule("first")]));
    for store in ["first", "copy"] {
        let name = format!("of-{store}-");
        mock.prepare(&format!("/jobs/{name}"), 200, &job(&name, store, 24, "Complete"));
    }
    mock.prepare("job-name", 200, &drilled("Proven", "fine"));
    let (code, output) = mock.run("drill prod").await;
    let expected = "first store: Proven: fine\ncopy store: Proven: fine\n";
    assert!(code == 0 && output.starts_with(expected), "{output}");
    let seen = mock.seen();
    let body = seen.lines().find_map(|line| line.split_once("/jobs? ")).unwrap().1;
    let created: Value = serde_json::from_str(body).unwrap();
    assert_eq!(created["metadata"]["labels"]["etcd.coreos.com/store"], "first");
    assert_eq!(created["metadata"]["ownerReferences"][0]["controller"], true);
    assert_eq!(created["spec"]["backoffLimit"], 0);

    mock.prepare("job-name%3Dof-copy", 200, &drilled("Undecided", "set drill.etcdVersion"));
    let (code, output) = mock.run("drill prod -o json").await;
    assert!(code == 1 && output.contains(r#""message": "set drill.etcdVersion""#), "{output}");
    mock.prepare(SCHEDULES, 200, &list(&[]));
    let (code, output) = mock.run("drill prod").await;
    assert!(code == 1 && output.contains("drill.enabled"), "{output}");
}

#[tokio::test]
async fn backup_runs_once_in_the_pod() {
    let mock = installed().await;
    let manifest = json!({"id": BACKUP, "revision": 4, "stored": {"size": 2048}});
    let stored = format!("Backup {BACKUP} is stored: revision 4, 2.00 KiB\n");
    mock.prepare("exec once", 0, &manifest);
    assert_eq!(mock.run("backup prod --keep").await, (0, stored.clone()));
    assert!(mock.seen().ends_with("once --json --keep"), "{}", mock.seen());
    let printed: Value = serde_json::from_str(&mock.run("backup prod -o json").await.1).unwrap();
    assert_eq!(printed, manifest);
    assert_eq!(mock.run("backup prod --name mine").await.0, 2);

    // An attachment is unreadable.
    mock.prepare("exec once", 1, &manifest);
    assert_eq!(mock.run("backup prod").await, (1, stored));
    mock.prepare("exec once", 1, &json!(""));
    assert_eq!(mock.run("backup prod").await, (1, String::new()));
}

#[tokio::test]
async fn commands_read_every_history_unless_another_etcd_shares_the_name() {
    let mock = installed().await;
    let put_back = "-n shop put-back prod --deleted namespace/cart";
    assert_eq!(mock.run(put_back).await.1, "put-back --deleted namespace/cart\n");
    mock.prepare(REPORT, 200, &report(&json!([{"reason": "SharedName", "message": "rename"}])));
    assert_eq!(mock.run(put_back).await.1, "put-back --uid=etcd-1 --deleted namespace/cart\n");
    assert_eq!(mock.run("keys prod --uid other").await.1, "keys --uid other\n");
    assert_eq!(mock.run("restore prod --at 5").await.0, 0);
    assert!(mock.seen().ends_with("--json --uid=etcd-1"), "{}", mock.seen());
    mock.prepare(REPORT, 403, &json!(""));
    assert!(mock.run(put_back).await.1.contains("warning: cannot check whether another etcd"));
}

#[tokio::test]
async fn restore_changes_nothing_and_prints_the_steps_with_the_revision() {
    let mock = installed().await;
    let steps = STEPS.replace("latest", &format!("5 --backup {BACKUP}"));
    let note = "Nothing was changed. These steps restore shop/prod to revision 5:";
    for source in ["--at '10m ago'".to_owned(), format!("--backup {BACKUP}")] {
        let printed = mock.run(&format!("restore prod {source}")).await;
        assert_eq!(printed, (0, format!("{steps}\n{note}\n")));
    }
    let output = mock.run("restore prod --at 5 -o json").await.1;
    let expected = json!({"revision": 5, "backup": BACKUP, "steps": steps});
    assert_eq!(serde_json::from_str::<Value>(&output).unwrap(), expected);
    for flags in ["--at 5 --yes", "--at 5 --no-wait", "--at 5 --into new", "--from-file config"] {
        let (code, output) = mock.run(&format!("restore prod {flags}")).await;
        assert!(code == 2 && output.contains("only prints the steps"), "{output}");
    }
    let seen = mock.seen();
    let is_read = |line: &str| line.starts_with("show ") || line.ends_with(' ');
    assert!(seen.lines().all(is_read), "{seen}");

    mock.prepare("exec show", 1, &json!(""));
    assert_eq!(mock.run("restore prod --at 7").await, (1, String::new()));
    let inexact = json!({"revision": 5, "backup": BACKUP, "inexact": "a hole"});
    mock.prepare("exec show --allow-inexact", 0, &inexact);
    let output = mock.run("restore prod --at 7 --allow-inexact").await.1;
    assert!(output.starts_with(&steps) && output.contains("warning: a hole"), "{output}");
}

/// The second steps are those of release 0.1.2.
#[tokio::test]
async fn the_steps_get_the_choices_that_the_user_has_made() {
    for rest in ["", " --strict --bump-revision auto"] {
        let (mock, mut deployment) = (installed().await, deployment("kubeadm"));
        deployment["metadata"]["annotations"]["etcd.coreos.com/restore-steps"] =
            json!(format!("{STEPS}{rest}"));
        mock.prepare(DEPLOYMENTS, 200, &list(&[deployment]));
        for (flags, uid, choice) in [
            ("", "", ""),
            ("--skip-leased", "", " --skip-leased=true"),
            ("--strict=false", "", " --skip-leased=false"),
            ("--uid old", " --uid old", ""),
        ] {
            let output = mock.run(&format!("restore prod --at 5 {flags}")).await.1;
            let at = format!("--at 5 --backup {BACKUP}{uid}");
            assert!(output.contains(&format!("fetch {at} --files-to")), "{output}");
            assert!(output.contains(&format!("run {at}{choice}{rest}\n")), "{output}");
        }
        assert!(mock.seen().ends_with("--json --uid=old"), "{}", mock.seen());
    }
}

#[tokio::test]
async fn the_page_learns_the_name_and_every_command_that_it_offers_works() {
    let mock = installed().await;
    let mut ui = mock.command("ui prod").stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(ui.stdout.take().unwrap()).lines();
    testbed::within("the address", lines.next_line()).await.unwrap().unwrap();
    assert!(
        mock.seen().ends_with("-n shop --plugin-installation=external/prod"),
        "{}",
        mock.seen()
    );
    for line in PAGE_COMMANDS.lines().filter(|line| !line.contains(" kv ")) {
        let (code, output) = mock.run(line.strip_prefix("kubectl etcd ").unwrap()).await;
        let expected = match line.split_once("put-back external/prod ") {
            Some((_, arguments)) => format!("put-back {arguments}\n"),
            None => "1. Keys.".to_owned(),
        };
        assert!(code == 0 && output.starts_with(&expected), "{line}: {output}");
    }
}

/// The plugin gives up on names after three seconds, which a busy machine may need.
async fn completed(mock: &Mock, typed: &str) -> String {
    let link = mock.folder.path().join("kubectl_complete-etcd");
    let mut command = Command::new(link);
    command.args(["status", typed]).env_clear().env("KUBECONFIG", "config");
    command.current_dir(mock.folder.path()).kill_on_drop(true);
    let retrying = async {
        loop {
            let output = String::from_utf8(command.output().await.unwrap().stdout).unwrap();
            if output != ":4\n" {
                return output;
            }
        }
    };
    testbed::within("a name is offered", Box::pin(retrying)).await
}

#[tokio::test]
async fn names_are_completed_with_the_right_to_list_either_kind() {
    let mock = installed().await;
    let link = mock.folder.path().join("kubectl_complete-etcd");
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_kubectl-etcd"), link).unwrap();
    assert_eq!(completed(&mock, "").await, "prod\n:4\n");
    assert_eq!(completed(&mock, "external/").await, "external/prod\n:4\n");
    mock.prepare(CLUSTERS, 200, &list(&[json!({"metadata": {"name": "prod"}})]));
    assert_eq!(completed(&mock, "").await, "prod\nexternal/prod\n:4\n");
    forbid(&mock, DEPLOYMENTS);
    assert_eq!(completed(&mock, "").await, "prod\n:4\n");
}

#[tokio::test]
async fn strict_status_fails_only_if_something_needs_attention() {
    let mock = installed().await;
    assert_eq!(mock.run("status prod --strict").await.0, 0);
    mock.prepare(
        REPORT,
        200,
        &report(&json!([{"reason": "NotRecoverable", "message": "a piece is missing"}])),
    );
    for (flags, expected) in [("", 0), (" --strict", 1), (" --strict -o json", 1)] {
        let (code, output) = mock.run(&format!("status prod{flags}")).await;
        assert!(code == expected && output.contains("a piece is missing"), "{flags}: {output}");
    }
    let (code, output) = Mock::start(Quirk::None).await.run("status kv --strict").await;
    assert!(code == 1 && output.contains("Needs attention"), "{output}");
}

#[tokio::test]
async fn a_drill_of_the_previous_store_is_not_shown() {
    let mock = installed().await;
    let spec = |url: &str| json!({"template": {"spec": {"containers": [{"name": "drill", "args": [format!("--from={url}")]}]}}});
    let (mut job, mut schedule) = (job("old", "first", 24, "Complete"), schedule("first"));
    job["spec"] = spec("s3://old");
    mock.prepare(JOBS, 200, &list(&[job]));
    mock.prepare("job-name", 200, &drilled("Proven", "fine"));
    for (url, expected) in [("s3://old?region=eu", "Proven"), ("s3://new", "none yet")] {
        schedule["spec"]["jobTemplate"]["spec"] = spec(url);
        mock.prepare(SCHEDULES, 200, &list(std::slice::from_ref(&schedule)));
        let (_, output) = mock.run("status prod").await;
        assert!(output.contains(&format!("Last drill   {expected}")), "{output}");
    }
}
