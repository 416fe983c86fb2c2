mod agreement;

use api::names::reason::{Need, Rank};
use api::resources::status::Problem;
use serde_json::{Value, json};

use super::*;

fn cluster(problems: &[Problem]) -> Cluster {
    let member = |name: &str, role: &str| {
        json!({"name": name, "role": role, "health": "Healthy", "version": "3.6.16", "node": "n1",
               "dbSizeBytes": 2_097_152, "dbSizeInUseBytes": 1_048_576})
    };
    serde_json::from_value(json!({
        "metadata": {"name": "kv", "namespace": "shop", "generation": 1},
        "spec": {"size": 2, "backup": {"changeLog": {}, "drill": {}}},
        "status": {
            "phase": "Running", "ready": "2/2", "currentVersion": "3.6.16", "observedGeneration": 1,
            "message": "all 2 members are healthy", "problems": problems, "served": true,
            "records": {"lease": "etcd-operator/etcd-operator"},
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

fn shown(cluster: &Cluster, doubt: Option<Problem>) -> String {
    console::set_colors_enabled(false);
    let status = verdict::complete(cluster, doubt);
    super::screen(
        cluster,
        &status,
        &Err("forbidden".into()),
        &Protection::Off,
        "kubectl etcd -n shop",
        now(),
    )
}

fn screen(cluster: &Cluster) -> String {
    shown(cluster, None)
}

fn now() -> Timestamp {
    "2026-11-24T03:00:00Z".parse().unwrap()
}

fn problem(reason: Reason) -> Problem {
    Problem::new(reason, "why")
}

fn changed(cluster: &Cluster, change: impl FnOnce(&mut Value)) -> Cluster {
    let mut object = json!(cluster);
    change(&mut object);
    serde_json::from_value(object).unwrap()
}

#[track_caller]
fn assert_has(screen: &str, parts: &[&str]) {
    for part in parts {
        assert!(screen.contains(part), "{part}\n{screen}");
    }
}

#[test]
fn a_healthy_cluster_fits_on_one_screen() {
    let expected = "\
shop/kv: Running, 2/2 ready, etcd 3.6.16
Clients      served
Data         protected against the loss of all members, but not of the namespace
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
all members  a recovery that loses about 2 s
             - the first store is in this Kubernetes, and must not be lost with the members' nodes
             - if their nodes are dead, you must confirm that first
             - if the operator may not read nodes, you must approve it
Kubernetes   NOTHING BACK: backups go only to a volume; add a bucket

Nothing needs attention.";
    assert_eq!(screen(&cluster(&[])), expected);
}

#[test]
fn only_causes_are_listed_and_they_cannot_control_the_terminal() {
    let follower = Problem { follows: true, ..problem(Reason::EtcdUnreachable) };
    let screen = screen(&cluster(&[
        Problem::new(Reason::NoQuorum, "down\u{1b}[2J"),
        problem(Reason::SameNode),
        follower,
    ]));
    assert_has(
        &screen,
        &[
            "NOT SERVED: there is no quorum",
            "Needs attention:\n- NoQuorum: down\\u{1b}[2J\n- SameNode: why\n\n",
        ],
    );
}

#[test]
fn without_a_working_operator_nothing_is_claimed() {
    let absent = Problem::new(Reason::StatusOutdated, "the operator is not working");
    let new_spec = changed(&cluster(&[]), |it| it["metadata"]["generation"] = json!(2));
    let deleted = changed(&new_spec, |it| it["metadata"]["deletionTimestamp"] = json!(now()));
    let unread = cluster(&[Problem { rank: Rank::Unknown, ..problem(Reason::KubernetesRefused) }]);
    for (screen, cause) in [
        (shown(&cluster(&[]), Some(absent.clone())), "the operator is not working"),
        (shown(&new_spec, Some(absent)), "the operator is not working\n\n"),
        (screen(&new_spec), "has not seen the last change"),
        (screen(&deleted), "is being deleted"),
        (screen(&unread), "KubernetesRefused: why"),
    ] {
        assert_has(
            &screen,
            &[cause, "shop/kv: unknown,", "Clients      unknown", "Data         unknown"],
        );
        for claim in
            ["2/2", "Healthy", "served", "protected", "to now", "a recovery", "Nothing needs"]
        {
            assert!(!screen.contains(claim), "{claim}\n{screen}");
        }
    }
}

#[test]
fn the_next_step_says_who_has_to_act() {
    let recovering = problem(Reason::QuorumLost).needing(Need::Work);
    let without_node =
        Problem { rank: Rank::Members, ..problem(Reason::Healing).needing(Need::Arrival) };
    for (problems, next) in [
        (vec![problem(Reason::NoDrillYet)], "nothing to do"),
        (vec![problem(Reason::Scaling)], "wait, and check again"),
        (vec![recovering, problem(Reason::MembersKeepFailing)], "wait, and check again"),
        (vec![without_node], "fix the problem below"),
        (
            vec![problem(Reason::Denied), problem(Reason::Scaling), problem(Reason::SameNode)],
            "fix the problems below, from the top",
        ),
    ] {
        assert_has(&screen(&cluster(&problems)), &[&format!("Next         {next}\n")]);
    }
    let asking = changed(&cluster(&[problem(Reason::QuorumLost)]), |it| {
        it["status"]["records"]["questions"] = json!([{}]);
    });
    assert_has(&screen(&asking), &["your decision: run `kubectl etcd -n shop resolve kv`"]);
}

#[test]
fn a_store_that_cannot_be_listed_is_a_cause_and_not_a_reason_to_start_empty() {
    let waiting = Problem { rank: Rank::Outage, ..problem(Reason::Creating) };
    let screen = screen(&changed(&cluster(&[waiting]), |it| {
        it["status"]["served"] = json!(false);
        it["status"]["records"]["questions"] = json!([{"reason": "Creating"}]);
    }));
    assert_has(&screen, &["fix its cause", "1 problem needs attention"]);
    assert!(!screen.contains("your decision"), "{screen}");
}

#[test]
fn the_restorable_range_reaches_the_present_only_while_the_backups_have_no_problem() {
    assert_has(&screen(&cluster(&[problem(Reason::Unavailable)])), &["to an unknown time"]);
}

#[test]
fn a_quorum_does_not_serve_clients_that_are_refused_or_misled() {
    for (reason, clients) in [
        (Reason::ServiceMissing, "NOT SERVED: their Service"),
        (Reason::ClientsRefused, "REFUSED"),
        (Reason::ServiceClash, "AT RISK"),
        (Reason::NoSpace, "CANNOT WRITE"),
    ] {
        assert_has(&screen(&cluster(&[problem(reason)])), &[&format!("Clients      {clients}")]);
    }
}

#[test]
fn backups_that_were_never_stored_bring_nothing_back() {
    let never = changed(&cluster(&[problem(Reason::WrongAddress)]), |it| {
        it["status"]["backupServiceStatus"] = json!(null);
    });
    let screen = screen(&never);
    assert_has(
        &screen,
        &[
            "NOT PROTECTED: no backup is stored yet",
            "Restorable   nothing",
            "all members  NOTHING BACK: no backup is stored",
        ],
    );
    assert!(!screen.contains("NOT PROVEN"), "{screen}");
}

#[test]
fn a_survivor_stands_out_and_no_member_leads() {
    let lost = changed(&cluster(&[problem(Reason::QuorumLost)]), |it| {
        let rows = &mut it["status"]["memberStatuses"];
        rows[0] = json!({"name": "kv-0000", "role": "Leader", "health": "Unhealthy", "message": "it has no pod"});
        rows[1] = json!({"name": "kv-0001", "role": "Follower", "health": "Unhealthy", "survivingRevision": 42});
    });
    assert_has(
        &screen(&lost),
        &[
            "kv-0000   -      Unhealthy\n",
            "kv-0001   -      Survivor at revision 42\n",
            "kv-0000: it has no pod",
        ],
    );
}

#[test]
fn hibernated_members_are_stopped() {
    let asleep = changed(&cluster(&[]), |it| {
        it["status"]["phase"] = json!("Hibernated");
        it["status"]["memberStatuses"] = json!([{"name": "kv-0000", "role": "Follower", "health": "Unhealthy", "message": "stopped"}]);
    });
    let screen = screen(&asleep);
    assert_has(
        &screen,
        &[
            "because the cluster is hibernated",
            "kv-0000   -      Stopped\n\n",
            "Nothing needs attention.",
        ],
    );
    assert!(!screen.contains("a node"), "{screen}");
}

#[test]
fn a_rehearsal_says_that_it_is_one_and_is_not_told_to_take_backups() {
    let rehearsal = changed(&cluster(&[]), |it| {
        it["metadata"]["labels"] = json!({REHEARSAL: "kv"});
        it["spec"]["backup"] = json!(null);
    });
    let screen = screen(&rehearsal);
    assert_has(
        &screen,
        &["shop/kv (a rehearsal): Running", "not protected, because this is a rehearsal"],
    );
    assert!(!screen.contains("spec.backup"), "{screen}");
}

#[test]
fn no_range_is_offered_beyond_the_evidence() {
    assert_has(
        &screen(&cluster(&[problem(Reason::SidecarUnreachable)])),
        &["to when the sidecar stopped answering", "Data         unknown"],
    );
    let suspended = changed(&cluster(&[problem(Reason::NotRecoverable)]), |it| {
        it["spec"]["backup"]["suspend"] = json!(true);
    });
    assert_has(&screen(&suspended), &["Restorable   not proven; see above\nSuspended "]);
}

#[test]
fn an_encrypted_cluster_shows_its_newest_key_and_the_command_that_rebuilds_it() {
    let encrypted = |problems: &[Problem], copy: Value| {
        screen(&changed(&cluster(problems), |it| {
            it["spec"]["backup"]["encryption"] =
                json!({"escrow": ["age1"], "includeSecrets": true});
            it["spec"]["backup"]["copy"] = copy;
            it["status"]["backupServiceStatus"]["keys"] = json!([{"id": "old", "position": 1}, {"id": "new", "position": 2}, {"id": "missing"}]);
        }))
    };
    assert_has(
        &encrypted(&[], json!(null)),
        &["\nRebuild      needs backups outside this Kubernetes"],
    );
    let with_copy = |problems: &[Problem]| encrypted(problems, json!({"s3": {"bucket": "far"}}));
    let expected = "
Encryption   key new; backups include the Secrets; keep the next line with your escrow key
Rebuild      etcd-backup-sidecar export --store s3://far --namespace shop --cluster kv --escrow-key escrow.txt \
--key-id new | kubectl apply --server-side -f -
";
    assert_has(&with_copy(&[]), &[expected]);
    assert_has(
        &with_copy(&[problem(Reason::SecretsNotSaved)]),
        &["key new; backups lack some of the Secrets"],
    );
    let beside_later_data = with_copy(&[problem(Reason::LaterBackups)]);
    assert_has(&beside_later_data, &["keep the line that you noted", "Data         AT RISK"]);
    assert!(!beside_later_data.contains("--key-id"), "{beside_later_data}");
}

#[test]
fn an_unencrypted_cluster_with_a_bucket_shows_a_command_that_keeps_its_field_manager() {
    for (manager, operation, flag) in
        [("helm", "Apply", " --managed-by helm"), ("helm", "Update", ""), ("kubectl", "Apply", "")]
    {
        let shown = screen(&changed(&cluster(&[]), |it| {
            it["metadata"]["managedFields"] = json!([{"manager": manager, "operation": operation}]);
            it["spec"]["backup"] = json!({"s3": {"bucket": "far"}});
        }));
        let expected = format!(
            "
Rebuild      etcd-backup-sidecar export --store s3://far --namespace shop --cluster kv --trust-store{flag} --output rebuild.yaml
             then review that file, and run: kubectl apply --server-side -f rebuild.yaml
"
        );
        assert_has(&shown, &[&expected]);
    }
}

#[test]
fn the_rebuild_command_reads_a_store_that_outlasts_kubernetes() {
    for (first, copy, store) in [
        ("Outside", "Outside", "s3://copy"),
        ("Inside", "Outside", "s3://copy"),
        ("Unknown", "Outside", "s3://copy"),
        ("Inside", "Unknown", "s3://copy"),
        ("Outside", "Inside", "s3://first"),
        ("Outside", "Unknown", "s3://first"),
        ("Unknown", "Inside", "s3://first"),
    ] {
        let cluster = changed(&cluster(&[]), |it| {
            it["spec"]["backup"] = json!({
                "storageType": "S3", "s3": {"bucket": "first"}, "copy": {"s3": {"bucket": "copy"}}, "encryption": {"escrow": ["age1"]},
            });
            it["status"]["backupServiceStatus"] =
                json!({"keys": [{"id": "new", "position": 1}], "site": first, "copySite": copy});
        });
        let command = rebuild::command(&cluster, cluster.status.as_ref().unwrap()).unwrap();
        assert!(command.contains(store), "{first} {copy}: {command}");
    }
}
