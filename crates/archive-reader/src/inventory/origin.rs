//! Decides which of several earlier histories a restored etcd comes from. Pure.
//!
//! An emptied etcd may begin like the real one. Compared with each alone, a restore of it would succeed both.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use archive::lineage::{Lineage, Verdict};

use super::succession::Likeness;

/// The verdict on the history at `index`, once `lineage` has the verdicts on the newer ones.
///
/// A restore comes from the history with which it shares most. If that is among the `reported` ones, which have left
/// another unsettled, the restore inherits this. In a tie, the worse origin counts.
pub fn verdict_by_origin(
    lineage: &Lineage,
    index: usize,
    all: &BTreeMap<usize, Likeness>,
    reported: &BTreeSet<usize>,
) -> Verdict {
    let Some(own) = all.get(&index) else { return Verdict::Unrelated };
    let origin =
        all.iter().map(|(at, it)| (it.shared_revisions, reported.contains(at), Reverse(*at))).max();
    let (Verdict::Restored, Some((_, true, Reverse(origin)))) = (own.verdict, origin) else {
        return own.verdict;
    };
    // `Restored` also settles the newer histories, and the real data may have been restored into one of them.
    let hides_data = lineage
        .earlier
        .iter()
        .take(index)
        .enumerate()
        .any(|(at, newer)| !newer.is_settled && !reported.contains(&at));
    if (index == origin || own.has_values) && !hides_data {
        Verdict::Restored
    } else {
        Verdict::Unrelated
    }
}
