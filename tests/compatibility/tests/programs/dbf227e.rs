//! A program written against release dbf227e: it checks a manifest, asks what its cluster needs next, and finds
//! its backups. Never edit this file.

use std::sync::Arc;

use api::v1beta1::{BackupPolicy, BackupStatus, ClusterSpec};
use archive::layout::{ArchivePath, BackupId};
use archive::location::Location;
use archive::store::{Patience, Store};
use jiff::Timestamp;
use planner::name::{ClusterName, Reach};
use planner::{
    Alarm, AlarmKind, Cause, Change, Chore, Claim, Desired, Extent, Failing, Failure, Flawed,
    GivenUp, Image, LastSeen, NodeState, Observed, Order, Plan, Pod, QuorumLoss, Recheck,
    RestoreRecord, Role, Runs, Source, Space, Stage, Step, Task, Trial, TrialState, Trouble,
    Unplaced, UpgradeRecord,
};
use schedule::{Due, Schedule};

pub fn main() {
    let manifest = r#"{"size": 3, "backup": {"backupIntervalInSecond": 600}}"#;
    let spec: ClusterSpec = serde_json::from_str(manifest).unwrap();
    let policy: BackupPolicy = spec.backup.unwrap();
    assert!(is_same(&policy, &policy.clone()));
    assert!(is_same(&BackupStatus::default(), &BackupStatus::default()));
    let now: Timestamp = "2026-11-24T03:00:00Z".parse().unwrap();
    assert_eq!(Schedule::from_policy(&policy).unwrap().due(None, now), Due::Now);

    assert_eq!(api::objects::client_service("kv"), "kv-client");
    assert_eq!(api::quantity::bytes("1Ki"), Some(1024));
    let cluster = ClusterName { namespace: "shop".into(), name: "kv".into() };
    assert_eq!(cluster.peer_url(1, &Reach::default()), "http://kv-0001.kv.shop.svc:2380");

    assert_eq!(planner::quorum(3), 2);
    assert!(Observed::default().believed().is_err());
    assert_eq!(seconds(Recheck::AtRest), 15);
    assert_eq!(QuorumLoss::default(), QuorumLoss::Automatic);
    assert_eq!(Source::default(), Source::None);
    assert!(Extent { revision: 7, applied: 9 } > Extent::default());
    assert!(!Space::default().is_defragmenting(0));
    let disarm = Step::Disarm(Alarm { member: 1, kind: AlarmKind::NoSpace });
    assert!(!disarm.changes_membership() && !matches!(disarm, Step::AbortRecovery));

    let path = ArchivePath::new("shop", "kv", "uid").unwrap();
    assert!(path.data(BackupId::new(7, now)).unwrap().as_str().ends_with(archive::layout::DATA));
    assert!("s3://bucket/prefix".parse::<Location>().unwrap().lock().is_none());
    assert!(snapshot::Checker::new().finish().is_err());
    assert!(trust::Bundle::new(Vec::new()).is_err());
    assert_eq!(fault::VARIABLE, "ETCD_FAULT_POINT");
    assert!(telemetry::Metrics::new("shop", "1").encode().unwrap().contains("shop_build_info"));
    assert!(!testbed::PATIENCE.is_zero());
}

fn is_same<T: Eq>(one: &T, other: &T) -> bool {
    one == other
}

fn seconds(recheck: Recheck) -> u32 {
    match recheck {
        Recheck::Soon => 1,
        Recheck::Later => 5,
        Recheck::AtRest => 15,
    }
}

// The rest needs a cluster or a server, so it is only compiled.

fn next(desired: &Desired, observed: &Observed, now: Timestamp) -> (Plan, Vec<String>) {
    let image: Option<Image> = planner::new_members(desired, observed);
    let notes = [
        planner::refused(desired, observed),
        planner::trouble(desired, observed, now),
        image.map(|image| image.reference),
        Some(planner::new_pods(desired, observed).to_owned()),
    ];
    (planner::plan(desired, observed, now), notes.into_iter().flatten().collect())
}

fn steps(restore: RestoreRecord, upgrade: UpgradeRecord, given_up: GivenUp) -> [Step; 3] {
    [Step::RecordRestore(restore), Step::RecordUpgrade(upgrade), Step::GiveUpPods(given_up)]
}

fn is_first(pod: &Pod, claim: &Claim, seen: &LastSeen) -> bool {
    pod.role == Role::Seed && claim.holds.is_none() && seen.node == NodeState::Ready
}

fn is_saving(restore: &RestoreRecord, order: &Order) -> bool {
    matches!(
        (restore.cause, &restore.stage, order),
        (Cause::Recovery(_), Stage::Saving { .. }, Order::Uploading)
    )
}

fn is_changing(runs: &Runs, trial: &Trial, chore: &Chore) -> bool {
    matches!(runs.change, Some(Change { started: true, .. }))
        || trial.state == TrialState::Waiting
        || matches!(chore.task, Task::Defragment { .. })
}

fn reasons(all: (Failing, Failure, Flawed, Trouble, Unplaced)) -> [String; 5] {
    [all.0.why, all.1.why, all.2.why, all.3.why, all.4.why]
}

async fn open(location: &Location) -> archive::Result<Arc<dyn Store>> {
    location.open(Patience::default()).await
}

async fn status(url: String, timeouts: &etcd::Timeouts) -> Result<etcd::MemberStatus, etcd::Error> {
    let endpoint = etcd::Endpoint { url, server_name: None };
    etcd::MemberClient::connect(&endpoint, timeouts).await?.status().await
}

async fn s3() -> testbed::s3::Server {
    testbed::s3::Server::start_on(std::net::Ipv4Addr::LOCALHOST).await
}
