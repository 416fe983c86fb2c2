//! The verdict, and which findings the screen shows.

use api::resources::Cluster;
use serde_json::{Value, json};

use super::{attention, cluster, now, screen};
use crate::status::causes::findings;
use crate::status::deletion::Protection;
use crate::status::state::State;
use crate::status::stuck_pods::stuck;

const GREEN: &str = "Nothing needs attention.";
const SERVING: &str = "Available=True/QuorumHealthy";

/// `conditions` are words such as `Type=Status/Reason`. The message of each is `about Type`.
fn with(phase: &str, conditions: &str) -> Value {
    let parse = |word: &str| {
        let (type_, rest) = word.split_once('=').unwrap();
        let (status, reason) = rest.split_once('/').unwrap();
        json!({"type": type_, "status": status, "reason": reason, "message": format!("about {type_}"),
               "lastTransitionTime": now()})
    };
    let conditions: Vec<Value> = conditions.split_whitespace().map(parse).collect();
    let mut object = serde_json::to_value(cluster(&json!(conditions))).unwrap();
    object["status"]["phase"] = json!(phase);
    object
}

fn typed(object: &Value) -> Cluster {
    serde_json::from_value(object.clone()).unwrap()
}

fn shown(object: &Value) -> String {
    console::set_colors_enabled(false);
    screen(&typed(object), now())
}

fn causes(text: &str) -> Vec<&str> {
    text.lines().filter_map(|line| line.strip_prefix("- ")).collect()
}

#[test]
fn a_rebuild_that_waits_shows_its_backup_and_one_cause() {
    let mut object = with(
        "Creating",
        "Available=False/Creating Progressing=True/Creating Degraded=True/SecretMissing AuthReady=False/Waiting \
         TLSReady=False/CertificateMissing BackupHealthy=Unknown/NoBackupYet Stalled=True/SecretMissing",
    );
    object["spec"]["restore"] = json!({"ifNoBackup": "Wait"});
    object["status"]["ready"] = json!("0/2");
    object["status"]["message"] = json!("about Degraded");
    object["status"]["memberStatuses"] = json!([]);
    object["status"]["records"] = json!({"start": {"foundBackup": "b7"}});
    let expected = "\
shop/kv: Creating, 0/2 ready, etcd 3.6.16
Clients      NOT SERVED: the cluster has not started
Data         not restored yet
Next         fix the problem below

Needs attention:
- SecretMissing: about Degraded

Found        backup b7

1 problem needs attention; see above.";
    assert_eq!(shown(&object), expected);
    assert_eq!(attention(&typed(&object), now()).len(), 6);
}

#[test]
fn a_change_needs_attention_once_it_has_stopped() {
    let moving = shown(&with("Upgrading", &format!("{SERVING} Progressing=True/Upgrading")));
    assert!(moving.contains("\nIn progress  about Progressing\n"), "{moving}");
    assert!(moving.contains("\nNext         wait, and check again\n"), "{moving}");
    assert!(moving.ends_with(GREEN), "{moving}");
    for (type_, reason) in [
        ("Progressing", "UpgradeStopped"),
        ("Progressing", "RestoreStoreFails"),
        ("Progressing", "Waiting"),
        ("Ready", "ServiceMissing"),
    ] {
        let object = with("Upgrading", &format!("{SERVING} {type_}=False/{reason}"));
        assert_eq!(causes(&shown(&object)), [format!("{reason}: about {type_}")]);
        let entry = format!("{type_} is False ({reason}): about {type_}");
        assert_eq!(attention(&typed(&object), now()), [entry]);
    }
}

