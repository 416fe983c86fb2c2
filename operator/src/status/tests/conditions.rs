//! The phase, the message and the conditions of single situations.

#![allow(clippy::large_stack_arrays, reason = "tables of cases")]

use std::sync::Arc;

use api::names::condition::{
    AUTH_READY, AVAILABLE, DEGRADED, PROGRESSING, READY, RECONCILING, STALLED, STORAGE_READY,
};
use api::names::reason::{Need, Reason};
use api::resources::status::{self, ClusterStatus, Role};
use planner::{
    DataPosition, Exception, Member, MemberPod, Membership, NodeState, Phase, PodRole, PodState,
    Prospect, RecordedMember,
};
use serde_json::{from_value, json};

use super::reconciled::Fact::{self, Blocker, Planned, Problem};
use super::reconciled::{Detail, Operator, Reconciled, at, find, refusal};
use crate::certificates::{cache::Certificates, problem::CertificateProblem};
use crate::error::Error;
use crate::status::alarms::tests::current;

const fn planned(phase: Phase) -> Fact {
    Planned(phase, Detail::Nothing)
}

/// These conditions, as `Type=Status/Reason`.
fn shown(status: &ClusterStatus, types: &[&str]) -> String {
    let all = types.iter().filter_map(|type_| find(status, type_));
    all.map(|it| format!("{}={}/{}", it.type_, it.status, it.reason)).collect::<Vec<_>>().join(" ")
}

/// The reasons that the plugin shows.
fn causes(status: &ClusterStatus) -> Vec<Reason> {
    status.problems.iter().filter(|it| !it.follows).map(|it| it.reason).collect()
}

fn pod(state: PodState) -> MemberPod {
    let (role, node) = (PodRole::Seed, NodeState::Ready);
    MemberPod {
        role,
        terminating: false,
        shutting_down: false,
        marked: true,
        published: true,
        node,
        state,
    }
}

fn without_quorum(facts: &[Fact]) -> Reconciled {
    let mut found = Reconciled::new(facts);
    found.current.observed.membership = Membership::Unknown;
    found
}

#[test]
fn each_phase_has_its_conditions() {
    let new = |facts| {
        let mut found = without_quorum(facts);
        found.current.observed.record = planner::Record::default();
        found
    };
    for (found, expected) in [
        (
            Reconciled::new(&[]),
            "Available=True/QuorumHealthy Progressing=False/AsSpecified Degraded=False/MembersHealthy Ready=True/QuorumHealthy",
        ),
        (
            new(&[planned(Phase::Creating)]),
            "Available=False/Creating Progressing=True/Creating Degraded=False/Creating Ready=False/Creating Reconciling=True/Creating",
        ),
        (
            new(&[planned(Phase::Failed)]),
            "Available=False/Waiting Progressing=False/Waiting Degraded=True/Waiting Ready=False/Waiting Stalled=True/Waiting",
        ),
        (
            Reconciled::new(&[planned(Phase::Scaling)]),
            "Available=True/QuorumHealthy Progressing=True/Scaling Degraded=False/MembersHealthy Ready=False/Scaling Reconciling=True/Scaling",
        ),
        (
            without_quorum(&[planned(Phase::NoQuorum)]),
            "Available=False/NoQuorum Progressing=False/NoQuorum Degraded=True/NoQuorum Ready=False/NoQuorum Reconciling=True/NoQuorum",
        ),
        (
            without_quorum(&[planned(Phase::Recovering)]),
            "Available=False/QuorumLost Progressing=True/QuorumLost Degraded=True/QuorumLost Ready=False/QuorumLost Reconciling=True/QuorumLost",
        ),
        (
            without_quorum(&[planned(Phase::Unrecoverable)]),
            "Available=False/QuorumLost Progressing=False/QuorumLost Degraded=True/QuorumLost Ready=False/NoUsableBackup Stalled=True/NoUsableBackup",
        ),
        (
            Reconciled::new(&[planned(Phase::Paused)]),
            "Available=True/QuorumHealthy Progressing=False/Paused Degraded=False/MembersHealthy Ready=True/QuorumHealthy",
        ),
        (
            without_quorum(&[planned(Phase::Paused)]),
            "Available=False/NoQuorum Progressing=False/Paused Degraded=True/NoQuorum Ready=False/NoQuorum",
        ),
        (
            without_quorum(&[planned(Phase::Hibernated)]),
            "Available=False/Hibernated Progressing=False/Hibernated Degraded=False/Hibernated",
        ),
    ] {
        assert_eq!(
            shown(
                &found.status(),
                &[AVAILABLE, PROGRESSING, DEGRADED, READY, RECONCILING, STALLED]
            ),
            expected
        );
    }
}

