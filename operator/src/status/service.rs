//! Whether the members serve their clients and match the spec: their problems, and their conditions without any. Pure.

use api::decisions::render::Draft;
use api::names::condition::status::{FALSE, TRUE};
use api::names::condition::{AVAILABLE, DEGRADED, PAUSED, PROGRESSING, STORAGE_READY, TLS_READY};
use api::names::reason::{Need, Rank, Reason};
use api::resources::status::{Health, Problem, Role};
use jiff::Timestamp;
use planner::{Phase, PodState, list, quorum};

use crate::observe::state::ClusterState;
use crate::status::situation::Situation;
use crate::status::work::unless_members_change;
use crate::status::{plain_clients, root_user};

/// Adds them to a draft that has the activity, in this `phase`, as its message.
pub fn find(draft: &mut Draft, situation: &Situation<'_>, phase: Phase, now: Timestamp) {
    let (current, message) = (situation.current, draft.status.message.clone().unwrap_or_default());
    let (stopped, serving) = (situation.stopped_for(), serving(current, phase));
    let ailing = ailing(draft, situation, phase)
        .filter(|_| stopped.is_none() && current.members().is_some());
    let mut work = situation.work(phase, &message, now);
    let at_rest = if phase == Phase::Hibernated { Reason::Hibernated } else { Reason::AsSpecified };
    let is_working = !matches!(phase, Phase::NoQuorum | Phase::QuorumLost | Phase::Failed)
        && work.as_ref().is_some_and(|it| matches!(it.need, Need::Work | Need::Arrival));
    draft.state(
        PROGRESSING,
        if is_working { TRUE } else { FALSE },
        work.as_ref().map_or(at_rest, |it| it.reason),
        &message,
    );

    let is_asleep = stopped.as_ref().is_some_and(|(reason, _)| *reason == Reason::Hibernated);
    let is_down = !is_asleep && (stopped.is_some() || serving.is_none());
    if let Some(work) = &mut work {
        work.rank = match work.reason {
            Reason::Creating | Reason::Restoring | Reason::Waiting | Reason::LoginMissing
                if is_down =>
            {
                Rank::Outage
            }
            Reason::Healing if ailing.is_some() => Rank::Members,
            _ => work.rank,
        };
    }
    draft.add(frozen_source(current).filter(|_| phase != Phase::Failed));
    draft.add(situation.obstacles(phase, &message));
    let found = situation.answers.problems.iter().chain(situation.met).cloned();
    draft.add(found.map(|it| {
        if it.reason == Reason::VolumeGoing { it.needing(unless_members_change(phase)) } else { it }
    }));
    draft.add(work.into_iter().chain(ailing).chain(missing_service(situation, &message)));
    let (idle, why) = match stopped {
        Some(stopped) => stopped,
        None if current.observed.has_served() => {
            (Reason::MembersHealthy, "every voting member is healthy".into())
        }
        None => (Reason::Creating, "no member has served yet".into()),
    };
    if is_down && !draft.status.problems.iter().any(Problem::stops_etcd) {
        let (reason, why) = if idle == Reason::MembersHealthy {
            (Reason::NoQuorum, "there is no quorum")
        } else {
            (idle, &*why)
        };
        let outage = Problem::new(reason, why).needing(Need::Attention);
        draft.add([Problem {
            rank: Rank::Outage,
            follows: phase != Phase::Paused || reason != Reason::NoQuorum,
            ..outage
        }]);
    }
    match serving.filter(|_| !is_asleep) {
        Some(message) => draft.state(AVAILABLE, TRUE, Reason::QuorumHealthy, message),
        None => draft.state(AVAILABLE, FALSE, idle, &why),
    }
    draft.state(DEGRADED, FALSE, idle, why);
    draft.state(PAUSED, FALSE, Reason::NotPaused, "spec.paused is false");
    if situation.cluster.storage.is_some() {
        draft.state(
            STORAGE_READY,
            TRUE,
            Reason::VolumesAsSpecified,
            "the members' volumes match spec.storage",
        );
    }
    if current.cluster.tls().is_some() {
        draft.add(
            current
                .certificates
                .notice
                .as_ref()
                .map(|it| Problem::new(Reason::CertificateEnding, it)),
        );
        match plain_clients::notice(situation.cluster) {
            Some(notice) => draft.state(TLS_READY, TRUE, Reason::PlainClientsAllowed, notice),
            None => draft.state(
                TLS_READY,
                TRUE,
                Reason::CertificatesValid,
                "the certificates are valid",
            ),
        }
    }
    root_user::find(draft, current);
}

