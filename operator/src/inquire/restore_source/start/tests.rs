//! Each rule for the data that a new cluster starts with, and their order.

use api::decisions::rebuild::{ClientSettings, Finding};
use api::names::annotations::{
    ALLOW_PLAIN_CLIENTS, IGNORE_LATER_DATA, LATEST_REVISION, REPLACES_STATEFULSET, RESTORE_FROM,
    SOURCE_STOPPED, START_EMPTY, TAKE_OVER,
};
use api::resources::{Cluster, spec::IfNoBackup, status::StartRecord};
use api::sidecar_protocol::survey::{Holding, Survey, SurveyedBackup, SurveyedCluster};
use api::sidecar_protocol::{Selected, Selection, StoredBackup};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use serde_json::{Value, from_value, json};

use super::decision::{LeftBehind, StartDecision, StartFacts};
use super::running_source::track_running_source;
use crate::inquire::restore_source::consent::Wait;
use crate::inquire::restore_source::differences;
use crate::inquire::restore_source::no_data::NoData;

fn at(seconds: i64) -> Timestamp {
    "2026-11-24T03:00:00Z".parse::<Timestamp>().unwrap() + SignedDuration::from_secs(seconds)
}

fn backup() -> StoredBackup {
    from_value(json!({
        "id": "b2", "clusterUid": "old", "reason": "scheduled", "etcdVersion": "3.6.16", "revision": 9,
        "compactRevision": 0, "authEnabled": true, "rawSize": 1, "storedSize": 1, "manifestDigest": "ab",
        "startTime": at(0), "finishTime": at(1), "location": "s3://near",
    }))
    .unwrap()
}

/// The cluster `new` beside what `old` has left.
struct Case {
    cluster: Cluster,
    survey: Survey,
    record: StartRecord,
    has_volumes: bool,
    has_pods: bool,
    is_store_down: bool,
    secrets: Vec<&'static str>,
}

/// `old` has a good backup, and no change log.
fn lost() -> Case {
    let cluster = json!({
        "metadata": {"name": "kv", "namespace": "shop", "uid": "new"},
        "spec": {"size": 1, "TLS": {"enabled": false}, "backup": {},
                 "restore": {"backupClusterName": "kv", "ifNoBackup": "StartEmpty"}},
        "status": {"currentVersion": "3.6.16"},
    });
    let survey = Survey {
        stores: vec![Holding::Objects; 2],
        clusters: vec![SurveyedCluster { uid: "old".into(), ..SurveyedCluster::default() }],
        selection: Selection::Found(Box::new(Selected::new(backup()))),
        is_encrypted: false,
        attachments: Vec::new(),
        spec_error: None,
        is_beyond_keys: false,
    };
    let (cluster, record) = (from_value(cluster).unwrap(), StartRecord::default());
    Case {
        cluster,
        survey,
        record,
        has_volumes: false,
        has_pods: false,
        is_store_down: false,
        secrets: Vec::new(),
    }
}

fn selecting(selection: Selection) -> Case {
    lost().with(|it| it.survey.selection = selection)
}

fn holding(stores: &[Holding]) -> Case {
    selecting(Selection::Nothing).with(|it| it.survey.stores = stores.to_vec())
}

fn empty() -> Case {
    holding(&[Holding::Nothing; 2])
}

impl Case {
    fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    fn annotated(mut self, key: &str, value: &str) -> Self {
        self.cluster.annotations_mut().insert(key.into(), value.into());
        self
    }

    fn spec(mut self, field: &str, value: Value) -> Self {
        let mut spec = json!(self.cluster.spec);
        spec[field] = value;
        self.cluster.spec = from_value(spec).unwrap();
        self
    }

    fn status(self, status: Value) -> Self {
        self.with(|it| it.cluster.status = from_value(status).unwrap())
    }

