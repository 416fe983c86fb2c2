//! Warns if the plugin and the operator are of different releases.
//!
//! The command goes on, because the user may be in an outage, with no time for an installation.

use api::names::release::{self, CURRENT};
use api::resources::Cluster;

use crate::output;

pub(crate) fn warn_of_mismatch(cluster: &Cluster) {
    // Without a phase, no operator has written the status yet.
    let Some(status) = cluster.status.as_ref().filter(|it| it.phase.is_some()) else { return };
    let reported = status.records.as_ref().and_then(|records| records.release.as_deref());
    if reported != Some(CURRENT) {
        output::warn(&format!(
            "this plugin is of release {CURRENT}, but the operator is of release {}; if a command fails, use the \
             plugin of the operator's release",
            release::name(reported)
        ));
    }
}