/// The evidence that a quorum serves clients.
fn serving(current: &ClusterState, phase: Phase) -> Option<String> {
    let (observed, voters) = (&current.observed, current.voters());
    if let Some(members) = current.members() {
        let healthy = members.members.iter().filter(|it| !it.learner && it.healthy).count();
        return (healthy >= quorum(voters)).then(|| match voters {
            1 => "the only member is healthy".into(),
            _ => format!("{healthy} of {voters} members are healthy"),
        });
    }
    // Clients have credentials of their own, and a pod is ready only while a quorum answers.
    let lacks_login = phase == Phase::Failed && current.refuses_operator();
    let lacks_certificate = current.certificates.problem().is_some_and(|it| !it.concerns_members);
    let is_ready = |state: &PodState| {
        matches!(
            state,
            PodState::Running { ready: true, .. } | PodState::AuthRequired { ready: true }
        )
    };
    let ready = observed.pods.values().filter(|pod| is_ready(&pod.state)).count();
    // No Service leads to a restored first member before the operator has finished the restore.
    let is_reached = observed.has_served() && observed.record.restore.is_none();
    ((lacks_login || lacks_certificate) && is_reached && ready >= quorum(voters))
        .then(|| format!("{ready} of {voters} members are ready, but they refuse the operator"))
}

/// The voters that are not healthy or missing.
fn ailing(draft: &Draft, situation: &Situation<'_>, phase: Phase) -> Option<Problem> {
    let (voters, size) = (situation.current.voters(), situation.cluster.desired.size);
    let members = situation.current.members().map_or_default(|it| it.members.as_slice());
    let is_down = members.iter().any(|it| !it.learner && !it.healthy);
    let rows = draft
        .status
        .member_statuses
        .iter()
        .filter(|it| it.health != Health::Healthy && it.role != Role::Learner);
    let (names, why): (Vec<_>, Vec<_>) =
        rows.map(|it| (it.name.clone(), it.message.clone().unwrap_or_default())).unzip();
    let problem = match why.as_slice() {
        _ if matches!(
            phase,
            Phase::NoQuorum | Phase::QuorumLost | Phase::Recovering | Phase::Unrecoverable
        ) =>
        {
            return None;
        }
        [why] if is_down => {
            Problem::new(Reason::MemberUnhealthy, format!("{} is not healthy: {why}", list(&names)))
        }
        _ if is_down => {
            Problem::new(Reason::MemberUnhealthy, format!("{} are not healthy", list(&names)))
        }
        _ if voters < size && phase == Phase::Healing => Problem::new(
            Reason::MemberMissing,
            format!("the cluster has only {voters} of its {size} members"),
        ),
        _ => return None,
    };
    Some(if phase == Phase::Paused { problem.needing(Need::Attention) } else { problem })
}

/// `planned` has the error of the call that should have created the Service.
fn missing_service(situation: &Situation<'_>, planned: &str) -> Option<Problem> {
    let name = situation.missing_service?;
    // The operator creates it once the status records that the cluster has served.
    Some(if situation.current.observed.record.served {
        Problem::new(
            Reason::ServiceMissing,
            format!("clients cannot connect without the cluster's Service {name}; {planned}"),
        )
    } else {
        Problem::new(Reason::ServiceMissing, format!("creating the Service {name} for clients"))
            .needing(Need::Work)
    })
}

fn frozen_source(current: &ClusterState) -> Option<Problem> {
    let status = current.cluster.status.as_ref().filter(|status| !status.served)?;
    let frozen = status.adoption.as_ref()?.frozen.as_ref()?;
    let (endpoints, since) = (frozen.policy.endpoints.join(", "), frozen.since.0);
    let message = format!(
        "the etcd at {endpoints} has been refusing writes since {since}, while it is being copied into this cluster; to \
         cancel the copy and allow writes again, delete this Cluster"
    );
    Some(Problem::new(Reason::SourceFrozen, message))
}