    fn waiting(self) -> Self {
        self.with(|it| {
            it.cluster.spec.restore.as_mut().unwrap().if_no_backup = Some(IfNoBackup::Wait);
        })
    }

    fn volumes(self) -> Self {
        Self { has_volumes: true, ..self }
    }

    fn secret(self, name: &'static str) -> Self {
        self.with(|it| it.secrets.push(name))
    }

    fn beside(self, mut other: SurveyedCluster) -> Self {
        other.uid = "other".into();
        self.with(|it| it.survey.clusters.push(other))
    }

    /// A listing at this second shows that much silence.
    fn listed(mut self, second: i64, silence: i64) -> Self {
        self.survey.clusters[0].silent_seconds = Some(silence);
        self.record = track_running_source(self.record, &self.survey, at(second));
        self
    }

    fn deleted(mut self) -> Self {
        self.survey.clusters[0].silent_seconds = None;
        self.survey.clusters[0].is_deleted = true;
        self.record = track_running_source(self.record, &self.survey, at(900));
        self
    }

    fn verdict(&self) -> String {
        let findings = differences::findings_for_survey(&self.cluster, &self.survey);
        let needed = findings.iter().filter_map(Finding::secret);
        let volumes = LeftBehind {
            uid: "old".into(),
            names: "data-kv-0000".into(),
            other_namespace: None,
            fits: true,
            has_pods: self.has_pods,
            awaits_consent: self.cluster.annotations().contains_key(TAKE_OVER),
        };
        let facts = StartFacts {
            cluster: &self.cluster,
            stores: vec!["s3://near".into(), "s3://far".into()],
            survey: &self.survey,
            failure: self.is_store_down.then(|| NoData::Waiting("no answer".into())),
            left_behind: self.has_volumes.then_some(volumes),
            findings: &findings,
            missing_secrets: needed
                .filter(|it| !self.secrets.contains(&it.name.as_str()))
                .collect(),
            running_source: self.record.running_source.clone(),
        };
        match facts.decide() {
            StartDecision::Restore(selected) => {
                let warnings =
                    differences::warnings(&self.cluster, selected, differences::Intent::Rebuild);
                format!("restore {} {warnings:?}", selected.backup.id)
            }
            StartDecision::RecordVersion(version) => format!("record {version}"),
            StartDecision::AwaitSecrets(why) => format!("await: {why}"),
            StartDecision::AwaitStore(why) => format!("await: {}", shown(&why)),
            StartDecision::RecordTls(mode) => format!("record {mode:?}"),
            StartDecision::StartWithout(note) => format!("empty: {}", note.unwrap_or_default()),
            StartDecision::AwaitSilence { left, why } => format!("wait {left:?}: {}", shown(&why)),
            StartDecision::Blocked(why) => format!("blocked: {}", shown(&why)),
        }
    }
}

/// The message, and then each choice as `[NAME KEY=VALUE] LOSS`. It names the command exactly if there is a question.
fn shown(wait: &Wait) -> String {
    let message = &wait.message;
    let names_command = message.ends_with(" run `kubectl etcd resolve kv -n shop`");
    assert_eq!(names_command, wait.question.is_some(), "{message}");
    let mut parts = vec![message.clone()];
    for choice in wait.question.iter().flat_map(|question| &question.choices) {
        assert!(!choice.effect.is_empty() && !choice.gives_up.is_empty(), "{choice:?}");
        let (key, value) = choice.annotations.first_key_value().unwrap();
        let key = key.strip_prefix("etcd.coreos.com/").unwrap();
        parts.push(format!("[{} {key}={value}] {}", choice.name, choice.gives_up));
    }
    parts.join(" ")
}

/// Each row has a case, the kind of its verdict, and words of the message.
fn check(rows: Vec<(Case, &str, &str)>) {
    for (row, (case, kind, words)) in rows.into_iter().enumerate() {
        let verdict = case.verdict();
        assert!(verdict.starts_with(kind) && verdict.contains(words), "row {row}: {verdict}");
    }
}

