//! Decides which of several earlier etcds of one name a restored etcd comes from. Pure.
//!
//! A new history is compared with each earlier one. The verdict `Restored` [settles](crate#terms) the earlier history
//! and those in between. `Unrelated` settles nothing.
//!
//! Comparing pairs is not enough. Suppose that etcd A loses its disk and starts empty as B, and that the application
//! repeats its first writes. A restore of B then resembles A too, but lacks A's data and must not settle A.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use archive::formats::lineage::{Lineage, Verdict};

use super::succession::Likeness;

/// Returns the verdict on the earlier history at `index`. It is that of the pairwise comparison, except that `Restored`
/// becomes `Unrelated` where it would hide a loss of data.
///
/// All indexes refer to `lineage.earlier`, which is newest first. Its entries before `index` must have their verdicts.
/// `comparisons` has the pairwise results, and omits the histories whose backups are deleted or unreadable.
/// `lacking_data` has the histories that, like B, have left an earlier one unsettled.
pub fn verdict_by_origin(
    lineage: &Lineage,
    index: usize,
    comparisons: &BTreeMap<usize, Likeness>,
    lacking_data: &BTreeSet<usize>,
) -> Verdict {
    // Without a comparison nothing shows that this history was restored, so its warning stays.
    let Some(comparison) = comparisons.get(&index) else { return Verdict::Unrelated };
    if comparison.verdict != Verdict::Restored {
        return comparison.verdict;
    }
    let origin = likeliest_origin(comparisons, lacking_data);
    let origin_lacks_data = origin.is_some_and(|origin| lacking_data.contains(&origin));
    if !origin_lacks_data {
        // No history like B explains the match. So this is a real restore, which undoes the newer histories.
        return Verdict::Restored;
    }
    // The likeliest origin is a history like B, so similar first writes prove nothing. This history must be the origin
    // itself, or the new etcd must have had at least half of this history's last values (`has_values`).
    let has_its_data = origin == Some(index) || comparison.has_values;
    // `Restored` also settles the newer histories. An unsettled one that is not in `lacking_data` may have the real
    // data, for instance from a restore, so its warning must stay.
    let mut newer = lineage.earlier.iter().take(index).enumerate();
    let hides_data =
        newer.any(|(other, history)| !history.is_settled && !lacking_data.contains(&other));
    if has_its_data && !hides_data { Verdict::Restored } else { Verdict::Unrelated }
}

/// The index of the history that made the same change as the new etcd at the most revisions (`shared_revisions`). In a
/// tie, a history that lacks data wins, because that keeps the warning. After that the newest wins.
fn likeliest_origin(
    comparisons: &BTreeMap<usize, Likeness>,
    lacking_data: &BTreeSet<usize>,
) -> Option<usize> {
    let (index, _) = comparisons.iter().max_by_key(|&(index, likeness)| {
        (likeness.shared_revisions, lacking_data.contains(index), Reverse(*index))
    })?;
    Some(*index)
}
