//! The planner's entry point: chooses the rules that apply to a cluster.

mod without_certificates;

use jiff::Timestamp;

use crate::recovering::{no_quorum, restore};
use crate::running::serving;
use crate::starting::{adoption, create};
use crate::stopping::hibernation::{self, Purpose};
use crate::stopping::{in_place, stalled_restore};
use crate::values::backups::RestoreSource;
use crate::values::circumstances::Circumstances;
use crate::values::desired::Desired;
use crate::values::modes::Modes;
use crate::values::observed::Observed;
use crate::values::plan::{Phase, Plan, Requeue};
use crate::values::preflight::Way;

/// Decides the next step for one cluster, or why it waits. An unclear observation leads to waiting, never to a change.
pub fn plan_with(
    desired: &Desired,
    observed: &Observed,
    circumstances: &Circumstances,
    now: Timestamp,
) -> Plan {
    // Also if its first member runs by now: the running etcd may have taken writes since the copy.
    if let Some(why) = &circumstances.failed_copy {
        return Plan::wait(Phase::Failed, Requeue::AtRest, why);
    }
    let mut plan = match &circumstances.blocked {
        Some(why) if !observed.has_served() && !desired.paused => {
            Plan::wait(Phase::Failed, Requeue::AtRest, why)
        }
        _ => by_rules(desired, observed, circumstances, now),
    };
    // The rules do not know whether the operator has a password, and would ask for one.
    if let Some(message) = &circumstances.refused_login
        && plan.phase == Phase::Failed
        && circumstances.blocked.is_none()
    {
        plan.message.clone_from(message);
    }
    let Some(certificates) = &circumstances.certificates else { return plan };
    let is_stopping = circumstances.in_place.desired(desired).hibernated;
    without_certificates::limit(plan, certificates, is_stopping, observed)
}

/// [`plan_with`] in ordinary circumstances.
pub fn plan(desired: &Desired, observed: &Observed, now: Timestamp) -> Plan {
    plan_with(desired, observed, &Circumstances::default(), now)
}

/// The plan of a cluster that nothing blocks.
fn by_rules(
    desired: &Desired,
    observed: &Observed,
    circumstances: &Circumstances,
    now: Timestamp,
) -> Plan {
    if desired.paused {
        return Plan::wait(
            Phase::Paused,
            Requeue::AtRest,
            "paused: nothing is changed until spec.paused is false",
        );
    }
    let Circumstances { in_place, way, modes, .. } = circumstances;
    match (&in_place.recorded, &in_place.requested) {
        (Some(recorded), _) => {
            if let Some(why) =
                stalled_restore::failure(desired, observed, circumstances, recorded, now)
            {
                return in_place::give_up(recorded, why);
            }
            let desired = &in_place.desired(desired);
            let keep_running = || as_specified(desired, observed, modes, now);
            in_place::plan(desired, observed, in_place, recorded, way, now, keep_running)
        }
        // Without certificates the restored member would not start, or the operator would not reach it.
        (None, Some(requested)) if circumstances.certificates.is_none() => {
            let without_request = not_in_place(desired, observed, way, modes, now);
            in_place::begin(desired, observed, requested, way, now, without_request)
        }
        (None, _) => not_in_place(desired, observed, way, modes, now),
    }
}

/// The plan of a cluster that is not being restored in place.
fn not_in_place(
    desired: &Desired,
    observed: &Observed,
    way: &Way,
    modes: &Modes,
    now: Timestamp,
) -> Plan {
    if let Some(restore) = &observed.record.restore {
        return restore::plan(desired, observed, restore, now);
    }
    let keep_running = || as_specified(desired, observed, modes, now);
    hibernation::plan(desired, observed, Purpose::Hibernation, way, now, keep_running)
}

/// The plan of a cluster whose members are to run.
fn as_specified(desired: &Desired, observed: &Observed, modes: &Modes, now: Timestamp) -> Plan {
    match (observed.trusted_membership(), observed.has_served()) {
        (_, false) if matches!(observed.source, RestoreSource::ToFreeze(_)) => {
            restore::begin(observed)
        }
        (_, false) if desired.adopts.is_some() || matches!(observed.running, Some(Err(_))) => {
            adoption::begin(observed)
        }
        (_, false) if desired.from_backup => restore::begin(observed),
        (Ok(members), false) => create::serves(desired, observed, members),
        (Err(_), false) => create::plan(desired, observed, now),
        (Ok(members), true) => serving::plan(desired, observed, members, modes, now),
        (Err(why), true) => no_quorum::plan(desired, observed, modes, &why, now),
    }
}
