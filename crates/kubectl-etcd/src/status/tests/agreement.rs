//! For any problems, the wide table, the screen, `--strict`, the conditions and the alerts agree.

use std::collections::{BTreeMap, BTreeSet};

use api::decisions::render::{Draft, render};
use api::names::condition::{AVAILABLE, READY, RECONCILING, STALLED, status::TRUE};
use api::names::reason::{Need, Rank, Reason};
use api::resources::status::{ClusterStatus, Problem};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};
use serde_json::{Value, json};

use super::{changed, cluster, now, screen};
use crate::status::verdict;

const ALERTS: &str = include_str!("../../../../../deploy/monitoring/alerts.yaml");
const CRD: &str = include_str!("../../../../../deploy/crds/clusters.etcd.coreos.com.yaml");

/// The alerts that select a problem with these labels.
fn alerts(labels: &BTreeMap<&str, String>) -> BTreeSet<&'static str> {
    let holds = |matcher: &str| {
        let (name, value) = matcher.split_once('=').unwrap();
        match name.strip_suffix('!') {
            Some(name) => labels[name] != value.trim_matches('"'),
            None => labels[name] == value.trim_matches('"'),
        }
    };
    let selects = |rule: &&str| {
        let mut selectors = rule.split("etcd_operator_cluster_problem{").skip(1);
        selectors.any(|rest| rest.split('}').next().unwrap().split(',').all(holds))
    };
    ALERTS
        .split("- alert: ")
        .skip(1)
        .filter(selects)
        .map(|rule| rule.lines().next().unwrap())
        .collect()
}

fn firing(problem: &Problem) -> BTreeSet<&'static str> {
    problem.labels().map_or_default(|labels| alerts(&labels.into()))
}

/// The pointer of the wide table's column MESSAGE.
fn message_column() -> String {
    let crd: Value = serde_saphyr::from_str(CRD).unwrap();
    let columns = crd["spec"]["versions"][0]["additionalPrinterColumns"].as_array().unwrap();
    columns.iter().find(|it| it["name"] == "Message").unwrap()["jsonPath"]
        .as_str()
        .unwrap()
        .replace('.', "/")
}

fn of_operator() -> Vec<Reason> {
    let is_problem =
        |it: &Reason| !["Found by the plugin", "Nothing to do"].contains(&it.row().section);
    Reason::ALL.iter().copied().filter(is_problem).collect()
}

fn problems() -> impl Strategy<Value = Vec<Problem>> {
    // Each condition is as likely as any other, although most reasons are those of the backups.
    let mut by_condition = BTreeMap::<_, Vec<_>>::new();
    for reason in of_operator() {
        by_condition.entry(reason.row().condition).or_default().push(reason);
    }
    let reason = prop::sample::select(by_condition.into_values().collect::<Vec<_>>())
        .prop_flat_map(prop::sample::select);
    let one = (reason, prop::bool::weighted(0.2), prop::bool::weighted(0.1));
    prop::collection::vec(one, 0..5).prop_map(|all| {
        let problem = |(number, (reason, follows, is_overdue))| {
            let mut problem = Problem::new(reason, format!("message {number}."));
            // A consequence has a cause.
            problem.follows = follows && number > 0;
            problem.blocks = is_overdue;
            if is_overdue && problem.holds_up() {
                (problem.need, problem.rank) = (Need::User, problem.rank.min(Rank::Members));
            }
            problem
        };
        all.into_iter().enumerate().map(problem).collect()
    })
}

proptest! {
    #![proptest_config(Config { cases: 1000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })]

    #[test]
    fn all_five_outputs_agree(problems in problems()) {
        static MESSAGE: std::sync::LazyLock<String> = std::sync::LazyLock::new(message_column);
        let mut draft = Draft::new(ClusterStatus { reached_size: 2, ..cluster(&[]).status.unwrap() });
        draft.add(problems.clone());
        draft.state(AVAILABLE, TRUE, Reason::QuorumHealthy, "fine");
        // The plugin reads what the API server has stored.
        let rendered = render(draft, 2, now());
        let cluster = changed(&cluster(&[]), |it| it["status"] = json!(rendered));
        prop_assert_eq!(cluster.status.as_ref(), Some(&rendered), "it would be written again and again");
        let (status, screen) = (verdict::complete(&cluster, None), screen(&cluster));
        let verdict = verdict::of(&cluster, &status, "kubectl etcd");
        let fails_strict = !verdict.attention.is_empty();
        let message = json!(cluster).pointer(&MESSAGE).unwrap().as_str().unwrap().to_owned();
        let condition = |type_: &str| status.conditions.iter().find(|it| it.type_ == type_);
        let alerts: BTreeSet<_> = status.problems.iter().flat_map(firing).collect();

        prop_assert_eq!(status.problems.len(), problems.len());
        prop_assert_eq!(fails_strict, !screen.ends_with("Nothing needs attention."));
        prop_assert!(fails_strict || alerts.is_empty(), "{alerts:?}");
        prop_assert!(fails_strict || condition(STALLED).is_none());
        // The table names the first problem that the screen has.
        let shown: Vec<_> = status.problems.iter().filter(|it| it.needs_attention() || it.holds_up()).collect();
        let first = shown.first().map_or("all 2 members are healthy", |it| &it.message);
        prop_assert!(message.ends_with(first), "{message}");
        for problem in &shown {
            prop_assert!(problem.follows || screen.contains(&problem.message), "{screen}");
        }
        // No condition alarms without a problem that fails `--strict`, and each problem shows in its condition.
        for it in status.conditions.iter().filter(|it| it.message != "fine") {
            let source = problems.iter().find(|problem| problem.message == it.message).unwrap();
            prop_assert_eq!(source.reason.name(), &it.reason);
            let is_expected = [READY, RECONCILING].contains(&&*it.type_) || matches!(source.reason, Reason::NoDrillYet | Reason::ApplyingUsers);
            prop_assert!(fails_strict || is_expected, "{it:?}");
        }
        for problem in problems.iter().filter(|it| !["", READY].contains(&it.condition())) {
            prop_assert!(condition(problem.condition()).is_some(), "{problem:?}");
        }
        // An outage is one in every output.
        let is_down = condition(AVAILABLE).unwrap().status != TRUE;
        let is_unserved = verdict.clients.starts_with("NOT SERVED") || verdict.clients.starts_with("CANNOT WRITE");
        prop_assert!(!is_down || is_unserved && condition(READY).unwrap().status != TRUE);
        prop_assert!(!is_unserved || alerts.contains("EtcdClusterDown"));
        // So is a risk to the backups.
        let backups_fail = alerts.contains("EtcdBackupUnhealthy") || alerts.contains("EtcdBackupUnknown");
        prop_assert_eq!(backups_fail, condition("BackupHealthy").is_some());
        prop_assert!(!backups_fail || !verdict.data.starts_with("protected"));
    }
}

#[test]
fn every_problem_that_endangers_clients_or_backups_has_an_alert() {
    let is_silent =
        |it: &Reason| it.row().rank <= Rank::Data && firing(&Problem::new(*it, "")).is_empty();
    let silent: Vec<_> = of_operator().into_iter().filter(is_silent).collect();
    assert_eq!(silent, [Reason::OtherStorageType, Reason::BackupsDisappeared]);
}
