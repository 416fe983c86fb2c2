//! [`ClusterView`] answers questions about a cluster whose quorum has confirmed its member list.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::values::databases::AlarmKind;
use crate::values::desired::Desired;
use crate::values::healing::Healing;
use crate::values::input::Input;
use crate::values::modes::Modes;
use crate::values::observed::{Member, MemberPod, Members, Observed, PodRole, quorum};

/// The membership that etcd confirmed, with all other observations.
#[derive(Clone, Copy)]
pub(crate) struct ClusterView<'a> {
    pub(crate) input: &'a Input,
    /// Its size differs from the input's while a rollout holds the cluster at another one.
    pub(crate) desired: &'a Desired,
    pub(crate) observed: &'a Observed,
    pub(crate) members: &'a Members,
    pub(crate) modes: &'a Modes,
    pub(crate) healing: &'a Healing,
    pub(crate) now: Timestamp,
}

impl<'a> ClusterView<'a> {
    pub(crate) fn of(input: &'a Input, members: &'a Members) -> Self {
        let Input { desired, observed, modes, healing, .. } = input;
        Self { input, desired, observed, members, modes, healing, now: input.now }
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &'a Member> + use<'a> {
        self.members.members.iter()
    }

    pub(crate) fn managed(&self) -> impl Iterator<Item = &'a Member> + use<'a> {
        self.all().filter(|member| member.number.is_some())
    }

    pub(crate) fn voters(&self) -> impl Iterator<Item = &'a Member> + use<'a> {
        self.all().filter(|member| !member.learner)
    }

    pub(crate) fn learners(&self) -> impl Iterator<Item = &'a Member> + use<'a> {
        self.all().filter(|member| member.learner)
    }

    /// Whether this is an old member of an adopted etcd cluster. During an adoption every unmanaged member counts as
    /// old. The recorded IDs are not compared, because a Helm chart may remove and add its members when they restart.
    /// If `spec.adopt` is removed meanwhile, no member counts as old, because only that field permits their removal.
    pub(crate) fn is_old(&self, member: &Member) -> bool {
        member.number.is_none() && self.desired.adopts.is_some() && self.is_adopting()
    }

    /// Whether an adoption is under way: the status still records old members.
    pub(crate) fn is_adopting(&self) -> bool {
        !self.observed.record.old_members.is_empty()
    }

    /// The number of voters that count toward `spec.size`: all but the old members.
    pub(crate) fn voters_toward_size(&self) -> usize {
        self.voters().filter(|voter| !self.is_old(voter)).count()
    }

    /// The number of members, without the old ones of an adopted etcd cluster.
    pub(crate) fn count(&self) -> usize {
        self.all().filter(|member| !self.is_old(member)).count()
    }

    pub(crate) fn numbers(&self) -> BTreeSet<u32> {
        self.members.numbers()
    }

    pub(crate) fn name(&self, member: &Member) -> String {
        if let Some(number) = member.number {
            return self.desired.cluster.member(number);
        }
        match self.observed.record.old_members.get(&member.id) {
            Some(name) => format!("old member {name} ({:x})", member.id),
            None if self.is_old(member) => format!("old member {:x}", member.id),
            None => format!("foreign member {:x}", member.id),
        }
    }

    pub(crate) fn pod(&self, member: &Member) -> Option<&'a MemberPod> {
        self.observed.pods.get(&member.number?)
    }

    /// Whether the member answers and follows the leader (`healthy`), and its pod, if it has one, is not about to end.
    /// So a member can be healthy although its pod is deleted, as long as a `preStop` hook keeps etcd running.
    pub(crate) fn is_healthy(&self, member: &Member) -> bool {
        let stays = self.pod(member).is_none_or(|pod| !pod.is_about_to_end());
        member.healthy && stays
    }

    pub(crate) fn healthy_voters(&self) -> usize {
        self.voters().filter(|voter| self.is_healthy(voter)).count()
    }

    pub(crate) fn has_healthy_quorum(&self) -> bool {
        self.healthy_voters() >= quorum(self.voters().count())
    }

