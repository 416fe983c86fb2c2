//! The status of a cluster that the operator cannot read. Pure.

use api::decisions::render::{Draft, render};
use api::names::condition::{
    DEGRADED, LATER_DATA, REBUILDABLE, RECONCILING, STALLED, TLS_READY, WRITES_LOST,
};
use api::names::reason::{Need, Rank, Reason};
use api::resources::status::{ClusterStatus, Problem};
use jiff::Timestamp;

use crate::observe::progress_clock::ProgressClock;
use crate::status::progress;

/// The last status, with this failure first. Nothing shows that the earlier problems have ended.
pub fn with_failure(
    before: &ClusterStatus,
    failure: Problem,
    generation: Option<i64>,
    clock: &mut ProgressClock,
    now: Timestamp,
) -> ClusterStatus {
    let mut draft = Draft::new(ClusterStatus { observed_generation: generation, ..before.clone() });
    let earlier = before.problems.iter().filter(|it| it.rank != Rank::Unknown).cloned();
    // A new spec may be their remedy.
    let is_same_spec = before.observed_generation == generation;
    let earlier = earlier
        .map(|it| if is_same_spec || !it.holds_up() { it } else { it.needing(Need::Attention) });
    draft.add([Problem { rank: Rank::Unknown, ..failure }].into_iter().chain(earlier));
    progress::escalate(&mut draft.status.problems, None, before, generation, clock, now);
    let ClusterStatus { problems, message, conditions, .. } = render(draft, 0, now);
    let is_new = |type_: &str| [DEGRADED, RECONCILING, STALLED].contains(&type_);
    let mut after = ClusterStatus { problems, message, ..before.clone() };
    after.conditions.retain(|it| !is_new(&it.type_));
    after.conditions.extend(conditions.into_iter().filter(|it| is_new(&it.type_)));
    if after.problems.iter().any(|it| it.need == Need::User) {
        // Helm and Flux ignore the status of an earlier generation.
        after.observed_generation = generation;
    }
    // The operator no longer knows what a recovery or a restore would give up.
    let lasts = |reason: &str| {
        [LATER_DATA, REBUILDABLE, TLS_READY, WRITES_LOST]
            .iter()
            .any(|it| Reason::find(reason, it).is_some())
    };
    after
        .records_mut()
        .questions
        .retain(|it| it.reason != Reason::Waiting.name() && lasts(&it.reason));
    after
}