#[test]
fn nothing_starts_empty_unless_every_store_holds_nothing_or_the_user_says_so() {
    let restoring = json!({"restore": {"cause": "Manual", "firstMember": 0, "stage": "Restoring"}});
    check(vec![
        (empty(), "empty", "shop/kv in s3://near or s3://far"),
        (empty().waiting(), "blocked", "start-empty=new"),
        (empty().waiting(), "blocked", "check the bucket, its prefix and the namespace"),
        (empty().waiting().annotated(START_EMPTY, "new"), "empty", "annotation"),
        (empty().waiting().annotated(START_EMPTY, "old"), "blocked", "waits for it"),
        (empty().status(json!({"served": true})), "blocked", "already"),
        (empty().status(restoring), "blocked", "already"),
        (empty().volumes().annotated(RESTORE_FROM, "new/old"), "blocked", "correct or remove"),
        (holding(&[Holding::Nothing]), "blocked", "every store"),
        (holding(&[Holding::Objects, Holding::Nothing]), "blocked", "manifest"),
        (holding(&[Holding::Nothing, Holding::Objects]), "blocked", "manifest"),
        (holding(&[Holding::Nothing, Holding::Hidden]), "blocked", "undelete"),
        (lost().waiting(), "restore", "b2"),
        (lost().annotated(START_EMPTY, "new"), "empty", "annotation"),
    ]);
}

#[test]
fn a_manifest_that_does_not_ask_for_the_data_of_its_name_gets_one_question() {
    let short = |case: Case| case.spec("restore", Value::Null);
    let of_other = |case: Case| case.spec("restore", json!({"backupClusterName": "other"}));
    let moving = |case: Case| short(case).spec("adopt", json!({"endpoints": ["http://old:2379"]}));
    let exported = |case: Case, uid: &str| {
        let restore =
            json!({"location": {"clusterName": "kv", "uid": uid}, "target": {"revision": 5}});
        case.spec("restore", restore).annotated(LATEST_REVISION, "5")
    };
    let down = || empty().with(|it| it.is_store_down = true);
    let other = |is_declined| SurveyedCluster { is_declined, ..SurveyedCluster::default() };
    assert!(!short(lost().beside(other(false))).verdict().contains("restore-from-other"));
    for (is_superseded, is_named) in [(false, true), (true, false)] {
        let ancestor = SurveyedCluster { is_superseded, ..SurveyedCluster::default() };
        let verdict = short(lost().beside(ancestor)).verdict();
        let (restore, empty) = verdict.split_once("[start-empty").unwrap();
        assert_eq!(restore.contains("UID other"), is_named, "{verdict}");
        assert!(empty.contains("UID other"), "{verdict}");
    }
    check(vec![
        (short(lost().beside(other(true))), "blocked", "[restore-from-other "),
        (short(lost().beside(other(true)).volumes()), "blocked", "[restore-from-other "),
        (short(down().volumes()).annotated(TAKE_OVER, "old"), "blocked", "[allow-plain-clients "),
        (short(empty()), "empty", "there is no data"),
        (short(lost().deleted()), "blocked", "[restore-from-old restore-from=new/old]"),
        (short(lost().deleted()), "blocked", "[start-empty start-empty=new]"),
        (short(lost().deleted().volumes()), "blocked", "restore-from=new/old]"),
        (short(lost().deleted()).annotated(RESTORE_FROM, "new/old"), "restore", "b2"),
        (
            short(lost().deleted()).annotated(RESTORE_FROM, "earlier/old"),
            "blocked",
            "has left backup b2",
        ),
        (short(lost()).annotated(START_EMPTY, "new"), "empty", "declines"),
        (short(lost().volumes()), "blocked", "take-over=old"),
        (short(empty().volumes()), "blocked", "start-empty=new"),
        (short(down()), "await", "start-empty=new"),
        (short(down().volumes()), "await", "take-over=old"),
        (short(down()).annotated(START_EMPTY, "new"), "empty", "declines"),
        (down(), "await", "start-empty=new"),
        (of_other(empty()), "empty", ""),
        (of_other(lost()), "blocked", "[ignore-later-data ignore-later-data=new]"),
        (of_other(lost()).annotated(IGNORE_LATER_DATA, "new"), "empty", ""),
        (of_other(lost()).annotated(RESTORE_FROM, "new/old"), "restore", "b2"),
        (moving(lost()), "blocked", "ignore-later-data=new"),
        (short(lost().deleted().volumes()), "blocked", "take-over=old"),
        (short(lost().volumes()), "blocked", "start-empty=new"),
        (
            short(down()).annotated(REPLACES_STATEFULSET, "etcd"),
            "await",
            "data of the StatefulSet etcd",
        ),
        (exported(lost(), "old"), "empty", ""),
        (exported(down(), "old"), "empty", ""),
        (exported(lost(), "its-source"), "blocked", "restore-from=new/old]"),
    ]);
}

