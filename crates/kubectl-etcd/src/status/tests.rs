mod verdicts;

use api::names::condition;
use serde_json::{Value, json};

use super::*;

fn cluster(conditions: &Value) -> Cluster {
    let mut conditions = conditions.as_array().unwrap().clone();
    if conditions.iter().all(|it| it["type"] != "BackupHealthy") {
        conditions.push(condition("BackupHealthy", "True", "fine"));
    }
    let member = |name: &str, role: &str| {
        json!({"name": name, "role": role, "health": "Healthy", "version": "3.6.16", "node": "n1",
               "dbSizeBytes": 2_097_152, "dbSizeInUseBytes": 1_048_576})
    };
    serde_json::from_value(json!({
        "metadata": {"name": "kv", "namespace": "shop", "generation": 1},
        "spec": {"size": 2, "backup": {"changeLog": {}, "drill": {}}},
        "status": {
            "phase": "Running", "ready": "2/2", "currentVersion": "3.6.16", "observedGeneration": 1,
            "message": "all 2 members are healthy", "conditions": conditions,
            "memberStatuses": [member("kv-0000", "Leader"), member("kv-0001", "Follower")],
            "backupServiceStatus": {
                "backups": 4, "backupSize": 1.25, "next": "2026-11-24T03:20:00Z",
                "recentBackup": {"creationTime": "2026-11-24T02:50:00Z", "size": 0.3, "version": "3.6.16",
                                 "timeTookInSecond": 1, "id": "b", "revision": 812},
                "changeLog": {"since": "2026-11-23T03:00:00Z"},
            },
            "drills": [{"store": "first", "result": "Proven", "message": "12 keys", "time": "2026-11-24T00:00:00Z"}],
        },
    }))
    .unwrap()
}

fn screen(cluster: &Cluster, now: Timestamp) -> String {
    let placement = Placement { zones: Err("forbidden".into()), first_bucket: None, copy: None };
    super::screen(&State::of(cluster, now), &placement, &Protection::Off, "kubectl etcd -n shop")
}

fn attention(cluster: &Cluster, now: Timestamp) -> Vec<String> {
    causes::findings(&State::of(cluster, now), &Protection::Off).attention
}

fn now() -> Timestamp {
    "2026-11-24T03:00:00Z".parse().unwrap()
}

fn condition(type_: &str, status: &str, message: &str) -> Value {
    json!({"type": type_, "status": status, "reason": "Why", "message": message, "lastTransitionTime": now()})
}

#[test]
fn a_healthy_cluster_fits_on_one_screen() {
    let good =
        json!([condition("Available", "True", "fine"), condition("Degraded", "False", "fine")]);
    let expected = "\
shop/kv: Running, 2/2 ready, etcd 3.6.16
Clients      served
Data         protected by backups
Message      all 2 members are healthy
Next         nothing to do

MEMBER    ROLE       HEALTH    VERSION   SIZE       IN USE     NODE
kv-0000   Leader     Healthy   3.6.16    2.00 MiB   1.00 MiB   n1
kv-0001   Follower   Healthy   3.6.16    2.00 MiB   1.00 MiB   n1

Backups      4 stored (1.2 MB); the newest 10m ago at revision 812; the next in 20m
Restorable   any moment from 2026-11-23T03:00:00Z (24h0m ago) to now
Last drill   Proven 3h0m ago from the first store: 12 keys

If you lose  You get
a member     DOWNTIME: a cluster of 2 cannot spare a member
a node       DOWNTIME: every member is on n1; if their data is lost too, see \"all members\"
             - if the backup volume is there, its backups can be lost too
a zone       DOWNTIME: a cluster of 2 cannot spare a member
all members  a recovery that loses about 2 s, once you have declared their volumes lost
             - the first store is in this Kubernetes, and must not be lost with the members' nodes
             - if the operator may not read nodes, you must approve it
Kubernetes   NOTHING BACK: backups go only to a volume; add a bucket

Nothing needs attention.";
    console::set_colors_enabled(false);
    assert_eq!(screen(&cluster(&good), now()), expected);
}

#[test]
fn each_problem_is_listed_once_and_cannot_control_the_terminal() {
    let bad = json!([
        condition("Degraded", "True", "full\u{1b}[2J"),
        condition("Stalled", "True", "full\u{1b}[2J"),
        condition("BackupHealthy", "False", "denied"),
    ]);
    console::set_colors_enabled(false);
    let screen = screen(&cluster(&bad), now());
    let expected = "Needs attention:\n- Why: denied\n- Why: full\\u{1b}[2J\n\n";
    assert!(screen.contains(expected), "{screen}");
}

#[test]
fn a_status_that_nobody_updates_is_not_called_fine() {
    let later = now() + jiff::SignedDuration::from_hours(2);
    assert!(attention(&cluster(&json!([])), later).concat().contains("was due 100m ago"));
    let mut changed = cluster(&json!([]));
    changed.metadata.generation = Some(2);
    assert!(attention(&changed, now()).concat().contains("has not seen the last change"));
    changed.metadata.deletion_timestamp = serde_json::from_value(json!(now())).unwrap();
    let [only] = &attention(&changed, now())[..] else { panic!("not one entry") };
    assert!(only.starts_with("the Cluster is being deleted"), "{only}");
}

