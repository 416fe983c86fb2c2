//! A program written against release eb27553c: it checks a manifest, asks what its cluster needs next, and finds
//! its change log. Never edit this file.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::v1beta1::{BackupPolicy, ChangeLog, ClusterSpec};
use archive::layout::ArchivePath;
use archive::location::Location;
use archive::log::RunId;
use archive::store::{Store, Timeouts};
use jiff::{SignedDuration, Timestamp};
use planner::names::{ClusterName, UrlScheme};
use planner::{
    AutoCompaction, Desired, MemberPod, Observed, Phase, PodData, PodRole, QuorumLossPolicy,
    RecordChange, Requeue, Step,
};
use schedule::{Due, Schedule};

pub fn main() {
    let manifest = r#"{"size": 3, "hibernated": false, "backup": {"changeLog": {}}}"#;
    let spec: ClusterSpec = serde_json::from_str(manifest).unwrap();
    let policy = BackupPolicy { change_log: Some(ChangeLog::default()), ..Default::default() };
    assert!(!spec.hibernated);
    assert_eq!(spec.backup.as_ref(), Some(&policy));
    let now: Timestamp = "2026-11-24T03:00:00Z".parse().unwrap();
    assert_eq!(Schedule::from_policy(&policy).unwrap().due(None, now), Due::Now);

    assert_eq!(api::objects::root_secret("kv"), "kv-root");
    let needed: BTreeSet<(api::objects::Kind, String)> = api::objects::needed("kv", true, true);
    assert!(needed.iter().any(|(_, name)| name == "kv-client"));
    let cluster = ClusterName { namespace: "shop".into(), name: "kv".into() };
    assert_eq!(cluster.peer_url(1, &UrlScheme::default()), "http://kv-0001.kv.shop.svc:2380");

    let observed = Observed::default();
    assert!(observed.trusted_membership().is_err());
    assert!(!Step::SaveRecord(RecordChange::RecoveryCancelled).creates_member());

    let path = ArchivePath::new("shop", "kv", "uid").unwrap();
    assert!(RunId::new(now, 1).folder(&path).unwrap().as_str().contains("shop/kv/uid"));
    let file = credentials::AwsFile::read("config", b"[default]\nregion = north\n").unwrap();
    assert_eq!(file.get("default", "region").unwrap(), Some("north"));
    assert!(snapshot::Checker::new().finish().is_err());
    assert!(trust::Bundle::new(Vec::new()).is_err());
    assert_eq!(fault::VARIABLE, "ETCD_FAULT_POINT");
    assert_eq!(*telemetry::Secret::new("password").expose(), "password");
    assert!(!testbed::TIMEOUT.is_zero());
}

// The rest needs a cluster or a server, so it is only compiled.

fn creates_empty_cluster(base: &Desired, observed: &Observed, now: Timestamp) -> bool {
    let desired = Desired {
        hibernated: false,
        replace_after: SignedDuration::from_mins(5),
        adopts: None,
        quorum_loss: QuorumLossPolicy::Automatic,
        auto_compaction: AutoCompaction::Off,
        template: String::new(),
        ..base.clone()
    };
    let plan = planner::plan(&desired, observed, now);
    planner::version_refusal(&desired, observed).is_none()
        && (plan.phase, plan.requeue) == (Phase::Creating, Requeue::Soon)
        && plan.step == Some(Step::CreatePod { number: 0, data: PodData::Empty })
}

fn is_first(pod: &MemberPod) -> bool {
    pod.role == PodRole::Seed && !pod.shutting_down
}

async fn open(location: &Location) -> archive::Result<Arc<dyn Store>> {
    location.open(Timeouts::default()).await
}

async fn status(
    endpoint: &etcd::Endpoint,
    user: &etcd::User,
    timeouts: &etcd::Timeouts,
) -> Result<etcd::MemberStatus, etcd::Error> {
    etcd::MemberClient::connect_as(endpoint, None, user, timeouts).await?.status().await
}

async fn s3(address: std::net::IpAddr) -> testbed::s3::Server {
    testbed::s3::Server::start_on(address).await
}
