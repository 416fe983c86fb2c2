//! Plans for a cluster whose quorum answers. It tries the rules in order, and the first one with a step wins.
//!
//! The reasons for the order:
//!
//! - Marking that a member holds data comes before any change, because an unmarked member that loses its data could
//!   restart empty.
//! - Rolling back a failed image comes early, because it needs no healthy quorum.
//! - Leftover pods are deleted before the next member is removed, so that the pods of removed members do not pile up.
//! - An overdue voter gets its successor before it returns on its volume, because its return may fail again and again.
//! - Members are removed before learners are promoted, because etcd refuses a promotion while the learner lags, and
//!   retrying it would keep all later rules from running.
//! - New members come after repairs, because a joining pod's `--initial-cluster` must match the membership. They also
//!   come after promotions, except a learner that can join beside another one.
//! - A full database comes before new members, whose pods may be refused for ever.
//! - Databases are defragmented before a rollout of a new image or pod template begins, because a rollout postpones
//!   that unless a database is full.
//!
//! The crate defines the [terms](crate#terms).

use crate::members::cluster_view::ClusterView;
use crate::members::descriptions::{few, last_attempt};
use crate::members::health::MemberHealth;
use crate::members::revisions::revision;
use crate::running::shutdown::wanted_members;
use crate::running::{
    maintenance, replace, return_on_volume, rollout, scale_down, scale_up, shutdown, spread,
    succession,
};
use crate::starting::adoption;
use crate::values::commands::etcdctl_command;
use crate::values::input::Input;
use crate::values::node::UNUSUAL_WAIT;
use crate::values::observed::{Member, Members, PodState, quorum};
use crate::values::plan::{Decision, Phase, Plan, PlannedStep, RecordChange, Requeue, Step};
use crate::values::prospect::{Exception, Prospect};
use crate::values::question::resolve_command;

/// Returns the step of the first rule that has one. Without any, the message names the wait that matters most.
pub(crate) fn plan(input: &Input, members: &Members) -> Plan {
    let desired = &rollout::at_held_size(input);
    let view = ClusterView { desired, ..ClusterView::of(input, members) };
    let phase = phase(&view);
    let is_healthy = phase == Phase::Running && !maintenance::is_running(&view);
    // Correct the phase for the status: a member that is being defragmented is no reason for `Healing`, and a rollout
    // shows as `Upgrading`.
    let phase = rollout::phase(&view, maintenance::phase(&view, phase));
    let mut waits = Waits::default();
    // Every plan names the image to pull in advance for the next member of a rollout, whichever step wins.
    let image_to_pull = rollout::image_to_pull(&view);
    let step = record_served(&view)
        .or_else(|| mark(&view))
        .or_else(|| rollout::roll_back(&view))
        // Clears an alarm of a removed member, which would keep etcd from accepting writes.
        .or_else(|| maintenance::clear_old_alarm(&view))
        // Follows a spec that has changed during a rollout.
        .or_else(|| rollout::change_target(&view))
        // Records that the spec's pod template has failed, so that new pods get the last good one.
        .or_else(|| rollout::fail_template(&view))
        .or_else(|| replace::leftover_pod(&view))
        .or_else(|| replace::leftover_volume(&view))
        .or_else(|| step_of(scale_down::next(&view), &mut waits.scale_down))
        .or_else(|| succession::step(&view))
        .or_else(|| return_on_volume::step(&view))
        .or_else(|| replace::step(&view))
        // Handles members that still run while their pod is deleted or their node shuts down.
        .or_else(|| shutdown::step(&view))
        .or_else(|| scale_up::add_parallel_learner(&view))
        .or_else(|| promote(&view))
        .or_else(|| maintenance::end_outage(&view))
        .or_else(|| rollout::go_first(&view))
        .or_else(|| step_of(scale_up::next(&view), &mut waits.scale_up))
        .or_else(|| step_of(adoption::next(&view), &mut waits.adoption))
        // Moves a member off a node that it shares with another one.
        .or_else(|| spread::step(&view, is_healthy))
        .or_else(|| step_of(maintenance::next(&view), &mut waits.maintenance))
        .or_else(|| step_of(rollout::next(&view, is_healthy), &mut waits.rollout));
    // It stays open beside a step, because a pod may be refused again and again.
    let question = maintenance::question(&view).or_else(|| succession::question(&view));
    if let Some((step, mut why)) = step {
        // Earlier etcd versions refuse learners while any voter is down. If that voter is an old member of an adopted
        // etcd, the operator cannot repair it, so the step fails until the user acts. Say what to do.
        if matches!(step, Step::AddLearner { .. })
            && let Some(cause) = needs_user(&view)
        {
            why = format!("{cause}; {why}");
        }
        if question.is_some() {
            why = format!("{why}; a question is open: run {}", resolve_command(&desired.cluster));
        }
        return Plan { image_to_pull, question, ..Plan::act(phase, step, why) };
    }
    Plan { image_to_pull, question, ..wait(&view, phase, waits.message(&view, phase)) }
}

