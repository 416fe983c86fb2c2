//! Decides what an etcd cluster needs next.
//!
//! [`plan_with`] is a pure function of the spec, the observations and the time. It has no client, no clock and no randomness,
//! so the property tests and the model in `tests/` check the function that the operator runs. It keeps the safety rules of
//! `docs/architecture.md`: a plan has at most one step, the membership is changed only when etcd has confirmed it, and
//! data that may be the last copy is never deleted.
//!
//! Values are at the bottom: `version`, `names`, `backups`, `databases`, `revision`, `record`, `desired`, `observed` and
//! `plan`. Rules import values and simpler rules, and no file imports one that imports it.
//!
//! A member is known by its number: `<cluster>-0007` is `7`. The operator makes names and URLs from it.

mod adoption;
mod authentication;
mod backups;
mod circumstances;
mod cluster_view;
mod compat;
mod create;
mod databases;
mod desired;
mod hibernation;
mod in_place;
#[doc(hidden)]
pub mod internal;
mod kept_volumes;
mod maintenance;
mod member_health;
mod member_states;
mod modes;
pub mod names;
mod no_quorum;
mod node;
mod observed;
mod plan;
mod quorum_loss;
mod quorum_wait;
mod record;
mod recovery;
mod removal;
mod replace;
mod restore;
mod return_on_volume;
mod revision;
mod rollout;
mod scale_down;
mod scale_up;
mod serving;
mod shutdown;
mod spread;
mod stalled_restore;
mod tls_modes;
mod unmanaged;
mod unusable_backups;
pub mod version;
mod way;
mod without_certificates;

pub use backups::{
    Archive, BackupRef, DataPosition, OrderRetry, OrderState, OrderStep, RestoreSource,
    UnusableBackup,
};
pub use circumstances::{Circumstances, UnusableCertificates};
pub use cluster_view::template_for_new_pods;
pub use compat::*;
pub use databases::{
    Alarm, AlarmKind, AutoCompaction, Database, DatabaseState, FailedTask, MaintenanceTask,
    RunningTask,
};
pub use desired::{APPROVAL, Desired, OldMembers, QuorumLossPolicy};
pub use in_place::InPlace;
pub use node::{NodeState, UNUSUAL_WAIT};
pub use observed::{
    Member, MemberPod, MemberVolume, Members, Membership, Observed, PodRole, PodState, Sharing,
    quorum,
};
pub use plan::{ImageToPull, Phase, Plan, PodData, RecordChange, Requeue, Step};
pub use quorum_loss::{approval, is_all_lost};
pub use record::{
    FailedTemplate, Hibernation, InPlaceRestore, Record, RecordedMember, Restore, RestoreCause,
    RestoreStage, RunningCluster,
};
pub use revision::{
    Image, ImageChange, ImageFailure, ImagePull, MemberRevision, NOT_STARTED, PullState, Refusal,
    Rollout, StartFailure, Unschedulable,
};
pub use rollout::{image_for_new_pods, rollout_problem, version_refusal};
pub use shutdown::must_keep_running;
pub use way::Way;

use jiff::Timestamp;

use crate::hibernation::Purpose;
use crate::modes::Modes;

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

/// [`plan_with`] for a cluster whose only circumstance is a restore in place.
pub fn plan_in_place(
    desired: &Desired,
    observed: &Observed,
    in_place: &InPlace,
    now: Timestamp,
) -> Plan {
    let circumstances = Circumstances { in_place: in_place.clone(), ..Circumstances::default() };
    plan_with(desired, observed, &circumstances, now)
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