#[test]
fn a_cluster_stays_ready_while_it_heals_unless_its_spec_has_changed() {
    let (mut operator, healing) =
        (Operator::default(), Reconciled::new(&[planned(Phase::Healing)]));
    operator.stalls(&Reconciled::new(&[]), 0);
    operator.stalls(&healing, 1);
    assert_eq!(
        shown(&operator.status, &[READY, RECONCILING]),
        "Ready=True/QuorumHealthy Reconciling=True/Healing"
    );
    operator.generation += 1;
    operator.stalls(&healing, 2);
    assert_eq!(shown(&operator.status, &[READY]), "Ready=False/Healing");
    assert!(operator.status.conditions.iter().all(|it| it.observed_generation == Some(1)));
}

#[test]
fn a_member_that_is_missing_or_cannot_be_created_degrades_the_cluster() {
    for (facts, expected) in [
        (vec![planned(Phase::Scaling)], "Degraded=False/MembersHealthy"),
        (vec![planned(Phase::Healing)], "Degraded=True/MemberMissing"),
        (vec![Planned(Phase::Scaling, Detail::FullQuota)], "Degraded=True/FailedCreate"),
        (
            vec![planned(Phase::Healing), Problem(Reason::ServiceClash)],
            "Degraded=True/ServiceClash",
        ),
    ] {
        let mut found = Reconciled::new(&facts);
        found.cluster.desired.size = 3;
        assert_eq!(shown(&found.status(), &[DEGRADED]), expected);
    }
}

#[test]
fn the_message_is_the_worst_cause_and_the_conditions_have_the_others() {
    let [waiting, going, clash, frequent] = [
        Reason::AuthWaiting,
        Reason::VolumeGoing,
        Reason::ServiceClash,
        Reason::MembersKeepFailing,
    ]
    .map(Problem);
    let (creating, healing, down) =
        (planned(Phase::Creating), planned(Phase::Healing), planned(Phase::NoQuorum));
    for (facts, expected) in [
        (vec![creating, waiting], creating),
        (vec![waiting], waiting),
        (vec![waiting, going], going),
        (vec![healing, going, clash], clash),
        (vec![frequent, healing], healing),
        (vec![down, going, clash], down),
    ] {
        let status = Reconciled::new(&facts).status();
        assert_eq!(status.message, Some(expected.message()), "{facts:?}");
        let is_shown = |fact: &Fact| status.problems.iter().any(|it| it.message == fact.message());
        assert!(facts.iter().all(is_shown), "{facts:?}");
    }
    assert_eq!(
        shown(&Reconciled::new(&[going]).status(), &[STORAGE_READY]),
        "StorageReady=False/VolumeGoing"
    );
}

#[test]
fn each_cause_is_shown_once() {
    use Reason::{
        AuthRequired, BackupLoginRefused, CertificateMissing, EtcdUnreachable, KeyMissing,
        NoQuorum, SecretMissing, VersionTooOld,
    };
    let rebuilding = Planned(Phase::Creating, Detail::SilentStore);
    for (found, expected) in [
        (without_quorum(&[planned(Phase::NoQuorum), Problem(EtcdUnreachable)]), vec![NoQuorum]),
        (Reconciled::new(&[Problem(EtcdUnreachable)]), vec![EtcdUnreachable]),
        (Reconciled::new(&[rebuilding, Blocker(VersionTooOld)]), vec![VersionTooOld]),
        (
            Reconciled::new(&[
                rebuilding,
                Problem(KeyMissing),
                Problem(CertificateMissing),
                Problem(SecretMissing),
            ]),
            vec![SecretMissing],
        ),
        (
            Reconciled::new(&[Problem(BackupLoginRefused), Problem(AuthRequired)]),
            vec![AuthRequired],
        ),
        (
            Reconciled::new(&[Planned(Phase::Scaling, Detail::FullQuota)]),
            vec![Reason::FailedCreate],
        ),
        (without_quorum(&[planned(Phase::Unrecoverable)]), vec![Reason::NoUsableBackup]),
    ] {
        assert_eq!(causes(&found.status()), expected);
    }
}

