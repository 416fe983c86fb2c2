//! Today's operator continues where the first release (commit dbf227e) has stopped.
//!
//! Each file in `fixtures/dbf227e-stages` holds a Cluster with its pods and PVCs, as a watch saw them while that release
//! ran, without `managedFields`. etcd's answers are taken from the status.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::resources::Cluster;
use api::resources::status::{Health, MemberStatus, Role};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use planner::names::ClusterName;
use planner::{
    Archive, DataPosition, Member, Members, Membership, NodeState, Observed, OrderState, Plan,
    RestoreStage,
};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::k8s::fake_api_server::FakeApiServer;
use crate::k8s::watches::Caches;
use crate::metrics::step_name;
use crate::observe::etcd::EtcdState;
use crate::observe::members::revisions;
use crate::observe::nodes::Nodes;
use crate::observe::pods::volumes;
use crate::observe::{pods, record};
use crate::spec::validate;

/// Each stage, and the step that the first release took next.
const STAGES: [(&str, Option<&str>); 15] = [
    ("rest", None),
    ("upgrade-wanted", Some("RecordUpgrade")),
    ("upgrade-pulled", Some("OrderBackup")),
    ("upgrade-rolling", Some("SetImage")),
    ("upgrade-member-back", Some("SettleImage")),
    ("upgrade-leader-next", Some("MoveLeader")),
    ("upgrade-last-member-back", Some("FinishUpgrade")),
    ("upgrade-member-fails", Some("RecordUpgrade")),
    ("upgrade-stopped", Some("SetImage")),
    ("upgrade-rolled-back", None),
    ("pods-rolling", Some("RenewPod")),
    ("pods-one-deleted", Some("ReturnMember")),
    ("recovery-saving", Some("OrderSnapshot")),
    ("recovery-restoring", Some("DeletePod")),
    // That release went on to `CreateSeed`. The empty PVC of its interrupted attempt now goes first, to free its quota.
    ("recovery-survivor-deleted", Some("DeleteClaim")),
];

/// The objects of one stage.
struct Stage(Vec<Value>);

impl Stage {
    fn read(name: &str) -> Self {
        let path = format!("{}/fixtures/dbf227e-stages/{name}.jsonl", env!("CARGO_MANIFEST_DIR"));
        let text = std::fs::read_to_string(path).unwrap();
        Self(text.lines().map(|line| serde_json::from_str(line).unwrap()).collect())
    }

    fn all<K: DeserializeOwned>(&self, kind: &str) -> impl Iterator<Item = K> {
        let of_kind = self.0.iter().filter(move |object| object["kind"] == kind);
        of_kind.map(|object| serde_json::from_value(object.clone()).unwrap())
    }

    /// The objects of a kind, by the number of the member that `member` finds in their names.
    fn numbered<K: DeserializeOwned + ResourceExt>(
        &self,
        kind: &str,
        name: &ClusterName,
        member: fn(&str) -> Option<&str>,
    ) -> BTreeMap<u32, Arc<K>> {
        let number = |object: &K| name.number(member(&object.name_any())?);
        self.all(kind).filter_map(|object| Some((number(&object)?, Arc::new(object)))).collect()
    }

    /// The time of the last change that the objects show.
    fn now(&self) -> Timestamp {
        let text = serde_json::to_string(&self.0).unwrap();
        let after = text.split("Time\":\"").skip(1);
        after.filter_map(|rest| rest.split('"').next()?.parse().ok()).max().unwrap()
    }
}

fn membership(cluster: &Cluster, name: &ClusterName, rows: &[MemberStatus]) -> Members {
    let id = |row: &MemberStatus| u64::from_str_radix(row.id.as_ref().unwrap(), 16).unwrap();
    let member = |row: &MemberStatus| Member {
        id: id(row),
        number: name.number(&row.name),
        started: true,
        learner: false,
        healthy: row.health == Health::Healthy,
    };
    Members {
        cluster_id: record::cluster_id(cluster).unwrap().0,
        leader: rows.iter().find(|row| row.role == Role::Leader).map(id),
        learner_limit: 1,
        members: rows.iter().map(member).collect(),
    }
}

async fn plan(stage: &Stage) -> Plan {
    let cluster: Cluster = stage.all("Cluster").next().unwrap();
    let (spec, status) = (validate(&cluster), cluster.status.as_ref().unwrap());
    let name = &spec.name;
    let pods = stage.numbered::<Pod>("Pod", name, |it| Some(it));
    let pulls = stage.numbered::<Pod>("Pod", name, |it| it.strip_suffix("-trial"));
    let claims = stage.numbered::<PersistentVolumeClaim>("PersistentVolumeClaim", name, |it| {
        it.strip_prefix("data-")
    });
    let nodes = Nodes::of(&Vec::<Node>::new());
    let (client, _server) = FakeApiServer::default().serve();
    let (caches, _triggers) = Caches::watch(&client, None, false);

    let members = membership(&cluster, name, &status.member_statuses);
    let mut revisions =
        revisions::rollout(&pods, &[].into(), &pulls, &nodes, &EtcdState::default(), &[]);
    for member in members.members.iter().filter(|member| member.healthy) {
        let revision = revisions.get_mut(&member.number.unwrap()).unwrap();
        (revision.reports, revision.lag) = (Some(revision.image.version.clone()), Some(0));
    }
    let has_quorum = status.restore.is_none();
    let survivors = pods.keys().filter(|_| !has_quorum);
    let read = |pod: &Pod| pods::read(pod, name, NodeState::Ready, true);
    let record = record::read(&cluster, name, &nodes);
    let backups = match record.restore.as_ref().map(|restore| &restore.stage) {
        Some(RestoreStage::Restoring { backup, .. }) => vec![backup.clone()],
        _ => Vec::new(),
    };
    let observed = Observed {
        record,
        pods: pods.iter().map(|(&number, pod)| (number, read(pod))).collect(),
        volumes: volumes::read(&client, &caches, &claims, &pods, &nodes).await.unwrap(),
        membership: if has_quorum { Membership::Known(members) } else { Membership::Unknown },
        leaderless: survivors.map(|&it| (it, DataPosition { revision: 1, applied: 0 })).collect(),
        archive: Archive::Known { backups, unusable: vec![], order: OrderState::None },
        revisions,
        ..Observed::default()
    };
    let (desired, now) = (spec.followed.desired, stage.now());
    planner::plan(&planner::Input { desired, observed, now, ..planner::Input::default() })
}

#[tokio::test]
async fn in_every_stage_the_next_step_is_that_of_the_first_release() {
    let mut others = Vec::new();
    for (stage, expected) in STAGES {
        let plan = plan(&Stage::read(stage)).await;
        if plan.step.as_ref().map(step_name) != expected {
            others.push(format!("{stage}: {:?}: {}", plan.step, plan.message));
        }
    }
    assert!(others.is_empty(), "{others:#?}");
}
