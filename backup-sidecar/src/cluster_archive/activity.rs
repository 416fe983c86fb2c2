//! Has the old cluster stopped? `export` and `spec.restore.ifNoBackup` ask this before they rebuild a cluster, because
//! two clusters with the same data and credentials would split their clients.
//!
//! The stores are the only evidence. A running change log stores an object, called a piece, at least every minute, even
//! if etcd is idle. A cluster that is deleted or hibernated takes a last backup, whose reason is `Final` or
//! `BeforeHibernation`.

use api::sidecar_protocol::survey::SHUTDOWN;
use archive::formats::manifest::Reason;
use archive::listing::inventory::Contents;
use archive_reader::reason_name;
use jiff::{SignedDuration, Timestamp};

/// What one store holds of the cluster.
pub(crate) struct InStore<'a> {
    pub contents: &'a Contents,
    /// The present time by the clock of that store, which also dates its objects.
    pub now: Timestamp,
}

/// The cluster's newest backup.
#[derive(Clone, Copy)]
pub(crate) struct LastBackup<'a> {
    /// Why it was taken, as [`reason_name`] spells it.
    pub reason: &'a str,
    pub finished: Timestamp,
}

/// What the stores show about whether a cluster still runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Activity {
    /// The cluster has stopped after the backup for its deletion.
    Deleted,
    /// The cluster has stopped after the backup for its hibernation.
    Hibernated,
    /// The change log was last written this long ago. From [`api::sidecar_protocol::survey::STOPPED_AFTER`] on, the cluster
    /// counts as stopped, even if only its log has stopped.
    SilentFor(SignedDuration),
    /// The stores have no piece of a change log, so they cannot tell.
    Unknown,
}

impl Activity {
    /// Judges one cluster by its change log in all `stores`, and by its newest backup.
    pub(crate) fn of(stores: &[InStore<'_>], last_backup: Option<LastBackup<'_>>) -> Self {
        let mut ages = Vec::new();
        let mut has_outlived_backup = false;
        for store in stores {
            for piece in store.contents.runs.iter().flat_map(|stored| &stored.run.pieces) {
                // `modified` is when the piece was written, by the same clock as `store.now`.
                ages.push(store.now.duration_since(piece.modified).max(SignedDuration::ZERO));
                // The log goes on for up to `SHUTDOWN` while the members stop, so only a later piece shows that the
                // cluster ran on. The time in the piece's name and `finished` are both from the sidecar's clock.
                has_outlived_backup |= last_backup.is_some_and(|backup| {
                    piece.name.time.duration_since(backup.finished) > SHUTDOWN
                });
            }
        }
        let has_ended_with = |reason| {
            !has_outlived_backup
                && last_backup.is_some_and(|backup| backup.reason == reason_name(reason))
        };
        if has_ended_with(Reason::Final) {
            Self::Deleted
        } else if has_ended_with(Reason::BeforeHibernation) {
            Self::Hibernated
        } else {
            ages.into_iter().min().map_or(Self::Unknown, Self::SilentFor)
        }
    }

    /// How long the change log has been silent. `None` if there is no log, or the cluster is known to have stopped.
    pub(crate) fn silence(self) -> Option<SignedDuration> {
        match self {
            Self::SilentFor(duration) => Some(duration),
            Self::Deleted | Self::Hibernated | Self::Unknown => None,
        }
    }
}