#[test]
fn a_recovery_that_waits_for_the_sidecar_names_what_keeps_that_from_starting() {
    let missing = Error::Missing { kind: "Secret", name: "s3".into(), remedy: "create it".into() };
    for (error, reason) in
        [(missing, Reason::Missing), (refusal(403, "denied"), Reason::SidecarObjectRefused)]
    {
        let mut found =
            without_quorum(&[Planned(Phase::QuorumLost, Detail::SilentSidecar), Problem(reason)]);
        assert_eq!(
            causes(&found.status()),
            [Reason::QuorumLost, reason],
            "the sidecar may only be starting"
        );
        found.backups.error = Some(error);
        let status = found.status();
        assert_eq!(
            (causes(&status), status.message.clone()),
            (vec![reason], Some(Problem(reason).message()))
        );
        assert_eq!(shown(&status, &[AVAILABLE]), "Available=False/QuorumLost");
    }
}

#[test]
fn a_repair_that_lacks_a_node_or_an_image_is_not_the_operators_work() {
    let need = |found: &Reconciled| found.status().problem(Reason::Healing).unwrap().need;
    let mut found = Reconciled::new(&[planned(Phase::Healing)]);
    assert_eq!(need(&found), Need::Work);
    let waiting = |reason: &str| {
        json!({"containerStatuses": [{"name": "etcd", "image": "i", "imageID": "", "ready": false,
        "restartCount": 0, "state": {"waiting": {"reason": reason}}}]})
    };
    for (age, node, status, expected) in [
        (0, None, json!({}), Need::Work),
        (1, None, json!({}), Need::Arrival),
        (1, Some("n1"), waiting("ContainerCreating"), Need::Work),
        (0, Some("n1"), waiting("ImagePullBackOff"), Need::Arrival),
    ] {
        let pod = json!({"metadata": {"creationTimestamp": at(-age)}, "spec": {"containers": [], "nodeName": node}, "status": status});
        found.current.pods.insert(3, Arc::new(from_value(pod).unwrap()));
        assert_eq!(need(&found), expected, "{age} {node:?} {status}");
    }
    let mut found = Reconciled::new(&[planned(Phase::Healing)]);
    found.plan.prospects = vec![Prospect::Kept(Exception::NoPlace)];
    found.current.pods.insert(3, Arc::default());
    assert_eq!(need(&found), Need::Arrival);
}

#[test]
fn without_a_quorum_no_member_leads_and_a_survivor_has_its_revision() {
    let mut found = without_quorum(&[planned(Phase::QuorumLost)]);
    let row = |name: &str, role: &str| json!({"name": name, "role": role, "health": "Healthy"});
    let rows = json!([row("orders-0000", "Leader"), row("orders-0001", "Follower")]);
    Arc::make_mut(&mut found.current.cluster).status.as_mut().unwrap().member_statuses =
        from_value(rows).unwrap();
    found.current.observed.leaderless.insert(1, DataPosition { revision: 42, applied: 50 });
    let rows: Vec<_> =
        found.status().member_statuses.iter().map(|it| (it.role, it.surviving_revision)).collect();
    assert_eq!(rows, [(Role::Follower, None), (Role::Follower, Some(42))]);
}

#[test]
fn a_password_that_etcd_refuses_is_reported_with_its_secret() {
    let mut current = current("");
    Arc::make_mut(&mut current.cluster).spec.auth =
        from_value(json!({"enabled": true, "rootSecret": "etcd-root"})).unwrap();
    let mut found = Reconciled::of(current);
    assert!(found.status().records().is_authenticated);
    found.current.observed.pods.insert(3, pod(PodState::AuthRequired { ready: true }));
    let status = found.status();
    assert_eq!(shown(&status, &[AUTH_READY]), "AuthReady=False/AuthRequired");
    assert!(
        !status.records().is_authenticated
            && status.message.unwrap().contains("in Secret etcd-root")
    );
}

