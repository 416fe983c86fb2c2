//! A restore in place: a running cluster gets the data of an earlier moment.
//!
//! It is a hibernation that returns from another backup. etcd is frozen, a last backup stores everything, the members are
//! stopped, and a recovery restores the target on a new volume. Until clients reach the new first member, the restore
//! can be given up. Then the cluster returns as from any hibernation, with all of its data: on the old volumes if enough
//! of them are left ([`kept_volumes`]), and otherwise from the last backup.

use jiff::{SignedDuration, Timestamp};

use crate::backups::{Archive, BackupRef, OrderState};
use crate::cluster_view::ClusterView;
use crate::create;
use crate::desired::Desired;
use crate::hibernation::{self, Purpose};
use crate::kept_volumes;
use crate::node::NodeState;
use crate::observed::{Observed, PodRole, PodState};
use crate::plan::{Phase, Plan, RecordChange, Step};
use crate::record::{InPlaceRestore, Restore, RestoreStage};
use crate::restore;
use crate::way::Way;

/// Clients cannot write while the present data is stored, so the restore does not wait longer for that to start.
const START_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);
/// The same for a backup that is under way.
const SAVE_TIMEOUT: SignedDuration = SignedDuration::from_hours(1);
/// How long etcd may crash on the restored data.
const CRASH_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);
/// How many first members may fail to start.
const ATTEMPTS: u32 = 3;

/// What the operator knows about restores in place. The default is a cluster without any.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct InPlace {
    /// The restore that a user asks for, once its target was checked.
    pub requested: Option<InPlaceRestore>,
    /// The restore that the status records as under way.
    pub recorded: Option<InPlaceRestore>,
    /// Why the first member has failed to restore its data several times.
    pub failing: Option<String>,
}

impl InPlace {
    /// What the other rules must aim at: no members while a restore is under way, and all of them once it has failed.
    pub fn desired(&self, desired: &Desired) -> Desired {
        let hibernated = self.recorded.as_ref().map(|it| it.failure.is_none());
        Desired { hibernated: hibernated.unwrap_or(desired.hibernated), ..desired.clone() }
    }
}

/// Records the requested restore. Until that is possible, the `usual` plan says why not.
pub(crate) fn begin(
    desired: &Desired,
    observed: &Observed,
    requested: &InPlaceRestore,
    way: &Way,
    now: Timestamp,
    usual: Plan,
) -> Plan {
    // A refusal does not pass by itself, so the restore is recorded and fails before it changes anything.
    match obstacle(desired, observed, now).or_else(|| way.failure.clone()) {
        None => record(Some(requested.clone()), "recording the request to restore in place"),
        Some(_) if usual.step.is_some() => usual,
        Some(why) => Plan {
            message: format!("{}; an EtcdRestore is waiting: {why}", usual.message),
            ..usual
        },
    }
}

fn obstacle(desired: &Desired, observed: &Observed, now: Timestamp) -> Option<String> {
    let record = &observed.record;
    if desired.hibernated || record.hibernation.is_some() {
        return Some("the cluster hibernates".into());
    }
    let members = observed.trusted_membership().ok();
    let Some(members) = members.filter(|_| record.served && record.restore.is_none()) else {
        return Some("the present data can only be stored while there is a quorum".into());
    };
    // Once members stop, only the status says whether those that are left can be a quorum.
    let numbers = members.numbers();
    if record.members.iter().any(|(number, it)| it.voter && !numbers.contains(number)) {
        return Some("a member is being removed".into());
    }
    match &observed.archive {
        Archive::NoPolicy => Some("set spec.backup, so that the present data can be stored".into()),
        Archive::Unknown(why) => Some(format!("the backup sidecar does not answer: {why}")),
        Archive::Known { .. } => {
            hibernation::obstacle(&ClusterView::new(desired, observed, members, now))
                .or_else(|| unreachable(desired, observed, now))
        }
    }
}

/// A member that cannot be stopped. The cluster would be down until its node returns.
fn unreachable(desired: &Desired, observed: &Observed, now: Timestamp) -> Option<String> {
    let pods = observed.pods.iter().map(|(number, pod)| (number, &pod.node));
    let mut all = pods.chain(observed.record.members.iter().map(|(number, it)| (number, &it.node)));
    let (number, node) = all.find(|(_, node)| matches!(node, NodeState::Away(_)))?;
    Some(format!(
        "{} cannot be stopped, because its node is not ready{}",
        desired.cluster.member(*number),
        node.advice(now)
    ))
}

/// Goes on with the recorded restore `it`. `desired` is that of [`InPlace::desired`].
pub(crate) fn plan(
    desired: &Desired,
    observed: &Observed,
    (in_place, it): (&InPlace, &InPlaceRestore),
    way: &Way,
    now: Timestamp,
    usual: impl FnOnce() -> Plan,
) -> Plan {
    if it.failure.is_none()
        && let Some(why) = failure(desired, observed, (in_place, it), way, now)
    {
        return give_up(it, why);
    }
    if it.failure.is_some()
        && let Some(plan) = kept_volumes::go_back(desired, observed)
    {
        return plan;
    }
    if let Some(restore) = &observed.record.restore {
        let back = it.failure.as_ref().and_then(|_| go_back(observed, restore, it));
        return back.unwrap_or_else(|| match saved(observed) {
            Some(saved) => {
                kept_volumes::restore_beside(desired, observed, (restore, saved), way, now)
            }
            None => restore::plan(desired, observed, restore, now),
        });
    }
    if it.failure.is_some() && observed.record.hibernation.is_none() {
        return record(None, "recording that the restore in place has changed nothing");
    }
    let plan = hibernation::plan(desired, observed, Purpose::Restore, way, now, usual);
    let why = format!(
        "all members are stopped: restoring the requested data from backup {}",
        it.target.id
    );
    let saved = saved(observed).filter(|_| plan.phase == Phase::Hibernated);
    let restoring = saved.and_then(|saved| hibernation::restore(observed, &it.target, saved, why));
    restoring.unwrap_or(plan)
}

