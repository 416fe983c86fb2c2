//! Which series a cluster has, and when they end.

use api::resources::status::RecentBackupStatus;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::*;

fn text(registry: &Registry) -> String {
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, registry).unwrap();
    text
}

#[test]
fn backups_have_series_while_the_cluster_has_a_policy() {
    let mut registry = Registry::default();
    let metrics = Metrics::register(&mut registry);
    let last: Timestamp = "2026-11-24T10:00:00Z".parse().unwrap();
    let status = BackupServiceStatus {
        backups: 5,
        last_success: Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(last)),
        recent_backup: Some(RecentBackupStatus { revision: 42, ..RecentBackupStatus::default() }),
        ..BackupServiceStatus::default()
    };
    let deadline = last + jiff::SignedDuration::from_hours(1);
    metrics.backups("shop", "orders", Some(&status), Some(deadline));
    let series = text(&registry);
    let cluster = r#"{namespace="shop",name="orders"}"#;
    for line in [
        format!("cluster_last_backup_timestamp_seconds{cluster} {}", last.as_second()),
        format!("cluster_backup_deadline_timestamp_seconds{cluster} {}", deadline.as_second()),
        format!("cluster_last_backup_revision{cluster} 42"),
    ] {
        assert!(series.contains(&line), "{line} is not in {series}");
    }
    metrics.backups("shop", "orders", None, None);
    assert!(!text(&registry).contains("orders"));
}

#[test]
fn a_condition_has_one_series_which_ends_with_its_cluster() {
    let mut registry = Registry::default();
    let metrics = Metrics::register(&mut registry);
    let is = |status: &str| Condition {
        type_: "Available".into(),
        status: status.into(),
        reason: "QuorumHealthy".into(),
        message: String::new(),
        last_transition_time: k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(
            Timestamp::UNIX_EPOCH,
        ),
        observed_generation: None,
    };
    let there = || ("shop".to_owned(), "orders".to_owned(), Some("Running"));
    metrics.clusters(std::iter::once(there()));
    let line = |status: &str| {
        format!(
            r#"cluster_condition{{namespace="shop",name="orders",condition="Available",status="{status}",reason="QuorumHealthy"}} 1"#
        )
    };
    metrics.status(
        "shop",
        "orders",
        &ClusterStatus { conditions: vec![is("True")], ..ClusterStatus::default() },
    );
    assert!(text(&registry).contains(&line("True")), "{}", text(&registry));
    metrics.status(
        "shop",
        "orders",
        &ClusterStatus { conditions: vec![is("False")], ..ClusterStatus::default() },
    );
    let series = text(&registry);
    assert!(series.contains(&line("False")) && !series.contains(&line("True")), "{series}");
    metrics.clusters(std::iter::empty());
    assert!(!text(&registry).contains("orders"), "{}", text(&registry));
    metrics.members("shop", "orders", 3, 3);
    metrics.status(
        "shop",
        "orders",
        &ClusterStatus { conditions: vec![is("False")], ..ClusterStatus::default() },
    );
    metrics.rebuild_expected("shop", "orders", true);
    let expected = r#"cluster_rebuild_expected{namespace="shop",name="orders"} 1"#;
    assert!(text(&registry).contains(expected), "{}", text(&registry));
    metrics.clusters(std::iter::empty());
    assert!(!text(&registry).contains("orders"), "{}", text(&registry));
}

/// Otherwise the series would show the last values for ever.
#[test]
fn a_cluster_of_another_operator_has_no_series() {
    let mut registry = Registry::default();
    let metrics = Metrics::register(&mut registry);
    let there = ("shop".to_owned(), "orders".to_owned(), Some("Running"));
    metrics.clusters(std::iter::once(there));
    metrics.members("shop", "orders", 3, 2);
    metrics.backups("shop", "orders", Some(&BackupServiceStatus::default()), None);
    metrics.data(
        "shop",
        "orders",
        Some(7),
        Some(Timestamp::UNIX_EPOCH),
        Some(Timestamp::UNIX_EPOCH),
    );
    assert!(text(&registry).contains(r#"cluster_revision{namespace="shop",name="orders"} 7"#));
    metrics.forget("shop", "orders");
    assert!(!text(&registry).contains("orders"), "{}", text(&registry));
}

#[test]
fn the_series_of_the_last_cluster_end_too() {
    let mut registry = Registry::default();
    let metrics = Metrics::register(&mut registry);
    metrics.clusters(std::iter::once(("shop".to_owned(), "orders".to_owned(), Some("Running"))));
    metrics.members("shop", "orders", 3, 3);
    metrics.clusters(std::iter::empty());
    assert!(!text(&registry).contains("orders"), "{}", text(&registry));
}

#[test]
fn the_series_of_a_cluster_end_with_it() {
    let mut registry = Registry::default();
    let metrics = Metrics::register(&mut registry);
    let there = |name: &str| ("shop".to_owned(), name.to_owned(), Some("Running"));
    metrics.clusters([there("orders"), there("carts")].into_iter());
    metrics.members("shop", "orders", 3, 3);
    metrics.members("shop", "carts", 3, 2);
    metrics.clusters([("shop".to_owned(), "carts".to_owned(), Some("Healing"))].into_iter());
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
    assert!(!text.contains("orders"), "{text}");
    assert!(text.contains(r#"cluster_members{namespace="shop",name="carts"} 3"#), "{text}");
    assert!(text.contains(r#"clusters{phase="Running"} 0"#), "{text}");
    assert!(text.contains(r#"clusters{phase="Healing"} 1"#), "{text}");
}

#[test]
fn the_counters_of_steps_and_drills_start_at_zero() {
    let mut registry = Registry::default();
    let _metrics = Metrics::register(&mut registry);
    let series = text(&registry);
    let (_, code) = include_str!("../metrics.rs").split_once("pub fn step_name(").unwrap();
    let (arms, _) = code.split_once("\n}\n").unwrap();
    let mut steps: Vec<_> = arms.split('"').skip(1).step_by(2).collect();
    steps.extend([IMAGE_PULL_BEGUN, IMAGE_PULL_ENDED]);
    assert_eq!(steps.len(), STEP_NAMES.len());
    for step in steps {
        for outcome in ["Done", "NotYet", "Failed"] {
            let line = format!(r#"steps_total{{step="{step}",outcome="{outcome}"}} 0"#);
            assert!(series.contains(&line), "{line} is not in {series}");
        }
    }
    assert!(series.contains(r#"drills_total{store="copy",result="Disproven"} 0"#), "{series}");
}

#[test]
fn a_problem_has_a_series_while_it_needs_attention() {
    let mut registry = Registry::default();
    let metrics = Metrics::register(&mut registry);
    let with = |reasons: &[api::names::reason::Reason]| {
        let problems = reasons.iter().map(|it| Problem::new(*it, "")).collect();
        metrics.status("shop", "kv", &ClusterStatus { problems, ..ClusterStatus::default() });
        text(&registry).lines().filter(|it| it.starts_with("cluster_problem")).collect::<String>()
    };
    let (denied, scaling) =
        (api::names::reason::Reason::Denied, api::names::reason::Reason::Scaling);
    let labels = r#"namespace="shop",name="kv",reason="Denied",condition="BackupHealthy",status="False",rank="Data",follows="false""#;
    assert_eq!(with(&[denied, scaling]), format!("cluster_problem{{{labels}}} 1"));
    assert_eq!(with(&[scaling]), "");
}