#[test]
fn the_user_chooses_if_other_data_may_be_newer() {
    let unusable = |is_unread| {
        let backup = Box::new(StoredBackup { is_unread, damaged: Some("why".into()), ..backup() });
        selecting(Selection::Unusable { backup, previous: Some("b1".into()) })
    };
    let misplaced = unusable(true).with(|it| it.survey.is_beyond_keys = true).verdict();
    assert!(
        misplaced.contains("cannot be read") && !misplaced.contains("keySecret"),
        "{misplaced}"
    );
    let ambiguous = || {
        let last = SurveyedBackup { revision: 9, finished: at(1), keys: None };
        let case = selecting(Selection::Ambiguous { why: "two".into() });
        case.with(|it| it.survey.clusters[0].last_backup = Some(last))
    };
    let succeeded = |last_backup| {
        let later = Selected::new(StoredBackup { cluster_uid: "later".into(), ..backup() });
        let case = selecting(Selection::Found(Box::new(later))).volumes();
        case.with(|it| it.survey.clusters[0].last_backup = last_backup)
    };
    let remains = |second| {
        lost().beside(SurveyedCluster { remains: Some(at(second)), ..SurveyedCluster::default() })
    };
    check(vec![
        (empty().volumes(), "blocked", "take-over=old"),
        (
            lost().volumes(),
            "blocked",
            "[restore-from-old restore-from=new/old] the writes that exist only in data-kv-0000",
        ),
        (lost().volumes().annotated(SOURCE_STOPPED, "new"), "blocked", "take-over=old"),
        (lost().volumes().annotated(RESTORE_FROM, "new/old"), "restore", "b2"),
        (lost().volumes().deleted(), "restore", "b2"),
        (
            succeeded(Some(SurveyedBackup { revision: 2, finished: at(-60), keys: None })),
            "restore",
            "b2",
        ),
        (succeeded(None), "blocked", "take-over=old"),
        (lost().volumes().listed(0, 900), "blocked", "take-over=old"),
        (ambiguous(), "blocked", "restore-from=new/old]"),
        (unusable(false).deleted(), "blocked", "[restore-from-old-b1 restore-from=new/old/b1]"),
        (unusable(true), "blocked", "--secrets-only"),
        (remains(60), "blocked", "later data without a manifest"),
        (remains(60).volumes(), "blocked", "later data without a manifest"),
        (ambiguous().volumes(), "blocked", "restore-from=new/old]"),
        (lost().volumes().deleted().with(|it| it.has_pods = true), "blocked", "take-over=old"),
        (remains(60).annotated(RESTORE_FROM, "new/old"), "restore", "b2"),
        (remains(-60), "restore", "b2"),
    ]);
}

