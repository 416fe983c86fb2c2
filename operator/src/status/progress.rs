//! Measures how far a cluster is on the way to its spec, and says what to look at if it gets no further. Pure.

use std::collections::HashMap;

use api::decisions::render::holding_up;
use api::names::condition::AUTH_READY;
use api::names::objects;
use api::names::reason::{Need, Rank, Reason};
use api::resources::status::{ClusterStatus, Problem};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use planner::{
    Archive, MAX_LAG, Member, MemberPod, NodeState, OldMembers, OrderState, Phase, PodState,
    Prospect, RestoreStage,
};

use crate::k8s::containers::{RESTORE_CONTAINER, container};
use crate::observe::progress_clock::{Attempt, CauseKey, Measure, Progress, ProgressClock};
use crate::resources::sidecar::container::COPY;
use crate::status::members::pod_is_ready;
use crate::status::situation::Situation;

/// Makes the problem that holds the cluster up need the user, once there has been no progress for ten minutes. Without a
/// `situation` the cluster could not be read, and the earlier problems are assumed to go on.
pub fn escalate(
    problems: &mut [Problem],
    situation: Option<&Situation<'_>>,
    before: &ClusterStatus,
    generation: Option<i64>,
    clock: &mut ProgressClock,
    now: Timestamp,
) {
    let stalled = holding_up(&before.problems)
        .and_then(|index| before.problems.get(index))
        .filter(|it| it.need == Need::User);
    clock.resume(stalled.map(|it| (it.reason, before.observed_generation)));
    let is_overdue = match situation {
        Some(situation) => clock.note(progress(situation, problems), generation, now),
        None => problems.first().is_some_and(|it| clock.note_unread(key(it), generation, now)),
    };
    let cause = holding_up(problems).and_then(|index| problems.get_mut(index));
    if let Some(cause) = cause.filter(|it| is_overdue && it.need != Need::User) {
        let advice = situation
            .filter(|_| cause.need == Need::Work)
            .map_or_default(|it| format!("; {}", advice(it)));
        cause.message = format!("no progress for ten minutes: {}{advice}", cause.message);
        (cause.need, cause.rank) = (Need::User, cause.rank.min(Rank::Members));
    }
}

fn key(problem: &Problem) -> CauseKey {
    (problem.reason, problem.need == Need::User)
}

fn progress(situation: &Situation<'_>, problems: &[Problem]) -> Progress {
    let causes = problems.iter().filter(|it| it.holds_up());
    // A wait that is as planned must not hide that something else is missing.
    let is_only_waiting = causes.clone().all(|cause| cause.need != Need::Arrival);
    let is_at_rest = situation.plan.phase == Phase::Hibernated || keeps_old_members(situation);
    if causes.clone().next().is_none()
        || situation.plan.phase == Phase::Paused
        || is_at_rest && is_only_waiting
    {
        return Progress::default();
    }
    let mut attempts = attempts(situation, problems);
    if awaits_deadline(&situation.plan.prospects) {
        // A value that never rises does not hold the clock.
        attempts.insert(Attempt::Deadline, (!is_only_waiting).then_some(0));
    }
    Progress { causes: causes.map(key).collect(), measures: measures(situation), attempts }
}

/// Whether an adoption has come as far as it may until the clients have moved.
fn keeps_old_members(situation: &Situation<'_>) -> bool {
    let Situation { cluster, current, .. } = situation;
    let all = current.members().into_iter().flat_map(|it| &it.members);
    let new: Vec<_> = all.filter(|member| member.number.is_some()).collect();
    situation.is_adopting()
        && cluster.desired.adopts == Some(OldMembers::Stay)
        && new.len() == cluster.desired.size
        && new.iter().all(|member| member.healthy && !member.learner)
}

/// Whether a member is replaced at a known time, and no other one is kept for good.
fn awaits_deadline(prospects: &[Prospect]) -> bool {
    let is_known = |it: &Prospect| matches!(it, Prospect::ReplacedAt(at) if *at < Timestamp::MAX);
    prospects.iter().any(is_known) && !prospects.iter().any(|it| matches!(it, Prospect::Kept(_)))
}