#[derive(Default)]
struct Waits {
    scale_down: Option<String>,
    scale_up: Option<String>,
    adoption: Option<String>,
    maintenance: Option<String>,
    rollout: Option<String>,
}

fn step_of(decision: Decision, wait: &mut Option<String>) -> Option<PlannedStep> {
    decision.map_err(|why| *wait = Some(why)).ok()?
}

impl Waits {
    /// Chooses what to report. A member's problem comes first, and is followed by at most one short consequence.
    fn message(self, view: &ClusterView<'_>, phase: Phase) -> Option<String> {
        let stopped = rollout::stopped(view.desired, view.observed, view.now).map(|it| it.why);
        // The operator says that etcd is full before this message, so nothing is added then.
        let is_full = maintenance::is_full(view);
        // While upgrading, only the member whose turn it is can be down, and the rollout's problem says why.
        if phase == Phase::Upgrading && stopped.is_some() && !is_full {
            return stopped;
        }
        // A full database does not wait for a learner that is down.
        let worst = worst_problem(view)
            .filter(|(member, _)| !(is_full && member.learner && self.maintenance.is_some()));
        let (problem, consequence) = if let Some((member, problem)) = worst {
            let rollout = self
                .rollout
                .filter(|_| stopped.is_none() && !(member.learner && has_failed(view, member)));
            (problem, self.scale_down.filter(|_| !is_unusual(view, member)).or(rollout))
        } else if is_full || maintenance::is_running(view) {
            return self.maintenance;
        } else if let Some(problem) = self.scale_down.or(self.scale_up) {
            (problem, None)
        } else {
            return self.adoption.or(stopped).or(self.rollout).or(self.maintenance);
        };
        let consequence = adoption::quorum_warning(view).or(consequence).filter(|_| !is_full);
        Some(format!("{problem}{}", consequence.map_or_default(|it| format!("; {it}"))))
    }
}

/// Records that the cluster serves, with its etcd cluster ID. The status lacks that if it was lost, or if the operator
/// exited right after marking the first pod.
fn record_served(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let cluster_id = view.members.cluster_id;
    let known = view.observed.record.served && view.observed.record.cluster_id.is_some();
    let why = "recording that the cluster is serving";
    (!known).then(|| (Step::SaveRecord(RecordChange::Served(cluster_id)), why.to_owned()))
}

/// Marks the pod and the volume of one member whose etcd has started, and so holds data.
fn mark(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let is_unmarked = |member: &&Member| {
        // A pod that is being deleted never restarts, so it needs no mark. It is `shutting_down` while its `preStop`
        // hook keeps etcd running, and about to end after that.
        let pod = view.pod(member).filter(|pod| !pod.is_about_to_end() && !pod.shutting_down);
        let volume = member.number.and_then(|number| view.observed.volumes.get(&number));
        let volume = volume.filter(|volume| !volume.terminating);
        pod.is_some_and(|pod| !pod.marked) || volume.is_some_and(|volume| volume.holds.is_none())
    };
    let member = view.managed().filter(|member| member.started).find(is_unmarked)?;
    let why = format!("member {} has started", view.name(member));
    Some((Step::MarkHasData { number: member.number? }, why))
}

