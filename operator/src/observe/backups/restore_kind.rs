//! The kind of a restore. The status records only two causes, so this is the one place that tells the kinds apart.

#[cfg(test)]
mod tests;

use api::resources::{ClusterSpec, InPlaceRestoreStatus, status::LastRestoreStatus};
use planner::{Archive, RestoreCause, RestoreStage, is_all_lost};

use crate::observe::state::ClusterState;
use crate::record::restore::backup;
use crate::spec::backup::KeySecret;
use crate::spec::origin::uid_in;
use crate::spec::{self, Effective, in_place};

/// Why a first member gets its data from a backup. Match on it without a wildcard.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum RestoreKind<'a> {
    /// A new cluster gets the data that `spec.restore` names.
    Requested,
    /// A new cluster gets a copy of a running etcd.
    Copy,
    /// The present data is stored, and the cluster gets the data that an `EtcdRestore` has selected.
    InPlace(&'a InPlaceRestoreStatus),
    /// That restore was given up, and the cluster gets back the data from before.
    GivenUp(&'a InPlaceRestoreStatus),
    /// The cluster returns from hibernation, and its members have no data.
    Waking,
    /// The quorum is lost, and the cluster gets its newest data.
    Recovery,
    /// All was lost before the first backup since a restore, so that restore is repeated.
    Repeat(Origin<'a>),
}

/// The restore from which the present data descends.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Origin<'a> {
    /// That of `spec.restore`.
    Requested(&'a LastRestoreStatus),
    InPlace(&'a InPlaceRestoreStatus),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Server {
    Sidecar,
    ForSpec,
    ForRequest,
}

impl<'a> RestoreKind<'a> {
    /// The kind of the recorded restore. Without one, the kind that a restore would have if it began now.
    pub fn of(current: &'a ClusterState) -> Self {
        let (cluster, record) = (&*current.cluster, &current.observed.record);
        let is_new = match &record.restore {
            Some(restore) => restore.cause == RestoreCause::Manual,
            None => !current.observed.has_served(),
        };
        if is_new {
            return if spec::source::copied(cluster).is_some() {
                Self::Copy
            } else {
                Self::Requested
            };
        }
        let hibernation = record.hibernation.as_ref();
        let is_saved = hibernation.is_some_and(|it| it.backup.is_some());
        let has_stopped = hibernation.is_some_and(|it| it.ending);
        match in_place::running(cluster) {
            Some(row) if is_saved && row.failure.is_none() => Self::InPlace(row),
            Some(row) if is_saved => Self::GivenUp(row),
            // Until the present data is stored, members can only be lost by accident.
            Some(row) if row.failure.is_none() => Self::Recovery,
            None if is_saved => Self::Waking,
            Some(_) | None => match origin(current) {
                Some(origin) => Self::Repeat(origin),
                None if has_stopped => Self::Waking,
                None => Self::Recovery,
            },
        }
    }

    pub fn server(self) -> Server {
        match self {
            Self::Requested | Self::Copy | Self::Repeat(Origin::Requested(_)) => Server::ForSpec,
            Self::InPlace(row) | Self::Repeat(Origin::InPlace(row)) => {
                if row.selected.external {
                    Server::ForRequest
                } else {
                    Server::Sidecar
                }
            }
            Self::GivenUp(_) | Self::Waking | Self::Recovery => Server::Sidecar,
        }
    }

    pub fn key(self, current: &ClusterState, cluster: &Effective) -> Option<KeySecret> {
        let object = &current.cluster;
        match self.server() {
            Server::Sidecar => {
                spec::backup::key_secret(&cluster.held_encryption.applied_to(object))
            }
            Server::ForSpec => spec::restore::key_secret(&spec::source::with_source(object)),
            Server::ForRequest => in_place::key_secret(object, current.restore_request.as_ref()?),
        }
    }

    /// Whether the keys with leases are left out. A choice holds only for the data that it was made for.
    pub fn skips_leased(self, spec: &ClusterSpec) -> bool {
        match self {
            Self::InPlace(row) | Self::Repeat(Origin::InPlace(row)) => row.selected.skip_leased,
            Self::Requested | Self::Repeat(Origin::Requested(_)) => {
                spec.restore.as_ref().is_some_and(|it| it.skip_leased)
            }
            Self::Copy | Self::GivenUp(_) | Self::Waking | Self::Recovery => false,
        }
    }

    /// Whether the data is restored even if it had passwords and the backup has none.
    pub fn accepts_missing_passwords(self, current: &ClusterState) -> bool {
        let is_requested = match self {
            Self::InPlace(_) | Self::Repeat(Origin::InPlace(_)) => {
                current.restore_request.as_ref().is_some_and(|it| it.spec.without_passwords)
            }
            Self::Requested
            | Self::Copy
            | Self::GivenUp(_)
            | Self::Waking
            | Self::Recovery
            | Self::Repeat(Origin::Requested(_)) => false,
        };
        // Not with `true`: clients reach the first member before authentication is switched on.
        let auth = current.cluster.spec.auth.as_ref();
        is_requested || auth.is_some_and(|auth| auth.enabled == Some(false))
    }
}

/// The restore that is being repeated, or has to be.
fn origin(current: &ClusterState) -> Option<Origin<'_>> {
    let (cluster, observed) = (&*current.cluster, &current.observed);
    let last = cluster.status.as_ref()?.last_restore.as_ref()?;
    let is_of_another =
        |location: &str| uid_in(location).is_some_and(|uid| Some(uid) != cluster.metadata.uid);
    let origin = match in_place::last_succeeded(cluster) {
        Some(row) => Origin::InPlace(row),
        None if is_of_another(&last.backup.location) => Origin::Requested(last),
        None => return None,
    };
    let is_needed = match (observed.record.restore.as_ref().map(|it| &it.stage), origin) {
        (None, _) => {
            // An empty archive alone proves nothing, since a user may have moved the backups.
            let has_none =
                matches!(&observed.archive, Archive::Known { backups, .. } if backups.is_empty());
            has_none && !last.backed_up && is_all_lost(observed)
        }
        (Some(RestoreStage::Saving { .. }), _) => false,
        (Some(RestoreStage::Restoring { backup: read, .. }), Origin::InPlace(row)) => {
            *read == backup(&row.selected.backup)
        }
        (Some(RestoreStage::Restoring { backup: read, .. }), Origin::Requested(_)) => {
            is_of_another(&read.location)
        }
    };
    is_needed.then_some(origin)
}
