//! Finds the backup and the log pieces that restore a revision or a time.

use anyhow::Context;
use archive::{
    catalogue::{self, Listed},
    log::{Position, Step},
    timeline::{self, Choice, Moment},
};

use super::{opened::OpenStore, opened::refuse_several_clusters};
use crate::cli::args::ScopeArgs;

/// The backup and the log pieces that restore a moment.
pub(super) struct Found {
    /// The backup.
    pub listed: Listed,
    /// The pieces of the change log to apply to the backup.
    pub pieces: Vec<Step>,
    /// A log position that the pieces must pass through.
    pub joint: Option<Position>,
    /// The last revision that is wanted.
    pub revision: u64,
}

/// Chooses the backup and the pieces. If `id` is given, uses only that backup, even if it is damaged.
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

/// Describes how the rebuilt database differs from the backup.
pub(super) fn remark(revision: u64, unknown_leases: u64) -> String {
    let leases = match unknown_leases {
        0 => String::new(),
        number => format!(
            "; {number} leases of its keys ended before the backup was taken, so they get an hour from the restore on"
        ),
    };
    format!("it holds the data as it was at revision {revision}{leases}")
}