#[test]
fn each_source_has_a_unique_name_and_says_which_data_it_leaves() {
    let source = |uid: &str, revision: i64| SurveyedCluster {
        uid: uid.into(),
        last_backup: Some(SurveyedBackup { revision, finished: at(revision), keys: Some(7) }),
        ..SurveyedCluster::default()
    };
    let three = || {
        selecting(Selection::Ambiguous { why: "three".into() }).with(|it| {
            it.survey.clusters.extend([
                source("aaaaaaaa-1x", 30),
                source("aaaaaaaa-2x", 20),
                source("bbbbbbbb-1x", 10),
            ]);
        })
    };
    let first = "[restore-from-aaaaaaaa-1 restore-from=new/aaaaaaaa-1x] the writes that only the cluster that was \
                 last backed up at 2026-11-24T03:00:20Z with 7 keys (UID aaaaaaaa-2x, revision 20 or later) has;";
    check(vec![
        (three(), "blocked", first),
        (three(), "blocked", "[restore-from-bbbbbbbb restore-from=new/bbbbbbbb-1x]"),
        (three(), "blocked", "[start-empty start-empty=new]"),
    ]);
    assert!(!three().verdict().contains("new/old"), "that cluster has no backup");
}

#[test]
fn the_question_about_a_running_source_does_not_follow_the_clock() {
    let asked = |silence| {
        let verdict = lost().listed(0, silence).verdict();
        verdict.split_once(": ").unwrap().1.to_owned()
    };
    assert_eq!(asked(5), asked(100));
}

#[test]
fn a_wait_for_secrets_names_the_backup_the_secrets_and_the_command() {
    let policy =
        json!({"storageType": "S3", "s3": {"bucket": "near"}, "encryption": {"escrow": ["age1"]}});
    let verdict = lost().spec("backup", policy).with(|it| it.survey.is_encrypted = true).verdict();
    for words in [
        "found backup b2 (revision 9, taken 2026-11-24T03:00:01Z)",
        "is missing (kv-backup-key)",
        "its noted key ID as KEY_ID",
        "`etcd-backup-sidecar export --store s3://near --namespace shop --cluster kv --uid old --escrow-key \
         escrow.txt --key-id KEY_ID --secrets-only | kubectl apply --server-side -f -`",
    ] {
        assert!(verdict.contains(words), "{verdict}");
    }
}

#[test]
fn a_restore_waits_for_the_secrets_of_its_backup() {
    let keyed = || lost().spec("backup", json!({"encryption": {}}));
    let encrypted = || keyed().with(|it| it.survey.is_encrypted = true);
    let with_ca = || {
        let case = encrypted().spec("TLS", json!({"auto": {}}));
        case.with(|it| it.survey.attachments.push("secrets/client-ca/tls.key".into()))
    };
    let with_auth = || lost().spec("auth", json!({"enabled": true}));
    check(vec![
        (encrypted().deleted(), "blocked", "(kv-backup-key)"),
        (encrypted().listed(0, 0), "blocked", "--secrets-only"),
        (encrypted().secret("kv-backup-key"), "restore", "b2"),
        (encrypted().spec("backup", json!({})), "blocked", "names no key"),
        (keyed(), "blocked", "is not encrypted"),
        (with_ca(), "blocked", "(kv-backup-key, kv-client-ca)"),
        (with_ca().secret("kv-backup-key").secret("kv-client-ca"), "restore", "b2"),
        (with_auth(), "blocked", "(kv-root)"),
        (with_auth().spec("TLS", json!({"auto": {}})), "restore", "b2"),
        (lost().spec("auth", json!({"rootSecret": "own"})), "await", "(own)"),
        (with_auth(), "blocked", "set spec.TLS to {auto: {}}"),
    ]);
}

