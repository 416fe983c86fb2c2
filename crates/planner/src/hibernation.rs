//! `spec.hibernated`: all members end on purpose, and the cluster returns later with the same data.
//!
//! With volumes the pods go, and the members return on their volumes as after the loss of all pods. Without volumes the
//! data goes with the pods. So etcd is frozen, which makes it refuse writes, and a backup is stored that holds
//! everything. The cluster returns from that backup as after the loss of all data. While enough members are left, the
//! end of the freeze is all that it takes to return.
//!
//! A restore in place stops the members in the same way, with a freeze and a backup also if they have volumes.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use crate::backups::{Archive, BackupRef, OrderRetry, OrderState, OrderStep};
use crate::cluster_view::{ClusterView, has_volume};
use crate::desired::Desired;
use crate::member_states::list;
use crate::node::NodeState;
use crate::observed::{Member, Observed, quorum};
use crate::plan::{Phase, Plan, RecordChange, Requeue, Step};
use crate::record::{Hibernation, Restore, RestoreCause, RestoreStage};
use crate::way::Way;

/// Time until a failed backup is ordered again.
const ORDER_AGAIN_AFTER: SignedDuration = SignedDuration::from_secs(15);
/// Members on volumes end without a last backup after this time, since nothing is lost with their pods.
const BACKUP_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);
const USERS_UNREAD: &str = "etcd does not report whether its users have changed";

/// Why all members stop.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Hibernation,
    Restore,
}

impl Purpose {
    fn phase(self) -> Phase {
        match self {
            Self::Hibernation => Phase::Scaling,
            Self::Restore => Phase::Recovering,
        }
    }

    fn stopping(self) -> &'static str {
        match self {
            Self::Hibernation => "hibernating",
            Self::Restore => "restoring in place",
        }
    }

    fn returning(self) -> &'static str {
        match self {
            Self::Hibernation => "returning from hibernation",
            Self::Restore => "giving up the restore in place",
        }
    }

    fn wait(self, why: &str) -> Plan {
        Plan::wait(self.phase(), Requeue::Soon, format!("{}: {why}", self.stopping()))
    }

    fn record(self, hibernation: Option<Hibernation>, why: &str) -> Plan {
        Plan::act(self.phase(), Step::SaveRecord(RecordChange::Hibernation(hibernation)), why)
    }

    /// Whether the members return on their volumes. Fails while only some have one.
    fn keeps_volumes(self, view: &ClusterView<'_>) -> Result<bool, String> {
        if self == Self::Restore { Ok(false) } else { is_on_volumes(view) }
    }
}

/// The plan of a cluster that hibernates or returns from that, and `usual` for all others.
pub(crate) fn plan(
    desired: &Desired,
    observed: &Observed,
    purpose: Purpose,
    way: &Way,
    now: Timestamp,
    usual: impl FnOnce() -> Plan,
) -> Plan {
    let members = observed.trusted_membership().ok();
    let view = members.map(|members| ClusterView { desired, observed, members, now });
    let planned = match (&observed.record.hibernation, &view) {
        (None, Some(view)) if desired.hibernated && observed.record.served => {
            begin(view, purpose, way).map(Some)
        }
        // The status was lost while the last backup was stored.
        (None, Some(_)) if !desired.hibernated && !observed.space.frozen.is_empty() => {
            let why = "ending the freeze of a hibernation that was not recorded";
            Ok(Some(Plan::act(Phase::Scaling, Step::SetFrozen(false), why)))
        }
        (Some(it), _) if !desired.hibernated => {
            Ok(wake(desired, observed, it, purpose, view.as_ref(), now))
        }
        (Some(it), _) if it.ending => {
            Ok(Some(end(desired, observed, it, purpose, view.as_ref(), now)))
        }
        (Some(it), Some(view)) => Ok(Some(save(view, it, purpose, way))),
        (None, _) if desired.hibernated && !observed.has_served() => {
            Err("a new cluster must start once before it can hibernate".to_owned())
        }
        // Without a quorum the members return or are recovered first.
        (Some(_), None) | (None, _) => Ok(None),
    };
    let saves = observed.record.hibernation.as_ref().is_some_and(|it| !it.ending);
    match planned {
        // The last backup may fail for hours, and members may be lost meanwhile.
        Ok(Some(plan)) if saves && desired.hibernated && plan.step.is_none() => {
            let usual = usual();
            let heals = usual.phase == Phase::Healing && usual.step.is_some();
            if heals { usual } else { plan }
        }
        Ok(Some(plan)) => plan,
        Ok(None) => returning(desired, observed, purpose, usual()),
        Err(why) => {
            let plan = usual();
            let who =
                if purpose == Purpose::Restore { "an EtcdRestore" } else { "spec.hibernated" };
            let message = format!("{}; {who} is waiting: {why}", plan.message);
            if plan.step.is_some() { plan } else { Plan { message, ..plan } }
        }
    }
}