#[test]
fn a_new_member_is_progress_unless_its_pod_cannot_start() {
    let mut object = with("Scaling", &format!("{SERVING} Progressing=True/Scaling"));
    object["status"]["memberStatuses"][1] = json!({"name": "kv-0001", "role": "Unstarted", "health": "Unhealthy", "message": "pending", "since": now()});
    let text = shown(&object);
    assert!(causes(&text).is_empty() && text.ends_with("check again later."), "{text}");
    assert_eq!(attention(&typed(&object), now()), ["kv-0001: pending"]);

    let no_node = json!({"conditions": [{"type": "PodScheduled", "status": "False"}]});
    let waits = |reason| {
        let container = json!({"name": "etcd", "image": "", "imageID": "", "ready": false, "restartCount": 0,
                               "state": {"waiting": {"reason": reason}}});
        json!({"containerStatuses": [container]})
    };
    for (created, status, reason) in [
        ("02:59:30", no_node.clone(), None),
        ("02:58:00", no_node, Some("Unschedulable")),
        ("02:58:00", waits("PodInitializing"), None),
        ("02:59:30", waits("ImagePullBackOff"), Some("ImagePullBackOff")),
    ] {
        // The first pod of a cluster, and a joining one, have no row yet.
        for name in ["kv-0001", "kv-0007"] {
            let metadata =
                json!({"name": name, "creationTimestamp": format!("2026-11-24T{created}Z")});
            let pod = serde_json::from_value(json!({"metadata": metadata, "status": status}));
            let cluster = typed(&object);
            let mut state = State::of(&cluster, now());
            state.stuck_pods.extend(stuck(&pod.unwrap(), now()));
            let found = findings(&state, &Protection::Off);
            let expected = reason.map(|reason| {
                format!(
                    "pod {name} cannot start ({reason}); see `kubectl -n shop describe pod {name}`"
                )
            });
            assert_eq!(found.causes(), expected.as_slice());
        }
    }
}

#[test]
fn an_outage_is_one_cause_and_comes_first() {
    let object = with(
        "Unrecoverable",
        "MembersTogether=True/SameNode Available=False/QuorumLost Progressing=False/QuorumLost \
         Degraded=True/QuorumLost Unrecoverable=True/NoUsableBackup BackupHealthy=False/LogBehind \
         RestoreProven=False/DrillOverdue Stalled=True/QuorumLost",
    );
    let expected = ["NoUsableBackup: about Unrecoverable", "SameNode: about MembersTogether"];
    assert_eq!(causes(&shown(&object)), expected);
}

#[test]
fn the_sidecar_and_a_member_can_have_two_problems_with_one_reason() {
    let both =
        "Degraded=True/FailedCreate BackupHealthy=False/FailedCreate Stalled=True/FailedCreate";
    let expected = ["FailedCreate: about BackupHealthy", "FailedCreate: about Degraded"];
    assert_eq!(causes(&shown(&with("Healing", &format!("{SERVING} {both}")))), expected);
}

#[test]
fn a_question_leads_to_resolve() {
    for (conditions, cause) in
        [("LaterData=True/LaterBackups", "about LaterData"), ("", "there is later data")]
    {
        let mut object = with("Running", &format!("{SERVING} {conditions}"));
        object["status"]["records"] =
            json!({"questions": [{"reason": "LaterBackups", "problem": "there is later data"}]});
        let text = shown(&object);
        assert!(text.contains("run `kubectl etcd -n shop resolve kv`"), "{text}");
        assert_eq!(causes(&text), [format!("LaterBackups: {cause}")]);
    }
}

#[test]
fn hibernated_members_are_stopped() {
    let mut object = with("Hibernated", "Available=False/Hibernated Progressing=False/Hibernated");
    object["spec"]["hibernated"] = json!(true);
    let mut new = object.clone();
    new["status"]["backupServiceStatus"] = json!(null);
    assert!(attention(&typed(&new), now()).is_empty(), "it has no data to back up");

    object["status"]["served"] = json!(true);
    for index in [0, 1] {
        object["status"]["memberStatuses"][index]["health"] = json!("Unhealthy");
    }
    let text = shown(&object);
    assert_eq!(text.matches("Stopped").count(), 2, "{text}");
    assert!(!text.contains("Unhealthy") && !text.contains("DOWNTIME"), "{text}");
    assert!(text.ends_with(GREEN), "{text}");
}

#[test]
fn the_operators_message_is_shown_once() {
    for (phase, conditions, message) in [
        ("Running", SERVING, "a defragmentation has failed"),
        ("Creating", "Available=False/Creating Progressing=True/Creating", "the source is frozen"),
        ("Upgrading", "Progressing=True/Upgrading", "about Progressing"),
        ("Running", "Degraded=True/NameClash", "about Degraded"),
    ] {
        let mut object = with(phase, conditions);
        object["status"]["message"] = json!(message);
        let text = shown(&object);
        assert_eq!(text.matches(message).count(), 1, "{text}");
    }
}

