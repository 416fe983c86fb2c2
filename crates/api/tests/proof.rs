//! Whether a recovery would work: named situations, and what holds for every combination of them.

#![cfg(test)]

use api::decisions::recoverability::{
    Facts, Gap, Members, Reported, Rule, Writer, judge, pause_after,
};
use api::resources::spec::BackupPolicy;
use api::sidecar_protocol::evidence::{Evidence, MissingSecret, Plan, StoreCheck};
use api::sidecar_protocol::{ApiError, Report, SidecarStatus};
use jiff::Timestamp;
use proptest::prelude::*;
use proptest::sample::subsequence;
use serde_json::json;

/// Everything goes wrong at second 0.
fn second(number: i64) -> Timestamp {
    Timestamp::from_second(number).unwrap()
}

#[derive(Clone, Default)]
struct Case {
    status: SidecarStatus,
    facts: Facts,
}

impl Case {
    fn healthy() -> Self {
        let (mut case, mut plan) = (Self::default(), Plan::default());
        (plan.etcd_cluster_id, plan.revision, plan.started) = ("0a1".into(), 26, second(-60));
        case.store().plan = Some(plan);
        case.store().reported_revision = Some(26);
        case.facts.serving = Some(("a1".into(), second(0)));
        case
    }

    fn with(faults: &[Fault]) -> Self {
        let mut case = Self::healthy();
        for (_, change, ..) in faults {
            change(&mut case);
        }
        case
    }

    fn evidence(&mut self) -> &mut Evidence {
        self.status.protection.get_or_insert_default().evidence.get_or_insert_default()
    }

    fn store(&mut self) -> &mut StoreCheck {
        self.evidence().store.get_or_insert_default()
    }

    fn report(&mut self, revision: i64) {
        let reported = Reported { revision, ..Reported::default() };
        self.facts.reported = Some(reported);
    }

    fn find_only_in_copy(&mut self, revision: i64) {
        self.evidence().only_in_copy.get_or_insert_default().revision = revision;
    }

    fn diverge(&mut self) {
        let problem = ApiError { reason: "HistoryDiverged".into(), message: String::new() };
        self.status.protection.get_or_insert_default().diverged = Some(problem);
    }

    fn gaps(&self, now: i64) -> Vec<Gap> {
        let case = api::decisions::recoverability::Case {
            report: &Report::from(self.status.clone()),
            policy: &BackupPolicy::default(),
            facts: self.facts.clone(),
            writer: Writer::Sidecar(Members::Running),
            last_success: None,
            deadline: None,
            before: None,
        };
        let verdict = judge(case, second(now));
        [verdict.problems, verdict.pending].concat()
    }

    fn is_green(&self, now: i64) -> bool {
        self.gaps(now).iter().all(|gap| !gap.is_reported)
    }
}

