//! The planner's entry point: chooses the rules that apply to a cluster.

mod without_certificates;

use jiff::Timestamp;

use crate::recovering::{last_resort, no_quorum, recovery, restore};
use crate::running::serving;
use crate::starting::{adoption, create};
use crate::stopping::hibernation::{self, Purpose};
use crate::stopping::{in_place, stalled_restore};
use crate::values::backups::RestoreSource;
use crate::values::circumstances::Circumstances;
use crate::values::desired::Desired;
use crate::values::inputs::Inputs;
use crate::values::observed::Observed;
use crate::values::plan::{Phase, Plan, Requeue};

/// Decides the next step for one cluster, or why it waits. An unclear observation leads to waiting, never to a change.
pub fn plan(
    desired: &Desired,
    observed: &Observed,
    circumstances: &Circumstances,
    now: Timestamp,
) -> Plan {
    // With `spec.adopt.mode: Copy`, a new cluster copies the data of a running etcd. It fails if it does not serve
    // within `freezeTimeout`. That is final, even if the first member runs by now: the operator then ends the source's
    // freeze, so the copy may lack later writes.
    if let Some(why) = &circumstances.failed_copy {
        return Plan::wait(Phase::Failed, Requeue::AtRest, why);
    }
    let inputs = Inputs::new(desired, observed, circumstances, now);
    // A cluster that has served is still repaired although it is `blocked`, and a paused one reports the pause.
    let mut plan = match &circumstances.blocked {
        Some(why) if !observed.has_served() && !desired.paused => {
            Plan::wait(Phase::Failed, Requeue::AtRest, why)
        }
        _ => plan_unblocked(inputs),
    };
    // `members::authentication` sees only that etcd wants a login, so it asks the user to set a password even if the
    // operator has one. If etcd has refused that password, say so in place of any failure's message, unless that may
    // be the message of `blocked`.
    if let Some(message) = &circumstances.refused_login
        && plan.phase == Phase::Failed
        && circumstances.blocked.is_none()
    {
        plan.message.clone_from(message);
    }
    // `certificates` is set if some are unusable. `limit` then allows only the steps that are safe without them.
    let Some(certificates) = &circumstances.certificates else {
        return last_resort::plan(inputs, &plan)
            .unwrap_or_else(|| recovery::with_question(inputs, plan));
    };
    // No recovery begins meanwhile, whatever is approved.
    plan.question = None;
    // A recorded restore in place overrides `hibernated`: it is true until that restore is given up.
    let is_stopping = circumstances.in_place.desired(desired).hibernated;
    without_certificates::limit(plan, certificates, is_stopping, observed)
}

/// Plans for a cluster that nothing blocks. A pause comes first, then a recorded restore in place, then a requested
/// one.
fn plan_unblocked(inputs: Inputs<'_>) -> Plan {
    let Inputs { desired, in_place, certificates, .. } = inputs;
    if desired.paused {
        return Plan::wait(
            Phase::Paused,
            Requeue::AtRest,
            "paused: nothing is changed until spec.paused is false",
        );
    }

    match (&in_place.recorded, &in_place.requested) {
        (Some(recorded), _) => {
            if let Some(why) = stalled_restore::why_give_up(inputs, recorded) {
                return in_place::give_up(recorded, why);
            }
            // The restore stops the members as a hibernation does, so `hibernated` is overridden: true until the
            // restore is given up, and then false.
            let overridden = in_place.desired(desired);
            let inputs = Inputs { desired: &overridden, ..inputs };
            let keep_running = || plan_members(inputs);
            in_place::plan(inputs, recorded, keep_running)
        }
        // `certificates` is set if some are unusable. The request then waits, because the restored member would not
        // start or could not be reached.
        (None, Some(requested)) if certificates.is_none() => {
            let without_request = plan_restore_or_hibernation(inputs);
            in_place::begin(inputs, requested, without_request)
        }
        (None, _) => plan_restore_or_hibernation(inputs),
    }
}

/// Continues a recorded restore from a backup. Without one, it hibernates or runs the cluster as the spec says.
fn plan_restore_or_hibernation(inputs: Inputs<'_>) -> Plan {
    let observed = inputs.observed;
    if let Some(restore) = &observed.record.restore {
        return restore::plan(inputs, restore);
    }
    let keep_running = || plan_members(inputs);
    hibernation::plan(inputs, Purpose::Hibernation, keep_running)
}

/// Plans for a cluster whose members should run: starts a new cluster, or maintains one that has served.
fn plan_members(inputs: Inputs<'_>) -> Plan {
    let Inputs { desired, observed, .. } = inputs;
    match (observed.trusted_membership(), observed.has_served()) {
        // A running etcd that is copied must first be frozen or unfrozen. `restore::begin` plans that step.
        (_, false) if matches!(observed.source, RestoreSource::ToFreeze(_)) => {
            restore::begin(observed)
        }
        // `running` is the etcd to join or to copy, or why that is impossible. `adopts` is set only for joining, but
        // `adoption` reports the error in both cases.
        (_, false) if desired.adopts.is_some() || matches!(observed.running, Some(Err(_))) => {
            adoption::begin(observed)
        }
        (_, false) if desired.from_backup => restore::begin(observed),
        (Ok(members), false) => create::finish(desired, observed, members),
        (Err(_), false) => create::plan(inputs),
        (Ok(members), true) => serving::plan(inputs, members),
        (Err(why), true) => no_quorum::plan(inputs, &why),
    }
}