#[test]
fn a_quorum_does_not_serve_clients_that_are_refused_or_misled() {
    for (reason, verdict) in
        [("ClientsRefused", "REFUSED"), ("ServiceClash", "AT RISK"), ("OldEtcdServes", "AT RISK")]
    {
        let text = shown(&with("Running", &format!("{SERVING} Degraded=True/{reason}")));
        assert!(text.contains(&format!("\nClients      {verdict}")), "{text}");
    }
}

#[test]
fn an_outdated_status_gives_no_verdict() {
    let current = with("Running", SERVING);
    let mut outdated = [current.clone(), current.clone(), current];
    outdated[0]["metadata"]["generation"] = json!(2);
    outdated[1]["status"]["conditions"][0]["observedGeneration"] = json!(0);
    outdated[2]["status"]["backupServiceStatus"]["next"] = json!("2026-11-24T01:00:00Z");
    for object in &outdated {
        let text = shown(object);
        assert_eq!(text.matches("unknown, because the status is out of date").count(), 2, "{text}");
        assert_eq!(causes(&text).len(), 1, "{text}");
    }
}

/// For each type, the conditions to combine. `!` marks those that must always lead to a cause on the screen.
const CHOICES: [(&str, &str); 9] = [
    (
        "Available",
        "True/QuorumHealthy False/Creating !False/NoQuorum !False/QuorumLost !False/NoSpace",
    ),
    (
        "Progressing",
        "False/AsSpecified True/Creating True/Healing !False/UpgradeStopped !False/Waiting",
    ),
    (
        "Degraded",
        "False/MembersHealthy True/MemberUnhealthy !True/QuorumLost !True/NoSpace !True/SecretMissing",
    ),
    (
        "Stalled",
        "False/None False/None !True/QuorumLost !True/UpgradeStopped !True/VolumeTooSmall !True/Waiting",
    ),
    (
        "BackupHealthy",
        "True/BackedUp True/BackedUp Unknown/NoBackupYet !False/LogBehind !False/Denied",
    ),
    ("StorageReady", "True/VolumesAsSpecified False/VolumeGrowing !False/VolumeTooSmall"),
    ("AuthReady", "True/AuthEnabled True/AuthEnabled False/Waiting !False/SecretUnusable"),
    ("LaterData", "False/None False/None Unknown/NotCompared !True/LaterBackups"),
    ("RestoreProven", "True/Proven True/Proven !False/DrillOverdue"),
];

#[test]
fn no_problem_is_hidden_and_no_cause_is_repeated() {
    let mut seed = 1_u64;
    let mut pick = |words: &'static str| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let words: Vec<_> = words.split(' ').collect();
        let number = usize::try_from(seed >> 40).unwrap();
        // Half of the picks are the first word, so that single problems occur too.
        words.get(number % (2 * words.len())).copied().unwrap_or(words[0])
    };
    for _ in 0..3_000 {
        let picked = CHOICES.map(|(type_, words)| format!("{type_}={}", pick(words))).join(" ");
        let phase = pick("Running Creating Healing Failed NoQuorum");
        let mut object = with(phase, &picked.replace('!', ""));
        object["status"]["memberStatuses"][1]["health"] = json!(pick("Healthy Unhealthy"));
        let (text, entries) = (shown(&object), attention(&typed(&object), now()));
        let listed = causes(&text);
        let case = format!("{picked}\n{text}");

        assert_eq!(text.ends_with(GREEN), entries.is_empty(), "{case}");
        assert!(!picked.contains('!') || !listed.is_empty(), "{case}");
        assert!(listed.is_empty() || !entries.is_empty(), "{case}");
        assert!(entries.is_empty() || !listed.is_empty() || text.contains("In progress"), "{case}");
        let mut reasons: Vec<_> = listed.iter().map(|it| it.split(':').next()).collect();
        reasons.sort_unstable();
        reasons.dedup();
        assert_eq!(reasons.len(), listed.len(), "{case}");
        for independent in ["Denied", "LaterBackups", "VolumeTooSmall", "UpgradeStopped"] {
            assert_eq!(
                picked.contains(independent),
                listed.concat().contains(independent),
                "{case}"
            );
        }
    }
}