#[test]
fn a_restore_waits_while_the_source_may_be_running() {
    let running = || lost().listed(0, 5).listed(130, 9);
    let writing = SurveyedCluster { silent_seconds: Some(80), ..SurveyedCluster::default() };
    check(vec![
        (lost().listed(0, 180), "restore", "b2"),
        (lost().listed(0, 179), "wait 1s", "source-stopped=new"),
        (lost().listed(0, 5).listed(130, 10), "wait 170s", "three minutes"),
        (lost().listed(0, 5).listed(300, 180), "restore", "b2"),
        (lost().listed(0, 5).annotated(SOURCE_STOPPED, "new"), "restore", "b2"),
        (lost().listed(0, 5).listed(900, 600), "blocked", "kept writing"),
        (lost().deleted().beside(writing), "wait 100s", "UID other"),
        (running(), "blocked", "source-stopped=new"),
        (running().listed(9000, 8879), "blocked", "kept writing"),
        (running().annotated(SOURCE_STOPPED, "old"), "blocked", "kept writing"),
        (running().annotated(SOURCE_STOPPED, "new"), "restore", "b2"),
        (running().deleted(), "restore", "b2"),
    ]);
}

#[test]
fn only_secrets_that_the_spec_names_may_still_arrive() {
    let own_key = || {
        let case = lost().spec("backup", json!({"encryption": {"keySecret": "own"}}));
        case.with(|it| it.survey.is_encrypted = true)
    };
    check(vec![
        (own_key(), "await", "(own)"),
        (own_key().listed(0, 5), "await", "(own)"),
        (own_key().listed(0, 5).listed(130, 9), "blocked", "kept writing"),
        (own_key().spec("auth", json!({"enabled": true})), "blocked", "(own, kv-root)"),
        (own_key().secret("own"), "restore", "b2"),
    ]);
}

#[test]
fn data_that_needed_tls_is_not_served_without_it_by_accident() {
    let served = |requires_tls| {
        let mut selected = Selected::new(backup());
        selected.clients = Some(ClientSettings { requires_tls, ..ClientSettings::default() });
        selecting(Selection::Found(Box::new(selected)))
    };
    check(vec![
        (served(true), "blocked", "allow-plain-clients=new"),
        (served(true).annotated(RESTORE_FROM, "new/old"), "blocked", "remove spec.TLS;"),
        (served(true).status(json!({"nextMember": 3})), "blocked", "delete this Cluster first"),
        (served(true).annotated(ALLOW_PLAIN_CLIENTS, "old"), "blocked", "only over TLS"),
        (served(true).annotated(ALLOW_PLAIN_CLIENTS, "new"), "restore", "only over TLS"),
        (
            served(true).spec("TLS", json!({"auto": {}, "plainClients": "Allow"})),
            "blocked",
            "allow-plain-clients=new",
        ),
        (served(true).spec("TLS", json!({"auto": {}})), "restore", "[]"),
        (served(false), "restore", "[]"),
        (lost(), "restore", "not known"),
        (served(false).spec("TLS", Value::Null), "record", "Plain"),
        (served(true).spec("TLS", Value::Null), "record", "Secure"),
    ]);
}

#[test]
fn the_version_of_the_backup_is_recorded_before_the_restore() {
    check(vec![
        (lost().status(json!({})), "record", "3.6.16"),
        (lost().status(json!({"currentVersion": "3.7.3"})), "record", "3.6.16"),
        (lost().status(json!({})).spec("version", json!("3.7.3")), "restore", "from etcd 3.6.16"),
    ]);
}

#[test]
fn an_unreadable_spec_holds_back_only_a_manifest_that_does_not_require_tls() {
    let denied = || lost().with(|it| it.survey.spec_error = Some("access denied".into()));
    check(vec![
        (denied(), "await", "access denied"),
        (denied().spec("TLS", Value::Null), "await", "fix the store, or set spec.TLS"),
        (denied().spec("TLS", json!({"auto": {}})), "restore", "b2"),
        (denied().annotated(ALLOW_PLAIN_CLIENTS, "new"), "restore", "b2"),
        (denied().annotated(START_EMPTY, "new"), "empty", "declines"),
    ]);
}
