//! The problem that the plan stands for, and what holds the plan up. Pure.

use api::names::reason::{Need, Rank, Reason};
use api::resources::status::Problem;
use jiff::Timestamp;
use kube::ResourceExt;
use planner::{
    Archive, Exception, Phase, PodState, Prospect, RecordChange, RestoreSource, Step, Subject,
    etcdctl_command,
};

use crate::k8s::{is_ruled_out, is_unacceptable};
use crate::observe::old_cluster::obstacle::Obstacle;
use crate::observe::pods::containers::cannot_start;
use crate::observe::pods::restore::failure_reason;
use crate::spec::{in_place, question, source};
use crate::status::members::{changed_labels, pod_is_ready};
use crate::status::situation::Situation;
use crate::status::{alarms, recovery};

impl Situation<'_> {
    /// What the operator is doing or waiting for, unless the cluster is as its spec says.
    pub(super) fn work(&self, phase: Phase, message: &str, now: Timestamp) -> Option<Problem> {
        let (current, plan) = (self.current, self.plan);
        let new = |reason| Problem::new(reason, message);
        let can_keep_data = self.cluster.storage.is_some() || current.cluster.spec.backup.is_some();
        // The step that ends a restore in place has already changed the record.
        let is_in_place = matches!(plan.step, Some(Step::SaveRecord(RecordChange::InPlace(_))))
            || in_place::running(&current.cluster).is_some();
        let mut work = match phase {
            Phase::Creating => new(Reason::Creating),
            Phase::Scaling => new(Reason::Scaling),
            Phase::Upgrading => new(Reason::Upgrading),
            Phase::Healing => new(Reason::Healing),
            Phase::Running if self.cluster.desired.hibernated => {
                new(if can_keep_data { Reason::Scaling } else { Reason::Waiting })
            }
            Phase::Running | Phase::Hibernated => return None,
            Phase::Paused => Problem::new(
                Reason::Paused,
                recovery::unreachable_members(current).unwrap_or(message.into()),
            ),
            // A step alone does not say why clients are not served.
            Phase::NoQuorum if plan.step.is_some() => {
                Problem::new(Reason::NoQuorum, format!("there is no quorum; {message}"))
            }
            Phase::NoQuorum => new(Reason::NoQuorum),
            // Otherwise the recovery waits for the sidecar or for survivors, as most do for a moment.
            Phase::QuorumLost if !self.recovery_needs_user() => new(Reason::QuorumLost),
            Phase::QuorumLost | Phase::Unrecoverable => new(Reason::QuorumLost).needing(Need::User),
            Phase::Recovering if is_in_place => new(Reason::Restoring),
            Phase::Recovering => new(Reason::QuorumLost).needing(Need::Work),
            Phase::Failed if current.refuses_operator() => new(Reason::LoginMissing),
            Phase::Failed if self.awaits_running_etcd() => {
                new(Reason::Waiting).needing(Need::Arrival)
            }
            Phase::Failed => new(Reason::Waiting),
        };
        let is_stuck = plan.prospects.contains(&Prospect::Kept(Exception::NoPlace))
            || current.pods.values().any(|pod| cannot_start(pod, now));
        if is_stuck && plan.step.is_none() && work.need == Need::Work {
            (work.need, work.rank) = (Need::Arrival, work.rank.min(Rank::Members));
        }
        // A pause or a blocking problem overrules the question about a new cluster's data.
        let asks_for_data = matches!(phase, Phase::Creating | Phase::Failed)
            && plan.step.is_none()
            && self.answers.blocked().is_none();
        let asked = (self.question(Subject::Recovery))
            .or_else(|| self.open_choice.filter(|_| plan.awaits_history).cloned())
            .or_else(|| self.answers.start.question.clone().filter(|_| asks_for_data))
            .or_else(|| self.answers.about_old_members.clone());
        Some(work.asking(asked.filter(|_| !self.is_namespace_ending)))
    }

    /// The causes that are more precise than [`Self::work`].
    pub(super) fn obstacles(&self, phase: Phase, message: &str) -> Vec<Problem> {
        let (current, plan) = (self.current, self.plan);
        let is_refused = plan.step.as_ref().is_some_and(Step::creates_member)
            && self.has_failed(is_unacceptable);
        // A restore in place may still go back by itself.
        let is_final =
            self.has_failed(is_ruled_out) && in_place::running(&current.cluster).is_none();
        let refused = Problem::new(Reason::FailedCreate, message).needing(if is_final {
            Need::User
        } else {
            Need::Arrival
        });
        let all = [
            (phase == Phase::Unrecoverable).then(|| Problem::new(Reason::NoUsableBackup, message)),
            self.alarm(phase, message),
            is_refused.then_some(refused),
            self.stopped_rollout(phase),
            self.failed_restore(phase, message),
            self.missing_source(phase),
            self.kept_member(phase, message),
        ];
        all.into_iter().flatten().collect()
    }

    fn question(&self, subject: Subject) -> Option<api::resources::status::Question> {
        let asked = self.plan.question.clone().filter(|it| it.subject == subject)?;
        Some(question::of_planner(asked, &self.current.cluster))
    }

    fn alarm(&self, phase: Phase, message: &str) -> Option<Problem> {
        let is_lost = matches!(phase, Phase::QuorumLost | Phase::Unrecoverable);
        let mut alarm = alarms::worst_alarm(self.current)
            .filter(|_| !is_lost && self.stopped_for().is_none())?;
        if alarm.reason == Reason::NoSpace {
            let asked = self.question(Subject::Compaction);
            let needs_user = asked.is_some() || phase == Phase::Paused;
            alarm.message = format!("{}; {message}", alarm.message);
            return Some(
                alarm.needing(if needs_user { Need::User } else { Need::Work }).asking(asked),
            );
        }
        let is_disputed = self.current.observed.space.is_disputed;
        Some(alarm.needing(if is_disputed { Need::User } else { unless_members_change(phase) }))
    }

    /// Why clients cannot write, if the user has asked for a hibernation or a restore in place.
    pub(super) fn stopped_for(&self) -> Option<(Reason, String)> {
        let (object, observed) = (&self.current.cluster, &self.current.observed);
        let is_stopping = observed
            .record
            .hibernation
            .as_ref()
            .is_some_and(|it| it.ending || !observed.space.frozen.is_empty());
        match in_place::running(object)
            .filter(|_| is_stopping || self.plan.phase == Phase::Hibernated)
        {
            Some(row) => {
                Some((Reason::Restoring, format!("EtcdRestore {} is in progress", row.name)))
            }
            None => (is_stopping && object.spec.hibernated || self.plan.phase == Phase::Hibernated)
                .then(|| (Reason::Hibernated, "spec.hibernated is true".into())),
        }
    }

    fn stopped_rollout(&self, phase: Phase) -> Option<Problem> {
        let stopped = self.plan.stopped_rollout.as_ref()?;
        let is_stopping =
            self.cluster.desired.hibernated && self.current.observed.record.rollout.is_none();
        let needs_user = stopped.needs_user
            && !is_stopping
            && !matches!(phase, Phase::Paused | Phase::Hibernated);
        let problem = Problem::new(Reason::UpgradeStopped, &stopped.why);
        (needs_user || matches!(phase, Phase::Running | Phase::Upgrading))
            .then(|| problem.needing(if needs_user { Need::User } else { Need::Arrival }))
    }

    fn failed_restore(&self, phase: Phase, message: &str) -> Option<Problem> {
        let pods = self
            .current
            .pods
            .iter()
            .filter(|_| matches!(phase, Phase::Creating | Phase::Recovering));
        let mut failed =
            pods.filter_map(|(number, pod)| Some((number, failure_reason(pod)?))).peekable();
        let problem = Problem::new(failed.peek()?.1, message);
        // A restore in place goes back by itself, and any other is retried after a change of the spec.
        let mut failed = failed.filter_map(|(number, _)| self.current.observed.pods.get(number));
        let is_left = in_place::running(&self.current.cluster).is_some()
            || failed.all(|pod| pod.terminating || pod.state == PodState::Outdated);
        Some(if is_left && problem.need == Need::User {
            problem.needing(Need::Work)
        } else {
            problem
        })
    }

    /// The plan does not show it while another problem blocks a new cluster.
    fn missing_source(&self, phase: Phase) -> Option<Problem> {
        let (RestoreSource::Missing(why), observed) =
            (&self.answers.source, &self.current.observed)
        else {
            return None;
        };
        let is_new = !observed.has_served()
            && observed.record.restore.is_none()
            && source::is_store(&self.current.cluster);
        (is_new && phase == Phase::Failed && self.answers.blocked().is_some())
            .then(|| Problem::new(Reason::Waiting, why))
    }

    /// A member that only the user can put right. A pause is the time for such changes by hand.
    fn kept_member(&self, phase: Phase, planned: &str) -> Option<Problem> {
        let (current, prospects) = (self.current, &self.plan.prospects);
        let kept = |message: Option<String>| {
            Some(Problem::new(Reason::MemberKept, message.unwrap_or(planned.into())))
        };
        let of_exception = |prospect: &Prospect| match prospect {
            Prospect::Kept(Exception::UserEdit) => {
                kept(current.pods.keys().find_map(|it| changed_labels(current, *it)))
            }
            Prospect::Kept(Exception::DisputedData | Exception::OwnVolume) => kept(None),
            Prospect::Kept(Exception::Unmanaged) if !self.is_adopting() => {
                let mut members = current.members().into_iter().flat_map(|it| &it.members);
                kept(members.find(|member| member.number.is_none()).map(|member| {
                    let remove = etcdctl_command(&current.name, &format!("member remove {:x}", member.id));
                    format!("etcd has a member {:x} that the operator did not add: remove it with {remove}", member.id)
                }))
            }
            // The phase of a cluster whose members all answer stays `Running`, but Services lead only to ready pods.
            Prospect::Kept(Exception::OwnAccess) if phase == Phase::Running => {
                let name =
                    current.pods.values().find(|pod| !pod_is_ready(pod)).map(|pod| pod.name_any());
                let (name, namespace) =
                    (name.unwrap_or("a member".into()), &current.name.namespace);
                let message = format!(
                    "{name} answers, but gets no clients until its pod is ready; if this lasts, see `kubectl -n {namespace} \
                     describe pod {name}`"
                );
                Some(Problem {
                    rank: Rank::Progress,
                    ..Problem::new(Reason::MemberKept, message).needing(Need::Work)
                })
            }
            _ => None,
        };
        let kept = prospects
            .iter()
            .filter_map(of_exception)
            .min_by_key(|it| it.need)
            .filter(|_| phase != Phase::Paused);
        Some(kept?.asking(self.question(Subject::Volume)))
    }

    /// Whether members that the operator did not add are expected.
    pub(super) fn is_adopting(&self) -> bool {
        self.cluster.desired.adopts.is_some()
            && !self.current.observed.record.old_members.is_empty()
    }

    /// Whether a member of the etcd of `spec.adopt` has not answered a new cluster, perhaps for want of its Secret.
    fn awaits_running_etcd(&self) -> bool {
        let etcd = &self.current.etcd;
        let is_silent = etcd.list.as_ref().is_none_or(|(list, _)| etcd.misses_one_of(list));
        let is_unavailable = matches!(self.answers.running, Some(Err(Obstacle::Unavailable(_))));
        !self.current.observed.has_served()
            && (is_unavailable || self.cluster.desired.adopts.is_some() && is_silent)
    }

    fn recovery_needs_user(&self) -> bool {
        let (plan, archive) = (self.plan, &self.current.observed.archive);
        plan.needs_approval
            || matches!(archive, Archive::NoPolicy | Archive::Diverged)
            || self.answers.read_back.is_some() && plan.question.is_some()
    }
}

/// For a problem that leaves with its member.
pub(super) fn unless_members_change(phase: Phase) -> Need {
    use Phase::{Creating, Healing, Recovering, Scaling, Upgrading};
    if matches!(phase, Creating | Healing | Recovering | Scaling | Upgrading) {
        Need::Work
    } else {
        Need::User
    }
}