/// Members that return on their volumes have no quorum at first, which is no fault.
fn returning(desired: &Desired, observed: &Observed, purpose: Purpose, plan: Plan) -> Plan {
    let is_returning =
        !desired.hibernated && observed.record.hibernation.as_ref().is_some_and(|it| it.ending);
    if !is_returning || plan.phase != Phase::NoQuorum {
        return plan;
    }
    let message = format!("{}: {}", purpose.returning(), plan.message);
    Plan { phase: purpose.phase(), message, ..plan }
}

/// Why the members cannot all be stopped now.
pub(crate) fn obstacle(view: &ClusterView<'_>) -> Option<String> {
    if view.is_adopting() {
        return Some("the adopted etcd still has old members".into());
    }
    if view.managed().count() < view.count() {
        return Some(
            "a member was added by hand, and the operator cannot stop it: remove it".into(),
        );
    }
    let rollout = view.observed.record.rollout.as_ref();
    rollout.map(|rollout| format!("{} has not finished", rollout.name()))
}

/// Records the hibernation. The error says what it waits for.
fn begin(view: &ClusterView<'_>, purpose: Purpose, way: &Way) -> Result<Plan, String> {
    if let Some(why) = obstacle(view).or_else(|| way.closed()) {
        return Err(why);
    }
    let has_policy = view.observed.archive != Archive::NoPolicy;
    let is_on_volumes = purpose.keeps_volumes(view)?;
    if !is_on_volumes && !has_policy {
        return Err("hibernating would lose the data because the members have no volumes; set spec.backup so that a \
                    backup is taken first"
            .into());
    }
    let ending = !has_policy;
    let auth_revision = view.observed.space.auth_revision;
    if !is_on_volumes && auth_revision.is_none() {
        return Err(USERS_UNREAD.into());
    }
    let hibernation =
        Hibernation { began: view.now, order: 0, ending, backup: None, auth_revision };
    Ok(purpose.record(
        Some(hibernation),
        &format!("recording that the cluster is {}", purpose.stopping()),
    ))
}

/// Whether the data of all voters is on volumes. Fails while only some have one.
fn is_on_volumes(view: &ClusterView<'_>) -> Result<bool, String> {
    let has_one =
        |voter: &Member| voter.number.is_some_and(|number| has_volume(view.observed, number));
    match (view.voters().all(has_one), view.voters().any(has_one)) {
        (true, _) => Ok(true),
        (false, false) => Ok(false),
        (false, true) => Err("a member has no volume yet".into()),
    }
}

