//! The planner's entry point: chooses the rules that apply to a cluster.

mod without_certificates;

use crate::recovering::{last_resort, no_quorum, recovery, restore};
use crate::running::{outlook, rollout, serving, shutdown};
use crate::starting::{adoption, create};
use crate::stopping::hibernation::{self, Purpose};
use crate::stopping::{in_place, stalled_restore};
use crate::values::backups::RestoreSource;
use crate::values::input::Input;
use crate::values::plan::{Phase, Plan, Requeue};

/// Decides the next step for one cluster, or why it waits. An unclear observation leads to waiting, never to a change.
pub fn plan(input: &Input) -> Plan {
    let (prospects, must_stay) = (outlook::prospects(input), shutdown::must_keep_running(input));
    let &Input { ref desired, ref observed, now, .. } = input;
    let stopped_rollout = rollout::stopped(desired, observed, now);
    let needs_approval =
        observed.trusted_membership().is_err() && recovery::needs_approval(desired, observed);
    Plan { needs_approval, stopped_rollout, prospects, must_stay, ..next_step(input) }
}

fn next_step(input: &Input) -> Plan {
    let Input { desired, observed, .. } = input;
    // With `spec.adopt.mode: Copy`, a new cluster copies the data of a running etcd. It fails if it does not serve
    // within `freezeTimeout`. That is final, even if the first member runs by now: the operator then ends the source's
    // freeze, so the copy may lack later writes.
    if let Some(why) = &input.failed_copy {
        return Plan::wait(Phase::Failed, Requeue::AtRest, why);
    }
    // A cluster that has served is still repaired although it is `blocked`, and a paused one reports the pause.
    let mut plan = match &input.blocked {
        Some(why) if !observed.has_served() && !desired.paused => {
            Plan::wait(Phase::Failed, Requeue::AtRest, why)
        }
        _ => plan_unblocked(input),
    };
    // `members::authentication` sees only that etcd wants a login, so it asks the user to set a password even if the
    // operator has one. If etcd has refused that password, say so in place of any failure's message, unless that may
    // be the message of `blocked`.
    if let Some(message) = &input.refused_login
        && plan.phase == Phase::Failed
        && input.blocked.is_none()
    {
        plan.message.clone_from(message);
    }
    // `certificates` is set if some are unusable. `limit` then allows only the steps that are safe without them.
    let Some(certificates) = &input.certificates else {
        return last_resort::plan(input, &plan)
            .unwrap_or_else(|| recovery::with_question(input, plan));
    };
    // No recovery begins meanwhile, whatever is approved.
    (plan.question, plan.awaits_history) = (None, false);
    // A recorded restore in place overrides `hibernated`: it is true until that restore is given up.
    let is_stopping = input.in_place.desired(desired).hibernated;
    without_certificates::limit(plan, certificates, is_stopping, observed)
}

/// Plans for a cluster that nothing blocks. A pause comes first, then a recorded restore in place, then a requested
/// one.
fn plan_unblocked(input: &Input) -> Plan {
    let Input { desired, in_place, certificates, .. } = input;
    if desired.paused {
        return Plan::wait(
            Phase::Paused,
            Requeue::AtRest,
            "paused: nothing is changed until spec.paused is false",
        );
    }

    match (&in_place.recorded, &in_place.requested) {
        (Some(recorded), _) => {
            if let Some(why) = stalled_restore::why_give_up(input, recorded) {
                return in_place::give_up(recorded, why);
            }
            // The restore stops the members as a hibernation does, so `hibernated` is overridden: true until the
            // restore is given up, and then false.
            let input = &Input { desired: in_place.desired(desired), ..input.clone() };
            let keep_running = || plan_members(input);
            in_place::plan(input, recorded, keep_running)
        }
        // `certificates` is set if some are unusable. The request then waits, because the restored member would not
        // start or could not be reached.
        (None, Some(requested)) if certificates.is_none() => {
            let without_request = plan_restore_or_hibernation(input);
            in_place::begin(input, requested, without_request)
        }
        (None, _) => plan_restore_or_hibernation(input),
    }
}

/// Continues a recorded restore from a backup. Without one, it hibernates or runs the cluster as the spec says.
fn plan_restore_or_hibernation(input: &Input) -> Plan {
    let observed = &input.observed;
    if let Some(restore) = &observed.record.restore {
        return restore::plan(input, restore);
    }
    let keep_running = || plan_members(input);
    hibernation::plan(input, Purpose::Hibernation, keep_running)
}

/// Plans for a cluster whose members should run: starts a new cluster, or maintains one that has served.
fn plan_members(input: &Input) -> Plan {
    let Input { desired, observed, .. } = input;
    match (observed.trusted_membership(), observed.has_served()) {
        // A running etcd that is copied must first be frozen or unfrozen. `restore::begin` plans that step.
        (_, false) if matches!(input.source, RestoreSource::ToFreeze(_)) => restore::begin(input),
        // `running` is the etcd to join or to copy, or why that is impossible. `adopts` is set only for joining, but
        // `adoption` reports the error in both cases.
        (_, false) if desired.adopts.is_some() || matches!(input.running, Some(Err(_))) => {
            adoption::begin(input)
        }
        (_, false) if desired.from_backup => restore::begin(input),
        (Ok(members), false) => create::finish(desired, observed, members),
        (Err(_), false) => create::plan(input),
        (Ok(members), true) => serving::plan(input, members),
        (Err(why), true) => no_quorum::plan(input, &why),
    }
}
