//! `spec.hibernated`: all members end on purpose, and the cluster returns later with the same data.
//!
//! With volumes the pods go, and the members return on their volumes as after the loss of all pods. Without volumes the
//! data goes with the pods. So etcd is frozen, which makes it refuse writes, and a backup is stored that holds
//! everything. The cluster returns from that backup as after the loss of all data. While enough members are left, the
//! end of the freeze is all that it takes to return.
//!
//! A restore in place stops the members in the same way, with a freeze and a backup also if they have volumes.

mod freeze;
mod purpose;
mod saving;
mod stopping;
mod waking;

use jiff::Timestamp;

use crate::members::cluster_view::ClusterView;
use crate::values::desired::Desired;
use crate::values::observed::Observed;
use crate::values::plan::{Phase, Plan, Step};
use crate::values::preflight::Way;

pub(crate) use freeze::has_staying_quorum;
pub(crate) use purpose::Purpose;
pub(crate) use saving::obstacle;
use saving::{begin, save};
use stopping::end;
pub(crate) use waking::restore;
use waking::wake;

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
    let view = members.map(|members| ClusterView::new(desired, observed, members, now));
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