    /// Whether the quorum survives the removal of this member.
    ///
    /// The remaining voters must hold a healthy quorum of the new membership. The removal itself needs a quorum of the
    /// current one. A healthy member votes on its own removal, but for one that is down the others must be that quorum.
    pub(crate) fn keeps_quorum_without(&self, member: &Member) -> bool {
        if member.learner {
            return true;
        }
        let voters = self.voters().count();
        let needed =
            if self.is_healthy(member) { quorum(voters.saturating_sub(1)) } else { quorum(voters) };
        let left = self.healthy_voters() - usize::from(self.is_healthy(member));
        voters > 1 && left >= needed
    }

    pub(crate) fn is_corrupt(&self, member: &Member) -> bool {
        let mut alarms = self.observed.space.alarms.iter();
        alarms.any(|alarm| alarm.member == member.id && alarm.kind == AlarmKind::Corrupt)
    }

    /// Whether etcd would start in this pod. A joining member starts only if its `--initial-cluster` is the current
    /// membership. A first member, empty (`Seed`) or restored, joins nobody.
    pub(crate) fn matches_membership(&self, pod: &MemberPod) -> bool {
        match &pod.role {
            PodRole::Seed | PodRole::Restored(_) => true,
            PodRole::Joiner(initial) => *initial == self.numbers(),
        }
    }
}

/// The hash of the template that new pods get: the spec's, unless a member has failed to start with it. Then it is the
/// last good template.
pub fn template_for_new_pods<'a>(desired: &'a Desired, observed: &'a Observed) -> &'a str {
    let record = &observed.record;
    let has_failed =
        record.failed_template.as_ref().is_some_and(|failed| failed.template == desired.template);
    record.last_good_template.as_ref().filter(|_| has_failed).unwrap_or(&desired.template)
}

/// Whether the member's data stays when its pod is deleted: it has a PVC that is not being deleted.
pub(crate) fn has_volume(observed: &Observed, number: u32) -> bool {
    observed.volumes.get(&number).is_some_and(|volume| !volume.terminating)
}

/// Whether a rollout must give the member a new pod, or replace it with a new member.
pub(crate) fn is_outdated(view: &ClusterView<'_>, number: u32) -> bool {
    must_recreate(view, number) || needs_new_template(view, number)
}

/// Whether a rollout replaces this member with a new one, instead of restarting it on its volume.
///
/// That is so if it has no volume, or if a restart cannot give it the wanted mode. In the second case it first restarts
/// with any new template, since the old pod's anti-affinity may keep the successor from being scheduled.
pub(crate) fn needs_successor(view: &ClusterView<'_>, number: u32) -> bool {
    !has_volume(view.observed, number)
        || view.modes.needs_new_member(number) && !needs_new_template(view, number)
}

/// Whether a pod created now would differ from this member's. Unlike [`is_outdated`], this includes a pod with a failed
/// template.
pub(crate) fn differs_from_new_pods(view: &ClusterView<'_>, number: u32) -> bool {
    must_recreate(view, number) || has_other_template(view, number)
}

/// Whether a rollout must change this pod's template. After the spec's template has failed, running pods keep theirs,
/// because the last good template is only a fallback for new pods.
fn needs_new_template(view: &ClusterView<'_>, number: u32) -> bool {
    let has_failed = template_for_new_pods(view.desired, view.observed) != view.desired.template;
    !has_failed && has_other_template(view, number)
}

fn has_other_template(view: &ClusterView<'_>, number: u32) -> bool {
    // The template comes from an annotation of the pod. Without one there is nothing to compare, so the member counts
    // as up to date.
    let revision = view.observed.revisions.get(&number);
    let template = revision.and_then(|revision| revision.template.as_ref());
    template.is_some_and(|template| template != template_for_new_pods(view.desired, view.observed))
}

/// Whether the pod must be recreated whatever its template: its mode changes, or the operator found its flags or
/// trusted CAs out of date.
fn must_recreate(view: &ClusterView<'_>, number: u32) -> bool {
    view.modes.change_reason(number).is_some()
        || view.observed.revisions.get(&number).is_some_and(|revision| revision.must_recreate)
}

/// Whether the member still answers although its pod is shutting down. The pod's `preStop` hook keeps etcd running
/// until the operator releases it, or the grace period is over.
pub(crate) fn is_leaving(view: &ClusterView<'_>, member: &Member) -> bool {
    member.healthy
        && view.pod(member).is_some_and(|pod| pod.shutting_down && !pod.is_about_to_end())
}