/// Stores the last backup. Without volumes nothing may be written any more before it is taken.
fn save(view: &ClusterView<'_>, it: &Hibernation, purpose: Purpose, way: &Way) -> Plan {
    let wait =
        |why: &str| purpose.wait(&format!("no member is stopped until its data is stored: {why}"));
    let is_on_volumes = match purpose.keeps_volumes(view) {
        Ok(is_on_volumes) => is_on_volumes,
        Err(why) => return wait(&why),
    };
    if let Some(why) = way.closed() {
        return unfreeze(view, purpose, &why).unwrap_or_else(|| purpose.wait(&why));
    }
    let end = |backup: Option<&BackupRef>, why| {
        let backup = backup.filter(|_| !is_on_volumes).cloned();
        purpose.record(Some(Hibernation { ending: true, backup, ..it.clone() }), why)
    };
    let (answer, why) = match &view.observed.archive {
        Archive::NoPolicy if is_on_volumes => return end(None, "stopping the members"),
        Archive::NoPolicy => return wait("set spec.backup again, or set spec.hibernated: false"),
        Archive::Unknown(why) => (None, format!("the backup sidecar does not answer: {why}")),
        Archive::Known { order, .. } => (Some(order), order.message()),
    };
    // Clients keep writing until a backup shows that the store works again. The frozen etcd then gets another one.
    if way.backups_fail && !matches!(answer, Some(OrderState::Stored(_))) {
        if let Some(plan) = unfreeze(view, purpose, "backups are failing") {
            return plan;
        }
    } else if !is_on_volumes && answer.is_some() && !is_frozen(view) {
        let why = "freezing etcd: it now refuses writes, so that the last backup holds everything";
        return Plan::act(purpose.phase(), Step::SetFrozen(true), why);
    }
    let until = it.began.checked_add(BACKUP_TIMEOUT).ok().filter(|_| is_on_volumes);
    let retry = OrderRetry { after: Some(ORDER_AGAIN_AFTER), until };
    let are_users_unread =
        it.auth_revision.is_some() && view.observed.space.auth_revision.is_none();
    match OrderStep::next(answer, &retry, view.now) {
        OrderStep::Done(_) if !is_on_volumes && are_users_unread => wait(USERS_UNREAD),
        OrderStep::Done(backup) if is_on_volumes || holds_all(view, it, backup) => {
            end(Some(backup), "the last backup is stored: stopping the members")
        }
        OrderStep::GiveUp => end(None, "stopping the members without a last backup"),
        OrderStep::Done(_) | OrderStep::TryAgain => {
            save_again(view.observed, it, purpose, "requesting the last backup again")
        }
        OrderStep::Order => match view.observed.record.order_id() {
            Some(id) => {
                let step = Step::OrderBackup { id, member: None };
                Plan::act(purpose.phase(), step, "storing the last backup before the members stop")
            }
            None => wait("the status does not say which backup is the last"),
        },
        OrderStep::Wait => wait(&why),
    }
}

/// Ends the freeze while the last backup has to wait. None if there is no freeze, or if too few members stay.
fn unfreeze(view: &ClusterView<'_>, purpose: Purpose, why: &str) -> Option<Plan> {
    if view.observed.space.frozen.is_empty() || !has_staying_quorum(view) {
        return None;
    }
    let why = format!("ending the freeze for now, because {why}");
    Some(Plan::act(purpose.phase(), Step::SetFrozen(false), why))
}

fn save_again(observed: &Observed, it: &Hibernation, purpose: Purpose, why: &str) -> Plan {
    let order = it.order.saturating_add(1);
    let began = it.began;
    // If the read has failed, the earlier revision is safe: at worst one more backup is ordered.
    let auth_revision = observed.space.auth_revision.or(it.auth_revision);
    purpose
        .record(Some(Hibernation { began, order, ending: false, backup: None, auth_revision }), why)
}

/// Whether a quorum has applied the freeze, and so all writes before it.
fn is_frozen(view: &ClusterView<'_>) -> bool {
    has_answered(view) && !accepts_writes(view)
}

/// Whether a quorum has reported its state, and not only the member that gave the list.
fn has_answered(view: &ClusterView<'_>) -> bool {
    view.voters().filter(|voter| voter.healthy).count() >= quorum(view.voters().count())
}

