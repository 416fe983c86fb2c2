//! Finds what leads to a revision or a time.

use anyhow::Context;
use archive::{
    catalogue::{self, Listed},
    log::{Position, Step},
    timeline::{self, Choice, Moment},
};

use super::{OpenStore, refuse_several_clusters};
use crate::args::ScopeArgs;

/// What leads to a moment.
pub(super) struct Found {
    /// The backup.
    pub listed: Listed,
    /// What follows on it in the change log.
    pub pieces: Vec<Step>,
    /// What these pieces must pass through.
    pub joint: Option<Position>,
    /// The last revision that is wanted.
    pub revision: u64,
}

/// Of the backups only the one that is named by its ID counts, damaged or not.
pub(super) async fn find(
    opened: &OpenStore,
    scope: &ScopeArgs,
    id: Option<&str>,
    moment: Moment,
) -> anyhow::Result<Found> {
    let backups = match id {
        Some(id) => vec![opened.find(id, scope).await?],
        None => opened.list(scope).await?,
    };
    refuse_several_clusters(backups.iter().map(|listed| &listed.archive))?;
    let mut timeline = timeline::read(&opened.store, backups.clone(), moment).await?;
    for snapshot in &mut timeline.snapshots {
        snapshot.is_sound |= id.is_some();
    }
    let choice = timeline
        .choose(moment)
        .with_context(|| format!("looked in {}; see what `list` shows", opened.store.name()))?;
    let found = catalogue::by_id(&backups, choice.snapshot.id, Some(&choice.snapshot.uid))?;
    let Choice { pieces, joint, revision, .. } = choice;
    Ok(Found { listed: found.clone(), pieces, joint, revision })
}

/// What differs from the backup.
pub(super) fn remark(revision: u64, unknown_leases: u64) -> String {
    let leases = match unknown_leases {
        0 => String::new(),
        number => format!(
            "; {number} leases of its keys ended before the backup was taken, so they get an hour from the restore on"
        ),
    };
    format!("it holds the data as it was at revision {revision}{leases}")
}