/// Promotes a healthy learner, if another voter is wanted and the healthy voters would then be a quorum. It waits
/// if the promotion would hold up another learner that can join in a moment.
fn promote(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let has_enough_voters = view.voters_toward_size() >= wanted_members(view);
    let would_lack_quorum = view.healthy_voters() + 1 < quorum(view.voters().count() + 1);
    // A full database may be defragmented beside a learner, and only one voter may change at a time.
    let must_wait = maintenance::is_running(view) || scale_up::should_delay_promotion(view);
    if has_enough_voters || would_lack_quorum || must_wait {
        return None;
    }
    let ready = |member: &&Member| member.started && view.health(member) == MemberHealth::Healthy;
    let member = view.learners().find(ready)?;
    let why = format!("promoting {} to a voter once it is in sync", view.name(member));
    Some((Step::PromoteLearner { id: member.id, number: member.number? }, why))
}

/// The phase by size and health alone. `reached_size` is the last size at which all members were healthy, or 0 if they
/// never were. Surplus members mean `Scaling` even if `spec.size` equals it, as when a scale-up was reverted midway.
fn phase(view: &ClusterView<'_>) -> Phase {
    let reached = view.observed.record.reached_size;
    let has_full_size = view.voters().count() == view.desired.size && view.learners().count() == 0;
    let healthy = |member| view.health(member) == MemberHealth::Healthy;
    if has_full_size && view.all().all(healthy) {
        Phase::Running
    } else if reached == 0 {
        Phase::Creating
    } else if reached == view.desired.size && !scale_down::is_too_many(view) {
        Phase::Healing
    } else {
        Phase::Scaling
    }
}

/// Builds the plan when no rule has a step. `why` is what a member or a rule waits for.
fn wait(view: &ClusterView<'_>, phase: Phase, why: Option<String>) -> Plan {
    let voters = view.voters_toward_size();
    let size = view.desired.size;
    if why.is_none() && phase == Phase::Running {
        let all = if size == 1 { "the only member is" } else { &format!("all {size} members are") };
        // Warns if members share a node.
        let sharing = view.input.sharing.message.iter().map(|message| format!("; {message}"));
        let message = format!("{all} healthy{}", sharing.collect::<String>());
        // `AtRest` reconciles again in minutes, `Later` in seconds, and `Soon` in less than a second.
        return Plan::wait(phase, Requeue::AtRest, message);
    }
    let message = match why {
        Some(why) => why,
        None if voters > size => {
            format!("going back from {voters} members to {size} once those that stay are ready")
        }
        None if size == 1 => "waiting for the only member".to_owned(),
        None => format!("{voters} of {size} members are voting"),
    };
    let is_joining = view.count() < size || view.learners().next().is_some();
    let is_brief_wait = phase == Phase::Upgrading || maintenance::is_running(view) || is_joining;
    Plan::wait(phase, if is_brief_wait { Requeue::Soon } else { Requeue::Later }, message)
}

/// What the user must do about a member that the operator does not manage.
fn needs_user(view: &ClusterView<'_>) -> Option<String> {
    let mut unmanaged = view.all().filter(|member| view.health(member) == MemberHealth::Unmanaged);
    unmanaged.find_map(|member| problem(view, member, &view.name(member)))
}

/// The member whose problem matters most, and its message, which also names the members with the same problem. The
/// others are left to their rows in the status.
fn worst_problem<'a>(view: &ClusterView<'a>) -> Option<(&'a Member, String)> {
    let all = view.all().filter_map(|member| Some((member, problem(view, member, "")?)));
    let all: Vec<(&Member, String)> = all.collect();
    let asked_about = succession::asked_about(view);
    let (member, words) = all.iter().min_by_key(|(member, _)| {
        (asked_about != Some(*member), !has_failed(view, member), member.learner)
    })?;
    let same = all.iter().filter(|(_, other)| other == words);
    let names: Vec<String> = same.map(|(member, _)| view.name(member)).collect();
    let each = if names.len() > 1 { "each of " } else { "" };
    Some((member, problem(view, member, &format!("{each}{}", few(&names)))?))
}

fn has_failed(view: &ClusterView<'_>, member: &Member) -> bool {
    !matches!(view.health(member), MemberHealth::Waiting(_) | MemberHealth::Return(_))
        || is_unusual(view, member)
}

