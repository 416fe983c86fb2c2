//! Plans for a cluster that may hold data, and whose quorum does not answer.
//!
//! Without a quorum the membership cannot change, and what is left may be the last copy of the data. So members are
//! only restarted on their volumes or rolled back from a failed image, until [`QuorumLoss`] shows that a majority is
//! gone for good. Then a recovery begins.

use std::collections::BTreeSet;

use crate::members::quorum_loss::{NO_RESTORE, QuorumLoss};
use crate::recovering::quorum_wait::wait_for_quorum;
use crate::recovering::recovery;
use crate::running::{return_on_volume, rollout};
use crate::values::backups::Archive;
use crate::values::input::Input;
use crate::values::node::UNUSUAL_WAIT;
use crate::values::observed::{Observed, PodState};
use crate::values::plan::{Phase, Plan, RecordChange, Step};

const RUNBOOK: &str = "docs/runbook.md#the-only-member-crashes";

/// Takes the next step toward a quorum, or waits. `why` says why the operator has no member list.
pub(crate) fn plan(input: &Input, why: &str) -> Plan {
    let Input { desired, observed, .. } = input;
    if let Some(plan) = record_served(observed) {
        return plan;
    }
    // If the spec's pod template keeps members from starting, record that first, so that new pods get the last good
    // template.
    if let Some(plan) = rollout::fail_template_without_quorum(input, Phase::NoQuorum) {
        return plan;
    }
    if let Some(plan) = return_on_volume::without_quorum(input, NO_RESTORE) {
        return plan;
    }
    let loss = QuorumLoss::of(desired, observed, NO_RESTORE);
    if loss.is_lost() {
        return recovery::begin(input, &loss);
    }
    if let Some(plan) = rollout::roll_back_without_quorum(input, &loss) {
        return plan;
    }
    let plan = wait_for_quorum(desired, observed, &loss, why);
    match only_member_crashes(input, &loss) {
        Some(message) => Plan { message, ..plan },
        None => plan,
    }
}

/// Records the etcd cluster ID from the only volume, if the status has none. The same step records that the cluster has
/// served.
///
/// A new cluster's first member may lose its pod after the ID was noted on its PVC (`holds`), but before it reached the
/// status. The member can restart on that volume only once the two agree.
fn record_served(observed: &Observed) -> Option<Plan> {
    let record = &observed.record;
    let is_unrecorded = record.cluster_id.is_none() && record.restore.is_none();
    // While a pod exists, its etcd may still answer with the ID.
    if !is_unrecorded || !observed.pods.is_empty() || observed.volumes.len() != 1 {
        return None;
    }
    let cluster_id = observed.volumes.values().find(|volume| !volume.terminating)?.holds?;
    let step = Step::SaveRecord(RecordChange::Served(cluster_id));
    Some(Plan::act(Phase::Creating, step, "recording which cluster the only volume holds"))
}

/// The message for a cluster whose only member keeps crashing. Only the member's log says whether its data is the cause,
/// and that data may be newer than any backup, so a person decides.
fn only_member_crashes(input: &Input, loss: &QuorumLoss) -> Option<String> {
    let &Input { ref desired, ref observed, now, .. } = input;
    if loss.voters != 1 {
        return None;
    }
    let [number] = loss.left.as_slice() else { return None };
    let PodState::CrashLooping(since) = observed.pods.get(number)?.state else { return None };
    let (namespace, name) = (&desired.cluster.namespace, desired.cluster.member(*number));
    let has_volume = observed.volumes.contains_key(number);
    let problem = format!("the only member {name} keeps crashing");
    let place = if has_volume { "volume" } else { "pod" };
    let no_refused_backups = BTreeSet::new();
    let Some(backup) = observed.archive.newest(&no_refused_backups) else {
        return Some(if matches!(observed.archive, Archive::Unknown(_) | Archive::Diverged) {
            format!(
                "{problem}, and its {place} may be the only copy of the data, so keep it: read its log, and follow \
                 {RUNBOOK}"
            )
        } else {
            format!(
                "{problem}, and its {place} is the only copy of the data, so keep it: read `kubectl -n {namespace} \
                 logs {name}`, and follow {RUNBOOK}"
            )
        });
    };
    // Somebody may follow the advice at once, so give it only after the crashes have lasted.
    if now.duration_since(since) < UNUSUAL_WAIT {
        return Some(format!("{problem}: read its log"));
    }
    let claim = if has_volume { &format!(" pvc/data-{name}") } else { "" };
    Some(format!(
        "{problem}; if its log shows damaged data, `kubectl -n {namespace} delete{claim} pod/{name}` restores backup {} \
         (finished {}) and any change log; later writes are then lost, unless you first save them ({RUNBOOK})",
        backup.id, backup.finished
    ))
}