/// Records why the restore has failed. The cluster then returns to the data that it had.
pub(crate) fn give_up(it: &InPlaceRestore, why: String) -> Plan {
    let message = format!("giving up the restore in place: {why}");
    record(Some(InPlaceRestore { failure: Some(why), ..it.clone() }), &message)
}

/// The backup with all data that the cluster had before.
fn saved(observed: &Observed) -> Option<&BackupRef> {
    observed.record.hibernation.as_ref()?.backup.as_ref()
}

/// Why the restore is given up now.
fn failure(
    desired: &Desired,
    observed: &Observed,
    (in_place, it): (&InPlace, &InPlaceRestore),
    way: &Way,
    now: Timestamp,
) -> Option<String> {
    if in_place.requested.as_ref().is_none_or(|requested| requested.id != it.id) {
        return Some("its EtcdRestore was deleted".into());
    }
    match (&observed.record.restore, saved(observed)) {
        (None, None) => unreachable(desired, observed, now)
            .or_else(|| way.closed())
            .or_else(|| unsaved(observed, now.duration_since(it.began))),
        (None, Some(_)) if observed.pods.values().any(|pod| !pod.terminating) => way.closed(),
        (None, Some(_)) => None,
        (Some(restore), Some(_)) if is_of_target(restore, it) => {
            let why = in_place.failing.clone().or_else(|| without_member(observed, way));
            why.or_else(|| unusable(desired, observed, restore, it, now))
        }
        (Some(_), _) => Some("the cluster has lost its quorum, and is recovered instead".into()),
    }
}

/// Why no first member can be created, if going back helps. A member with the data from before would fail in the same way.
fn without_member(observed: &Observed, way: &Way) -> Option<String> {
    if !kept_volumes::are_quorum(observed) {
        return None;
    }
    way.closed().or_else(|| way.unbound.clone())
}

fn is_of_target(restore: &Restore, it: &InPlaceRestore) -> bool {
    matches!(&restore.stage, RestoreStage::Restoring { backup, .. } if *backup == it.target)
}

/// Why the restore waits no longer for the present data to be stored.
fn unsaved(observed: &Observed, waited: SignedDuration) -> Option<String> {
    let (limit, why) = match &observed.archive {
        Archive::NoPolicy => return Some("spec.backup was removed".into()),
        Archive::Unknown(why) => {
            (START_TIMEOUT, format!("the backup sidecar does not answer: {why}"))
        }
        Archive::Known {
            order: order @ (OrderState::Uploading | OrderState::Stored(_)), ..
        } => (SAVE_TIMEOUT, order.message()),
        Archive::Known { order, .. } => (START_TIMEOUT, order.message()),
    };
    (waited >= limit)
        .then(|| format!("the present data is still not stored after {limit:#}: {why}"))
}

/// Why the first member will never serve the target.
fn unusable(
    desired: &Desired,
    observed: &Observed,
    restore: &Restore,
    it: &InPlaceRestore,
    now: Timestamp,
) -> Option<String> {
    let role = PodRole::Restored(it.target.id.clone());
    let mut made = observed.pods.range(restore.first..).filter(|(_, pod)| pod.role == role);
    made.find_map(|(number, pod)| match &pod.state {
        PodState::RestoreRefused(why) => Some(format!("the backup was refused: {why}")),
        PodState::AuthRequired { ready: true } => Some(
            "the restored data needs a login, and the operator's credentials are not valid in it"
                .into(),
        ),
        PodState::CrashLooping(since) if now.duration_since(*since) >= CRASH_TIMEOUT => {
            Some("etcd crashes on the restored data".into())
        }
        _ if number - restore.first < ATTEMPTS - 1 => None,
        _ => create::hopeless(desired, pod, now).map(|why| {
            format!("{ATTEMPTS} members did not start on the restored data; the last: {why}")
        }),
    })
}

/// Restores the data from before instead of the target.
fn go_back(observed: &Observed, restore: &Restore, it: &InPlaceRestore) -> Option<Plan> {
    let saved =
        saved(observed).filter(|saved| is_of_target(restore, it) && **saved != it.target)?;
    let stage = RestoreStage::Restoring { backup: saved.clone(), saved: Some(saved.clone()) };
    let step = Step::SaveRecord(RecordChange::Restore(Restore { stage, ..restore.clone() }));
    let why = format!("returning to backup {}, which has all data from before", saved.id);
    Some(Plan::act(Phase::Recovering, step, why))
}

fn record(it: Option<InPlaceRestore>, why: &str) -> Plan {
    Plan::act(Phase::Recovering, Step::SaveRecord(RecordChange::InPlace(it)), why)
}
