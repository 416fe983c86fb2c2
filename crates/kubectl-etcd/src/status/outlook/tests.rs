use api::decisions::rebuild::Site;
use api::names::reason::Reason;
use api::resources::status::Problem;
use serde_json::{Value, json};

use super::answer::Outcome::{
    self, Downtime, NothingBack, Rebuild, Recovery, Unaffected, Unknown, Unproven,
};
use super::*;

const NOW: &str = "2026-11-24T03:00:00Z";
const PROMISE: &str = "the newest backup would rebuild this cluster; etcd-backup-sidecar export brings back these Secrets: \
                       kv-backup-key, kv-client-ca, kv-connection";

/// The production example, with a member in each of three zones.
struct Case {
    cluster: Value,
    zones: Zones,
}

fn production() -> Case {
    let example = include_str!("../../../../../deploy/examples/production.yaml");
    let mut cluster: Value = serde_saphyr::from_multiple(example).unwrap().pop().unwrap();
    let member = |(number, node)| json!({"name": format!("kv-{number}"), "role": "Follower", "health": "Healthy", "node": node});
    let members = [(0, "a1"), (1, "b1"), (2, "c1")].map(member);
    let promise = json!({"type": "Rebuildable", "status": "True", "reason": "Fine", "message": PROMISE, "lastTransitionTime": NOW});
    cluster["metadata"]["generation"] = json!(1);
    cluster["status"] = json!({
        "observedGeneration": 1, "memberStatuses": members, "served": true,
        "records": {"readsNodes": true, "rebuildableGeneration": 1, "lease": "a/b"},
        "conditions": [promise],
        "backupServiceStatus": {
            "site": "Outside", "backups": 1, "backupSize": 1, "changeLog": {"since": NOW},
            "recentBackup": {"creationTime": "2026-11-24T02:50:00Z", "size": 1, "version": "3.6.16",
                             "timeTookInSecond": 1, "id": "b", "revision": 812},
        },
    });
    let zones = ["a1", "a2", "b1", "c1"].map(|node| (node.to_owned(), node[..1].to_owned()));
    Case { cluster, zones: Ok(zones.into()) }
}

impl Case {
    fn with(mut self, pointer: &str, value: impl Into<Value>) -> Self {
        let (parent, field) = pointer.rsplit_once('/').unwrap();
        self.cluster.pointer_mut(parent).unwrap()[field] = value.into();
        self
    }

    fn stores(self, first: Option<Site>, copy: Option<Site>) -> Self {
        self.with(
            "/spec/backup/storageType",
            if first.is_some() { "S3" } else { "PersistentVolume" },
        )
        .with("/spec/backup/copy", copy.map(|_| json!({"s3": {"bucket": "far"}})))
        .with("/status/backupServiceStatus/site", json!(first))
        .with("/status/backupServiceStatus/copySite", json!(copy))
    }

    fn answers(&self) -> Vec<Answer> {
        let cluster = serde_json::from_value(self.cluster.clone()).unwrap();
        answers(
            &cluster,
            &crate::status::verdict::complete(&cluster, None),
            &self.zones,
            NOW.parse().unwrap(),
        )
    }

    fn outcomes(&self) -> Vec<Outcome> {
        self.answers().iter().map(|answer| answer.forecast.outcome).collect()
    }

    fn text(&self) -> String {
        crate::status::text::facts(&table(&self.answers())).join("\n")
    }

    #[track_caller]
    fn says(&self, words: &str) {
        assert!(self.text().contains(words), "{}", self.text());
    }
}

#[test]
fn the_production_example_survives_everything_as_the_checklist_shows() {
    let case = production();
    assert_eq!(case.outcomes(), [Unaffected, Unaffected, Unaffected, Recovery, Rebuild]);
    let checklist = include_str!("../../../../../docs/production.md");
    for line in case.text().lines() {
        assert!(checklist.contains(line), "{line}");
    }
    let member = json!({
        "loss": "Member", "outcome": "Unaffected", "needsUser": false, "message": "no downtime and no loss", "notes": [],
    });
    assert_eq!(json!(case.answers()[0]), member);
}

#[test]
fn a_majority_in_one_place_means_downtime() {
    let zone = production().with("/status/memberStatuses/1/node", "a2");
    assert_eq!(zone.outcomes()[..3], [Unaffected, Unaffected, Downtime]);
    zone.says("DOWNTIME: kv-0 and kv-1 are in a,");
    zone.says("the operator moves one once spec.pod spreads members over zones");
    let node = production().with("/status/memberStatuses/1/node", "a1");
    assert_eq!(node.outcomes()[..3], [Unaffected, Downtime, Downtime]);
}