type Change = fn(&mut Case);
/// The name, the change, the broken rule, whether a backup repairs it, and the second from which it is reported.
type Fault = (&'static str, Change, Rule, bool, i64);

#[rustfmt::skip]
const FAULTS: &[Fault] = &[
    ("etcd is another cluster", |it| it.facts.serving = Some(("b2".into(), second(0))), Rule::History, true, 120),
    ("etcd has gone back", Case::diverge, Rule::History, false, 0),
    ("etcd and the first store were rolled back", |it| it.find_only_in_copy(20), Rule::History, true, 120),
    ("the log is late", |it| it.facts.known.push(Gap::new(Rule::Current, "LogBehind", String::new())), Rule::Current, false, 0),
    ("a piece is gone", |it| it.store().reported_revision = Some(27), Rule::Reported, true, 120),
    ("the earlier store had more", |it| it.report(27), Rule::Reported, true, 120),
    ("the only backup is damaged", |it| it.store().plan = None, Rule::Objects, true, 120),
    ("the attachments are gone", |it| it.store().missing_object = Some("files.age".into()), Rule::Objects, true, 120),
    ("the backup is from before encryption", |it| it.store().unreadable = Some("unsigned".into()), Rule::Keys, false, 120),
    ("the key file was overwritten", |it| it.evidence().removed_key = Some("1f".into()), Rule::Keys, false, 0),
    ("root has a new password", |it| it.facts.credentials_changed = Some(second(0)), Rule::Credentials, true, 120),
    ("users have changed again", |it| it.evidence().users_changed = Some(second(0)), Rule::Credentials, false, 420),
    ("a file has changed", |it| it.evidence().files_changed = Some(second(0)), Rule::Attachments, true, 420),
    ("a Secret was deleted", |it| it.evidence().missing_secrets.push(MissingSecret::default()), Rule::Attachments, false, 120),
    ("clients use the v2 API", |it| it.evidence().has_v2_keys = true, Rule::Coverage, false, 0),
    ("the copy is a link", |it| it.evidence().no_copy = Some("a link".into()), Rule::Stores, false, 0),
];

#[rustfmt::skip]
const HARMLESS: &[(&str, Change)] = &[
    ("nothing is wrong", |_| {}),
    ("the sidecar is read-only", |it| { it.report(27); it.status.protection = None; }),
    ("the sidecar has just started", |it| { it.report(27); it.evidence().store = None; }),
    ("there never was a backup", |it| *it.store() = StoreCheck::default()),
    ("the user has deleted the newest backup", |it| { it.report(27); it.store().deleted_revision = Some(27); }),
    ("the copy keeps a backup that the user has deleted", |it| { it.find_only_in_copy(27); it.store().deleted_revision = Some(27); }),
    ("a backup has the new password", |it| it.facts.credentials_changed = Some(second(-61))),
    ("a backup has the new users", |it| it.evidence().users_changed = Some(second(-61))),
    ("a key was added for the next restart", |it| it.evidence().added_keys.push("2e".into())),
    ("a file changes while suspended", |it| { it.evidence().files_changed = Some(second(0)); it.facts.is_suspended = true; }),
    ("an etcd with v2 keys has no quorum", |it| { it.evidence().has_v2_keys = true; it.facts.is_down = true; }),
    ("another etcd has no quorum", |it| { it.facts.serving = Some(("b2".into(), second(0))); it.facts.is_down = true; }),
];

#[test]
fn each_fault_breaks_its_rule_and_is_reported_in_time() {
    for fault @ &(name, _, rule, needs_backup, due) in FAULTS {
        let case = Case::with(&[*fault]);
        let gaps: Vec<_> =
            case.gaps(due).iter().map(|it| (it.rule, it.needs_backup, it.is_reported)).collect();
        assert_eq!(gaps, [(rule, needs_backup, true)], "{name}");
        assert!(due == 0 || case.is_green(due - 1), "{name}");
    }
}

#[test]
fn harmless_situations_have_no_gap() {
    for (name, change) in HARMLESS {
        let mut case = Case::healthy();
        change(&mut case);
        assert_eq!(case.gaps(86_400), [], "{name}");
    }
}

#[test]
fn a_key_that_is_in_the_file_but_not_loaded_asks_for_a_restart() {
    let status = json!({"protection": {
        "keys": [{"id": "2e", "backups": 1, "logRuns": 0}],
        "problem": {"reason": "KeyMissing", "message": "add the key"},
        "evidence": {"addedKeys": ["2e"]},
    }});
    let case = Case { status: serde_json::from_value(status).unwrap(), ..Case::default() };
    let ApiError { reason, message } = case.gaps(0).remove(0).problem;
    assert!(reason == "KeyMissing" && message.contains("restart"), "{message}");
}

#[test]
fn repairs_back_off_from_five_minutes() {
    assert_eq!([0, 1, 2, 3, u32::MAX].map(|it| pause_after(it).as_mins()), [5, 5, 10, 20, 320]);
}

proptest! {
    #[test]
    fn no_fault_hides_or_delays_another(faults in subsequence(FAULTS, 1..5), later in 0..1000_i64) {
        let first = faults.iter().map(|fault| fault.4).min().unwrap();
        prop_assert!(!Case::with(&faults).is_green(first + later));
    }

    #[test]
    fn an_excuse_stops_repairs_and_hides_no_lost_data(faults in subsequence(FAULTS, 1..5), excuses in 1..4) {
        let mut case = Case::with(&faults);
        (case.facts.is_down, case.facts.is_suspended) = (excuses != 1, excuses != 2);
        prop_assert!(case.gaps(420).iter().all(|gap| !gap.needs_backup));
        let excusable = [Rule::History, Rule::Attachments, Rule::Coverage];
        prop_assert!(!case.is_green(420) || faults.iter().all(|fault| excusable.contains(&fault.2)));
    }

    #[test]
    fn a_running_backup_hides_only_what_it_repairs(faults in subsequence(FAULTS, 1..5)) {
        let mut case = Case::with(&faults);
        case.status.running = Some("scheduled".into());
        prop_assert_eq!(case.is_green(420), faults.iter().all(|fault| fault.3 || fault.2 == Rule::Credentials));
    }

    #[test]
    fn the_operator_reads_the_same_evidence(faults in subsequence(FAULTS, 0..5)) {
        let status = Case::with(&faults).status;
        prop_assert_eq!(serde_json::from_value::<SidecarStatus>(json!(status)).unwrap(), status);
    }
}