/// What is wrong with a member that is called `name`, and what happens next.
fn problem(view: &ClusterView<'_>, member: &Member, name: &str) -> Option<String> {
    match view.health(member) {
        MemberHealth::Healthy => None,
        // A member does not answer while it is being defragmented, so that is expected.
        MemberHealth::Waiting(_) if maintenance::is_defragmenting(view, member) => None,
        MemberHealth::Waiting(_)
            if member.learner && !member.started && !is_unusual(view, member) =>
        {
            let advice = adoption::advice_for_learner(view, member).unwrap_or_default();
            Some(format!("waiting for {name} to start{advice}"))
        }
        MemberHealth::Waiting(why) | MemberHealth::Return(why) if !is_unusual(view, member) => {
            Some(format!("{name}: {why}"))
        }
        MemberHealth::Waiting(why) | MemberHealth::Return(why) | MemberHealth::Lost(why) => {
            let next = what_follows(view, member).map(|next| format!("; {next}"));
            let (why, hint) = (why.trim_end_matches('.'), where_to_look(view, member));
            Some(format!("{name}: {why}{}{}", hint.unwrap_or_default(), next.unwrap_or_default()))
        }
        // At one step of an adoption the user stops the old members, which is then no problem.
        MemberHealth::Unmanaged if view.is_old(member) => {
            let remove = format!("`etcdctl member remove {:x}`", member.id);
            (!member.healthy && !adoption::old_members_may_stop(view)).then(|| {
                format!("{name} does not answer: start it again, or remove it with {remove}")
            })
        }
        MemberHealth::Unmanaged => Some(format!(
            "{name} was not added by the operator, so no other member is added: remove it with {}",
            etcdctl_command(&view.desired.cluster, &format!("member remove {:x}", member.id))
        )),
    }
}

/// Whether the member has been down for too long for an ordinary start. Only then does its message mention a
/// replacement. A learner of an adoption gets the advice for that instead.
fn is_unusual(view: &ClusterView<'_>, member: &Member) -> bool {
    let outage = member.number.and_then(|number| view.healing.outages.get(&number));
    let usual = UNUSUAL_WAIT.min(view.desired.replace_after);
    outage.is_some_and(|outage| view.now.duration_since(outage.since) >= usual)
        && !(view.is_adopting() && member.learner)
}

/// Only the Events of a pod that has a node say why it stays pending, as when its volume cannot be mounted.
fn where_to_look(view: &ClusterView<'_>, member: &Member) -> Option<String> {
    let is_pending = matches!(view.pod(member)?.state, PodState::Pending(_));
    let has_node = revision(view, member)?.unschedulable.is_none();
    let (namespace, name) = (&view.desired.cluster.namespace, view.name(member));
    // The message of a last attempt has this command already.
    let is_last =
        member.learner && view.prospect(member) == Some(Prospect::Kept(Exception::NoPlace));
    (is_pending && has_node && !is_last)
        .then(|| format!(" (see `kubectl -n {namespace} describe pod {name}`)"))
}

/// What becomes of a member that is not healthy. `None` if the description of its problem or of another member says so.
fn what_follows(view: &ClusterView<'_>, member: &Member) -> Option<String> {
    Some(match view.prospect(member)? {
        Prospect::Kept(Exception::OwnVolume) if succession::asked_about(view) == Some(member) => {
            format!(
                "its successor needs its volume or its share of a quota: run {}",
                resolve_command(&view.desired.cluster)
            )
        }
        // That etcd refuses writes matters more.
        _ if maintenance::is_full(view) => return None,
        Prospect::ReplacedAt(until) => {
            format!("it will be replaced at {} unless it recovers", until.strftime("%H:%M:%SZ"))
        }
        Prospect::Removed => "it will be replaced once the others have a healthy quorum".into(),
        Prospect::Succeeded => {
            "it will be replaced once the pod of its successor has started".into()
        }
        Prospect::Kept(Exception::NoPlace) if member.learner => last_attempt(view, member.number?),
        Prospect::Kept(Exception::NoPlace) => match &view.observed.pod_refusal {
            Some(it) => {
                format!("it is kept, because Kubernetes refuses its successor: {}", it.message)
            }
            None => "it is kept until there is a place for its successor".into(),
        },
        Prospect::Kept(Exception::OwnAccess) if !member.healthy => {
            "it is kept, because it may be serving: check that the operator can reach its pod"
                .into()
        }
        Prospect::Kept(_) => return None,
    })
}
