//! `spec.hibernated`: stops all members, and later brings the cluster back with the same data.
//!
//! Members with volumes lose only their pods, and restart on their volumes. Without volumes the data is lost with the
//! pods. So etcd is first frozen, and a last backup is stored, from which the cluster is later restored. If the user
//! cancels while enough members still run, ending the freeze is enough.
//!
//! The status records the progress. `begin` creates the record. `save` stores the backup and sets `ending`, which means
//! that the members may now be stopped. `stop_members` deletes the pods, and `wake` brings the cluster back.
//!
//! A restore in place stops the members in the same way, but with a freeze and a backup even if they have volumes.
//! [`Purpose`] says which of the two is planned. For a restore, `desired.hibernated` is not the spec's value: it is
//! true while the restore is under way, and false once that has failed.

mod freeze;
mod purpose;
mod saving;
mod stopping;
mod waking;

use crate::members::cluster_view::ClusterView;
use crate::values::desired::Desired;
use crate::values::input::Input;
use crate::values::observed::{Members, Observed};
use crate::values::plan::{Phase, Plan, Step};

pub(crate) use freeze::has_staying_quorum;
pub(crate) use purpose::Purpose;
pub(crate) use saving::obstacle;
use saving::{begin, save};
use stopping::stop_members;
pub(crate) use waking::record_restore;
use waking::wake;

/// Plans the next step into or out of a hibernation. `keep_running` makes the ordinary plan, which applies whenever the
/// hibernation has nothing to do or cannot begin.
pub(crate) fn plan(input: &Input, purpose: Purpose, keep_running: impl FnOnce() -> Plan) -> Plan {
    // `preflight` has the known obstacles to bringing the cluster back, such as a pod that Kubernetes would refuse.
    let Input { desired, observed, preflight, .. } = input;
    // This is `None` without a quorum, and also if the answer may come from another etcd cluster.
    let members = observed.trusted_membership().ok();
    let view = members.map(|members| ClusterView::of(input, members));
    // `view` exists only with a quorum. `Ok(None)` leaves the cluster to the ordinary plan, and `Err` says why the
    // hibernation cannot begin.
    let planned = match (&observed.record.hibernation, &view) {
        (None, Some(view)) if desired.hibernated && observed.record.served => {
            begin(view, purpose, preflight).map(Some)
        }
        // At least one member is frozen without a record, as when the status was lost during the last backup. This also
        // ends a freeze that another Cluster has set to copy this one, so the user must pause this one for that copy.
        (None, Some(_)) if !desired.hibernated && !observed.space.frozen.is_empty() => {
            let why = "ending the freeze of a hibernation that was not recorded";
            Ok(Some(Plan::act(Phase::Scaling, Step::SetFrozen(false), why)))
        }
        (Some(hibernation), _) if !desired.hibernated => {
            Ok(wake(input, hibernation, purpose, view.as_ref()))
        }
        (Some(hibernation), _) if hibernation.ending => {
            Ok(Some(stop_members(input, hibernation, purpose, view.as_ref())))
        }
        (Some(hibernation), Some(view)) => Ok(Some(save(view, hibernation, purpose, preflight))),
        // Unlike `record.served`, `has_served` also counts other signs of data, such as backups. So a cluster that has
        // only lost its status is not reported as new.
        (None, _) if desired.hibernated && !observed.has_served() => {
            Err("a new cluster must start once before it can hibernate".to_owned())
        }
        // No hibernation is wanted, or the status does not record `served` yet, or there is no quorum and the members
        // must first return or be recovered.
        (Some(_), None) | (None, _) => Ok(None),
    };
    let is_saving =
        observed.record.hibernation.as_ref().is_some_and(|hibernation| !hibernation.ending);
    match planned {
        // While waiting for the last backup, keep repairing members: the backup may fail for hours.
        Ok(Some(plan)) if is_saving && desired.hibernated && plan.step.is_none() => {
            let ordinary = keep_running();
            let heals = ordinary.phase == Phase::Healing && ordinary.step.is_some();
            if heals { ordinary } else { plan }
        }
        Ok(Some(plan)) => plan,
        Ok(None) => report_as_waking(desired, observed, purpose, keep_running()),
        Err(why) => {
            let plan = keep_running();
            let who =
                if purpose == Purpose::Restore { "an EtcdRestore" } else { "spec.hibernated" };
            let message = if is_routine(input, &plan) {
                format!("{who} is waiting: {why}")
            } else {
                format!("{}; {who} is waiting", plan.message)
            };
            // The message of a step is logged as its reason, so only a plan that waits mentions the obstacle.
            if plan.step.is_some() { plan } else { Plan { message, ..plan } }
        }
    }
}

/// Whether the plan's message may give way to the reason for which a request waits: no member is down, etcd has no
/// alarm, and nothing is asked.
pub(super) fn is_routine(input: &Input, plan: &Plan) -> bool {
    let is_well = |members: &Members| members.members.iter().all(|member| member.healthy);
    let is_well = input.observed.trusted_membership().is_ok_and(is_well);
    plan.phase == Phase::Hibernated
        || is_well && input.observed.space.alarms.is_empty() && plan.question.is_none()
}

/// Reports a missing quorum as part of waking up, if the members were stopped and are wanted again. They are then
/// restarting on their volumes, because `wake` itself plans the return from a backup. Any other plan is unchanged.
fn report_as_waking(desired: &Desired, observed: &Observed, purpose: Purpose, plan: Plan) -> Plan {
    let is_returning = !desired.hibernated
        && observed.record.hibernation.as_ref().is_some_and(|hibernation| hibernation.ending);
    if !is_returning || plan.phase != Phase::NoQuorum {
        return plan;
    }
    let message = format!("{}: {}", purpose.returning(), plan.message);
    Plan { phase: purpose.phase(), message, ..plan }
}