#[test]
fn later_data_and_backups_of_which_nothing_is_known_need_attention() {
    for (type_, status) in
        [("LaterData", "True"), ("LaterData", "Unknown"), ("BackupHealthy", "Unknown")]
    {
        let cluster = cluster(&json!([condition(type_, status, "details")]));
        assert_eq!(attention(&cluster, now()), [format!("{type_} is {status} (Why): details")]);
    }
}

#[test]
fn a_majority_that_stays_together_needs_attention() {
    let cluster = cluster(&json!([condition("MembersTogether", "True", "details")]));
    assert_eq!(attention(&cluster, now()), ["MembersTogether is True (Why): details"]);
}

#[test]
fn lost_backups_and_a_silent_sidecar_are_shown() {
    let message = format!("9 backups {}{}: find out", condition::BACKUPS_DISAPPEARED, now());
    let lost = cluster(&json!([condition("BackupHealthy", "True", &message)]));
    assert!(attention(&lost, now())[0].contains(&message));
    let mut silent = condition("BackupHealthy", "Unknown", "no answer");
    silent["reason"] = json!(reason::SIDECAR_UNREACHABLE);
    let shown = screen(&cluster(&json!([silent])), now());
    assert!(shown.contains("to when the sidecar stopped answering"), "{shown}");
}

#[test]
fn an_encrypted_cluster_shows_its_newest_key_and_the_command_that_rebuilds_it() {
    let mut cluster = serde_json::to_value(cluster(&json!([]))).unwrap();
    cluster["spec"]["backup"]["encryption"] = json!({"escrow": ["age1"], "includeSecrets": true});
    cluster["status"]["backupServiceStatus"]["keys"] =
        json!([{"id": "old", "position": 1}, {"id": "new", "position": 2}, {"id": "missing"}]);
    let shown = |cluster: &Value| screen(&serde_json::from_value(cluster.clone()).unwrap(), now());
    assert!(shown(&cluster).contains("\nRebuild      needs backups outside this Kubernetes"));
    cluster["spec"]["backup"]["copy"] = json!({"s3": {"bucket": "far"}});
    let expected = "
Encryption   key new; backups include the Secrets; keep the next line with your escrow key
Rebuild      etcd-backup-sidecar export --store s3://far --namespace shop --cluster kv --escrow-key escrow.txt \
--key-id new | kubectl apply --server-side -f -
";
    assert!(shown(&cluster).contains(expected), "{}", shown(&cluster));

    cluster["status"]["conditions"][0]["reason"] = json!(reason::SECRETS_NOT_SAVED);
    assert!(shown(&cluster).contains("key new; backups lack some of the Secrets"));

    cluster["status"]["conditions"] = json!([condition("LaterData", "True", "details")]);
    let beside_later_data = shown(&cluster);
    assert!(beside_later_data.contains("keep the line that you noted"), "{beside_later_data}");
    assert!(!beside_later_data.contains("--key-id"), "{beside_later_data}");
}

#[test]
fn the_rebuild_command_reads_a_store_that_outlasts_kubernetes() {
    use api::decisions::rebuild::Site::{Inside, Outside, Unknown};

    let mut cluster = serde_json::to_value(cluster(&json!([]))).unwrap();
    cluster["spec"]["backup"] = json!({
        "storageType": "S3", "s3": {"bucket": "first"}, "copy": {"s3": {"bucket": "copy"}},
        "encryption": {"escrow": ["age1"]},
    });
    cluster["status"]["backupServiceStatus"]["keys"] = json!([{"id": "new", "position": 1}]);
    let cluster = serde_json::from_value(cluster).unwrap();
    for (first, copy, store) in [
        (Outside, Outside, "s3://copy"),
        (Inside, Outside, "s3://copy"),
        (Unknown, Outside, "s3://copy"),
        (Inside, Unknown, "s3://copy"),
        (Outside, Inside, "s3://first"),
        (Outside, Unknown, "s3://first"),
        (Unknown, Inside, "s3://first"),
    ] {
        let placement =
            Placement { zones: Err(String::new()), first_bucket: Some(first), copy: Some(copy) };
        let command = rebuild::command(&cluster, &placement).unwrap();
        assert!(command.contains(store), "{first:?} {copy:?}: {command}");
    }
}

#[test]
fn no_forecast_needs_attention() {
    for status in ["False", "Unknown"] {
        let cluster = cluster(&json!([condition("Rebuildable", status, "details")]));
        assert!(attention(&cluster, now()).is_empty(), "{status}");
    }
}

#[test]
fn lost_writes_need_attention() {
    let cluster = cluster(&json!([condition("WritesLost", "True", "after revision 2")]));
    assert!(attention(&cluster, now()).concat().contains("after revision 2"));
}

#[test]
fn without_a_proof_no_range_is_offered_and_a_suspension_is_shown() {
    let mut gap = condition("BackupHealthy", "False", "a piece is missing");
    gap["reason"] = json!(reason::NOT_RECOVERABLE);
    let mut cluster = cluster(&json!([gap]));
    cluster.spec.backup.as_mut().unwrap().suspend = true;
    assert!(screen(&cluster, now()).contains("Restorable   not proven; see above\nSuspended "));
    cluster.status.as_mut().unwrap().conditions.clear();
    assert_eq!(attention(&cluster, now()), ["the operator has not reported on the backups yet"]);
}