fn measures(situation: &Situation<'_>) -> HashMap<Measure, usize> {
    let Situation { cluster, current, .. } = situation;
    let (observed, record) = (&current.observed, &current.observed.record);
    let has_node = |pod: &Pod| pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some());
    let runs = |pod: &&MemberPod| matches!(pod.state, PodState::Gated | PodState::Running { .. });
    let restore = record.restore.as_ref().map_or(0, |it| match it.stage {
        RestoreStage::Saving { .. } => 1,
        RestoreStage::Restoring { .. } => 2 + it.refused.len(),
    });
    let rollout = record.rollout.as_ref();
    let rollout = rollout.map_or(0, |it| 1 + usize::from(it.backup.is_some() || it.rolling));
    let hibernation = record.hibernation.as_ref().map_or(0, |it| 1 + usize::from(it.ending));
    let mut all = HashMap::from([
        (Measure::Scheduled, current.pods.values().filter(|pod| has_node(pod)).count()),
        (Measure::Started, observed.pods.values().filter(runs).count()),
        (Measure::FewerPods, usize::MAX - observed.pods.len()),
        (Measure::Restore, restore),
        (Measure::Rollout, rollout),
        (Measure::Hibernation, hibernation),
    ]);
    let Some(members) = current.members() else { return all };
    all.insert(Measure::FewerMembers, usize::MAX - members.members.len());
    let is_voting = |member: &&Member| member.healthy && !member.learner;
    let stays = |number: &u32| observed.pods.get(number).is_none_or(|pod| !pod.shutting_down);
    let voters = members.members.iter().filter(is_voting).filter_map(|member| member.number);
    for number in voters.filter(stays) {
        *all.entry(Measure::Voters).or_default() += 1;
        let revision = observed.revisions.get(&number);
        if let Some(revision) = revision.filter(|it| it.change.is_none() && !it.must_recreate) {
            let updated = Measure::Updated {
                image: revision.image.reference.clone(),
                template: revision.template.clone(),
                mode: cluster.modes.members.get(&number).cloned(),
            };
            *all.entry(updated).or_default() += 1;
        }
    }
    all
}

/// The work that is running. Restores and backups abort themselves after five minutes without progress, and so do
/// compactions and defragmentations after five minutes in all. Only a catch-up has to be measured.
fn attempts(situation: &Situation<'_>, problems: &[Problem]) -> HashMap<Attempt, Option<u64>> {
    let (current, observed) = (situation.current, &situation.current.observed);
    // On a node that is down, a pod's status still says that its containers run.
    let is_reported = |number: &u32| {
        let pod = observed.pods.get(number);
        pod.is_some_and(|pod| matches!(pod.node, NodeState::Ready | NodeState::Unknown))
    };
    let pods = current.pods.iter().filter(|(number, _)| is_reported(number));
    let restores = pods.filter_map(|(_, pod)| running_container(pod, RESTORE_CONTAINER));
    let copies = situation.copying_pods.iter().filter_map(|pod| running_container(pod, COPY));
    let task = observed.space.running.map(|task| Attempt::Maintenance(task.since));
    let limited = restores.chain(copies).chain(running_backup(situation, problems)).chain(task);

    let received = situation.answers.repairs.replication.iter();
    let received = received.map(|(number, bytes)| (Attempt::Receiving(*number), Some(*bytes)));
    // The applied index alone would also rise in a member that never catches up.
    let applied = observed.revisions.iter().filter_map(|(number, revision)| {
        let lag = revision.lag.filter(|lag| *lag > MAX_LAG)?;
        Some((Attempt::Applying(*number), Some(u64::MAX - lag)))
    });
    limited.map(|attempt| (attempt, None)).chain(received).chain(applied).collect()
}

fn running_container(pod: &Pod, name: &str) -> Option<Attempt> {
    let status = container(pod.status.as_ref()?.init_container_statuses.as_ref(), name)?;
    let runs = status.state.as_ref()?.running.is_some();
    (runs && pod.metadata.deletion_timestamp.is_none())
        .then(|| Attempt::Container { pod: pod.name_any(), restarts: status.restart_count })
}

/// The ordered backup, while it runs or is queued behind another one that runs.
fn running_backup(situation: &Situation<'_>, problems: &[Problem]) -> Option<Attempt> {
    let (observed, sidecar) =
        (&situation.current.observed, situation.backups.seen.status.as_deref());
    let failures = sidecar.and_then(|it| it.failing.as_ref()).map_or(0, |it| it.attempts);
    let awaits_user = problems.iter().any(|it| it.reason == Reason::AuthWaiting);
    if awaits_user && situation.plan.phase == Phase::Running && sidecar?.running.is_some() {
        return Some(Attempt::Backup { order: AUTH_READY.to_owned(), failures });
    }
    let Archive::Known { order: state, .. } = &observed.archive else { return None };
    let is_queued = matches!(state, OrderState::Pending { why: None })
        && sidecar.is_some_and(|sidecar| sidecar.running.is_some());
    let order = observed.record.order_id()?;
    (is_queued || *state == OrderState::Uploading).then_some(Attempt::Backup { order, failures })
}

fn advice(situation: &Situation<'_>) -> String {
    let current = situation.current;
    let (name, kubectl) = (&current.name.name, format!("kubectl -n {}", current.name.namespace));
    if current.observed.record.order_id().is_some() {
        return format!("check `{kubectl} logs deployment/{}`", objects::backup_sidecar(name));
    }
    let unready = current.pods.values().filter(|pod| !pod_is_ready(pod));
    let unready: Vec<String> = unready.map(|pod| pod.name_any()).collect();
    if unready.is_empty() {
        return format!(
            "check `{kubectl} events --for clusters.etcd/{name}` and the operator's log"
        );
    }
    format!("check `{kubectl} describe pod {}` and the logs of the containers", unready.join(" "))
}