#[test]
fn members_that_serve_clients_and_refuse_the_operator_are_available() {
    let mut found = without_quorum(&[planned(Phase::Failed)]);
    let observed = &mut found.current.observed;
    observed.record.members.insert(3, RecordedMember { node: NodeState::Ready, voter: true });
    observed.pods.insert(3, pod(PodState::Running { ready: true, restarts: 0, since: at(-9) }));
    assert!(!found.status().serves(), "the reason why they do not answer is unknown");
    let problem = CertificateProblem::unusable("its certificate has expired".into()).of_operator();
    found.current.certificates =
        Arc::new(Certificates { problems: vec![problem], ..Certificates::default() });
    assert_eq!(shown(&found.status(), &[AVAILABLE]), "Available=True/QuorumHealthy");
}

#[test]
fn the_message_names_an_etcd_whose_clients_cannot_write() {
    let policy = json!({"endpoints": ["http://old:2379"], "mode": "Copy", "freeze": true});
    let frozen = json!({"since": "2026-11-24T03:00:00Z", "policy": policy});
    let mut found = Reconciled::new(&[Planned(Phase::Creating, Detail::SilentStore)]);
    Arc::make_mut(&mut found.current.cluster).status =
        from_value(json!({"adoption": {"oldMembers": [], "frozen": frozen}})).unwrap();
    let said = found.status().message.unwrap();
    assert!(
        said.starts_with(
            "the etcd at http://old:2379 has been refusing writes since 2026-11-24T03:00:00Z"
        ),
        "{said}"
    );
}

#[test]
fn a_cluster_is_healing_only_while_a_majority_has_pods() {
    let mut found = Reconciled::new(&[planned(Phase::Healing)]);
    let Membership::Known(listed) = &mut found.current.observed.membership else { panic!() };
    let member = |number: u32| Member {
        id: number.into(),
        number: Some(number),
        started: true,
        learner: number == 6,
        healthy: true,
    };
    listed.members = (3..=6).map(member).collect();
    for (pods, expected) in [([3, 4], Phase::Healing), ([3, 6], Phase::NoQuorum)] {
        found.current.pods = pods.map(|number| (number, Arc::default())).into();
        assert_eq!(found.situation().activity().0, expected, "{pods:?}");
    }
}

#[test]
fn a_cluster_is_running_once_its_pods_are_ready_and_stays_so_when_one_is_not() {
    let phase = |before: Option<status::Phase>, ready: &str| {
        let mut found = Reconciled::new(&[]);
        Arc::make_mut(&mut found.current.cluster).status.get_or_insert_default().phase = before;
        let pod = json!({"metadata": {"name": "orders-0003"}, "status": {"conditions": [{"type": "Ready", "status": ready}]}});
        found.current.pods.insert(3, Arc::new(from_value(pod).unwrap()));
        let (phase, message) = found.situation().activity();
        assert_eq!(phase != Phase::Running, message.contains("orders-0003"));
        phase
    };
    assert_eq!(phase(None, "False"), Phase::Creating);
    assert_eq!(phase(Some(status::Phase::Healing), "False"), Phase::Healing);
    assert_eq!(phase(Some(status::Phase::Healing), "True"), Phase::Running);
    assert_eq!(phase(Some(status::Phase::Running), "False"), Phase::Running);
}

#[test]
fn no_question_of_a_plan_outlasts_a_reconcile_that_cannot_read_the_cluster() {
    let mut operator = Operator::default();
    let asked = |reason: Reason| status::Question {
        reason: reason.name().into(),
        ..status::Question::default()
    };
    operator.status.records_mut().questions =
        [Reason::QuorumLost, Reason::Waiting, Reason::LaterBackups].map(asked).into();
    operator.stalls_undecided(Reason::KubernetesRefused, Need::Arrival, 0);
    assert_eq!(operator.status.records().questions, [asked(Reason::LaterBackups)]);
}