/// Whether a voter answers that has not applied the freeze.
fn accepts_writes(view: &ClusterView<'_>) -> bool {
    let frozen = &view.observed.space.frozen;
    let is_frozen = |voter: &Member| voter.number.is_some_and(|number| frozen.contains(&number));
    view.voters().any(|voter| voter.healthy && !is_frozen(voter))
}

/// Whether a backup of a frozen cluster holds all writes. The sidecar may have read a member that lagged, and a
/// frozen etcd still accepts changes of users and roles.
fn holds_all(view: &ClusterView<'_>, it: &Hibernation, backup: &BackupRef) -> bool {
    let is_ours = backup.cluster_id.is_none_or(|id| id == view.members.cluster_id);
    let databases = &view.observed.space;
    // An earlier release or an earlier definition has recorded none.
    let has_users =
        it.auth_revision.zip(databases.auth_revision).is_none_or(|(then, now)| then >= now);
    is_ours && backup.revision >= databases.revision && has_users
}

/// Ends all members. The data of each is on its volume or in the backup.
fn end(
    desired: &Desired,
    observed: &Observed,
    it: &Hibernation,
    purpose: Purpose,
    view: Option<&ClusterView<'_>>,
    now: Timestamp,
) -> Plan {
    let wait = |why: String| purpose.wait(&why);
    let name = |number: &u32| desired.cluster.member(*number);
    let staying = || observed.pods.iter().filter(|(_, pod)| !pod.terminating).map(|it| it.0);
    if let Some(backup) = it.backup.as_ref().filter(|_| staying().next().is_some()) {
        let is_stored = observed.archive.holds(backup);
        let is_gone = matches!(observed.archive, Archive::Known { .. }) && !is_stored;
        // A person may have ended the freeze, so that clients have written since.
        let is_whole =
            |view: &ClusterView<'_>| !accepts_writes(view) && holds_all(view, it, backup);
        if view.is_some_and(|view| is_gone || !is_whole(view)) {
            return save_again(
                observed,
                it,
                purpose,
                "the members have newer data than the backup: taking another one",
            );
        }
        if !is_stored {
            return wait(format!(
                "no member is stopped until backup {} is listed in the store",
                backup.id
            ));
        }
        if observed.space.frozen.is_empty() && may_have_quorum(observed) {
            return wait("no member is stopped until one confirms that etcd is frozen".into());
        }
    }
    let may_end = |number: &&u32| it.backup.is_some() || has_volume(observed, **number);
    if let Some(number) = staying().find(may_end) {
        let is_kept = has_volume(observed, *number) && purpose == Purpose::Restore;
        let (step, place) = match &it.backup {
            Some(backup) if !is_kept => {
                (Step::DeletePod { number: *number }, format!("in backup {}", backup.id))
            }
            _ => (Step::RecreatePod { number: *number, image: None }, "on its volume".into()),
        };
        let why = format!("stopping {}: its data is {place}", name(number));
        return Plan::act(purpose.phase(), step, why);
    }
    if let Some(number) = staying().next() {
        return wait(format!(
            "{} keeps running, because its volume is being deleted and its data would be lost",
            name(number)
        ));
    }
    let is_away = |number: &&u32| {
        let seen = observed.record.members.get(*number);
        let is_away = seen.is_some_and(|seen| matches!(seen.node, NodeState::Away(_)));
        is_away || observed.still_running.contains(*number)
    };
    let left: BTreeSet<&u32> =
        observed.pods.keys().chain(observed.record.members.keys().filter(is_away)).collect();
    if !left.is_empty() {
        let names: Vec<String> = left.iter().copied().map(name).collect();
        let mut nodes = left.iter().filter_map(|number| observed.node_of(**number));
        let advice = nodes.find(|node| node.is_long_away(now)).map_or("", |node| node.advice(now));
        return wait(format!("waiting for {} to stop{advice}", list(&names)));
    }
    let place = match &it.backup {
        Some(backup) => format!("in backup {} (revision {})", backup.id, backup.revision),
        None => "on the members' volumes".into(),
    };
    let message = format!("hibernated: all data is {place}; set spec.hibernated: false to resume");
    Plan::wait(Phase::Hibernated, Requeue::AtRest, message)
}

