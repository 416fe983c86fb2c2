//! Tells the status what becomes of the members that are not healthy.

use jiff::Timestamp;

use crate::members::cluster_view::ClusterView;
use crate::members::deadline::{Exception, Prospect};
use crate::values::circumstances::Circumstances;
use crate::values::desired::Desired;
use crate::values::inputs::Inputs;
use crate::values::observed::Observed;

/// The prospect of each member that is not healthy, and of a missing one that has no place. Empty without a quorum.
pub fn prospects(
    desired: &Desired,
    observed: &Observed,
    circumstances: &Circumstances,
    now: Timestamp,
) -> Vec<Prospect> {
    let Ok(members) = observed.trusted_membership() else { return Vec::new() };
    let view = ClusterView::of(Inputs::new(desired, observed, circumstances, now), members);
    let is_missing = view.count() < desired.size && view.lacks_place();
    let of_missing = is_missing.then_some(Prospect::Kept(Exception::NoPlace));
    view.all().filter_map(|member| view.prospect(member)).chain(of_missing).collect()
}