#[test]
fn without_a_spare_voter_any_loss_means_downtime_and_no_move_is_promised() {
    for (field, value) in [("health", "Unhealthy"), ("health", "Unknown"), ("role", "Learner")] {
        let case = production().with("/status/memberStatuses/1/node", "a2");
        let case = case.with(&format!("/status/memberStatuses/2/{field}"), value);
        assert_eq!(case.outcomes()[..3], [Downtime; 3]);
        assert!(!case.text().contains("moves"), "{}", case.text());
    }
}

#[test]
fn zones_that_cannot_be_read_are_unknown() {
    let mut case = production().with("/status/memberStatuses/1/node", "unlabelled");
    assert_eq!(case.outcomes()[..3], [Unaffected, Unaffected, Unknown]);
    case.zones = Err("you may not read nodes".into());
    case.says("a zone       unknown: you may not read nodes");
}

#[test]
fn nothing_is_promised_without_evidence() {
    for reason in [Reason::SidecarUnreachable, Reason::Denied, Reason::DrillFailed] {
        let case = production().with("/status/problems", json!([Problem::new(reason, "why")]));
        assert_eq!(case.outcomes()[3], Unproven, "{reason:?}");
    }
    assert_eq!(production().with("/metadata/generation", 2).outcomes(), [Unknown; 5]);
    assert_eq!(
        production().with("/status/backupServiceStatus/recentBackup", ()).outcomes()[3..],
        [NothingBack; 2]
    );
    assert_eq!(production().with("/spec/backup", ()).outcomes()[3..], [NothingBack; 2]);
}

#[test]
fn only_a_store_outside_kubernetes_outlasts_it() {
    let (outside, inside) = (Some(Site::Outside), Some(Site::Inside));
    for (first, copy, expected) in [
        (None, None, NothingBack),
        (inside, inside, NothingBack),
        (Some(Site::Unknown), inside, Unknown),
        (None, outside, Rebuild),
        (outside, inside, Rebuild),
    ] {
        assert_eq!(production().stores(first, copy).outcomes()[4], expected, "{first:?} {copy:?}");
    }
    production().stores(outside, inside).says("a rebuild that loses about 2 s");
    production().stores(None, outside).says("a rebuild that loses about 32 s");
}

#[test]
fn settings_that_change_the_result_are_named() {
    let since_backup = "loses the writes since the newest backup (10m ago)";
    for (pointer, value, words) in [
        ("/spec/backup/changeLog", json!({"maxLoss": "10s"}), "a recovery that loses about 10 s"),
        ("/spec/backup/changeLog", json!({"enabled": false}), since_backup),
        ("/status/backupServiceStatus/changeLog/since", json!(null), since_backup),
        ("/status/backupServiceStatus/suspended", json!(true), since_backup),
        ("/spec/recovery", json!({"quorumLoss": "Manual"}), "lost and approved it"),
        ("/status/records/readsNodes", json!(false), "lost and approved it"),
        ("/status/records/readsNodes", json!(null), "if the operator may not read nodes"),
        ("/spec/paused", json!(true), "unset spec.paused"),
    ] {
        production().with(pointer, value).says(words);
    }
}

#[test]
fn only_the_operator_promises_a_rebuild() {
    for restore in [json!(null), json!({"ifNoBackup": "Wait"})] {
        let case = || production().with("/spec/restore", restore.clone());
        assert_eq!(case().outcomes()[4], Rebuild);
        let unproven = || case().with("/status/records/rebuildableGeneration", ());
        unproven()
            .with("/status/conditions/0/message", "too small: raise it")
            .says("Kubernetes   NOT PROVEN: too small: raise it");
        unproven()
            .with("/status/conditions", json!([]))
            .says("NOT PROVEN: the operator has not said");
    }
}

#[test]
fn a_rebuild_from_git_needs_the_user_only_for_generated_secrets() {
    let from_git = || production().with("/spec/restore", json!({"ifNoBackup": "Wait"}));
    from_git().says("once you have brought back its Secrets");
    assert!(from_git().answers()[4].forecast.needs_user);
    let own_key = from_git().with("/spec/backup/encryption", json!({"keySecret": "k"}));
    assert!(!own_key.answers()[4].forecast.needs_user);
}