/// Whether enough voters are left to take writes, also if none answers the operator.
fn may_have_quorum(observed: &Observed) -> bool {
    let voters = || observed.record.members.iter().filter(|(_, seen)| seen.voter);
    let stays = |number: &u32| observed.pods.get(number).is_some_and(|pod| !pod.terminating);
    voters().filter(|(number, _)| stays(number)).count() >= quorum(voters().count())
}

/// Brings the cluster back. None if that is done as for any cluster without a quorum.
fn wake(
    desired: &Desired,
    observed: &Observed,
    it: &Hibernation,
    purpose: Purpose,
    view: Option<&ClusterView<'_>>,
    now: Timestamp,
) -> Option<Plan> {
    if it.backup.is_some() && view.is_some_and(has_staying_quorum) {
        // From now on no member ends, whatever answers after the end of the freeze.
        let staying = Hibernation { ending: false, backup: None, ..it.clone() };
        let why = format!("{}: the members keep running", purpose.returning());
        return Some(purpose.record(Some(staying), &why));
    }
    if let Some(view) = view.filter(|_| it.backup.is_none()) {
        if !observed.space.frozen.is_empty() {
            // Writes that only members without a volume hold would be gone if those are about to end.
            if !has_staying_quorum(view) && is_on_volumes(view) != Ok(true) {
                return None;
            }
            let why = "ending the freeze: etcd accepts writes again";
            return Some(Plan::act(purpose.phase(), Step::SetFrozen(false), why));
        }
        // A member that does not answer in time says nothing about a freeze.
        let why = format!("{}: recording that the members are back", purpose.returning());
        return has_answered(view).then(|| purpose.record(None, &why));
    }
    let backup = it.backup.as_ref()?;
    if !observed.pods.is_empty() {
        // Too few members are left to go on, and what they hold is stored.
        return Some(end(desired, observed, it, purpose, view, now));
    }
    if observed.archive == Archive::NoPolicy {
        let message = format!(
            "cannot return from hibernation, because the data is only in backup {} at {} and spec.backup is missing: \
             set spec.backup as it was",
            backup.id, backup.location
        );
        return Some(Plan::wait(Phase::Failed, Requeue::Later, message));
    }
    let why = format!(
        "{}: restoring backup {} (revision {}), which holds everything",
        purpose.returning(),
        backup.id,
        backup.revision
    );
    restore(observed, backup, backup, why)
}

/// Records the recovery with which members return. `saved` holds all data of the stopped ones.
pub(crate) fn restore(
    observed: &Observed,
    backup: &BackupRef,
    saved: &BackupRef,
    why: String,
) -> Option<Plan> {
    let cause = RestoreCause::Recovery(observed.record.recoveries.saturating_add(1));
    let stage = RestoreStage::Restoring { backup: backup.clone(), saved: Some(saved.clone()) };
    let restore = Restore { cause, first: observed.next_number()?, stage, refused: [].into() };
    Some(Plan::act(Phase::Recovering, Step::SaveRecord(RecordChange::Restore(restore)), why))
}

/// Whether the voters whose pods stay are a quorum. Those that end must not take part in a write.
pub(crate) fn has_staying_quorum(view: &ClusterView<'_>) -> bool {
    let stays = |voter: &&Member| {
        view.is_healthy(voter) && view.pod(voter).is_some_and(|pod| !pod.shutting_down)
    };
    view.voters().filter(stays).count() >= quorum(view.voters().count())
}
