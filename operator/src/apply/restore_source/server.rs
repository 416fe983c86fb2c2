//! Runs the restore server.

use std::sync::Arc;

use crate::apply::restore_server::RestoreServer;
use crate::apply::restore_source::in_place;
use crate::apply::restore_source::spec_query::{query, with_what_is_left};
use crate::apply::restore_source::volume::missing_volume;
use crate::apply::sidecar::BackupContext;
use crate::error::Error;
use crate::observe::restore_kind::{Origin, RestoreKind, Server};
use crate::observe::state::ClusterState;
use crate::sidecar::client::SidecarClient;
use crate::spec::if_no_backup;
use crate::spec::restore::BackupQuery;

/// Creates the restore server when the cluster needs it, and deletes it afterwards.
pub async fn apply(current: &ClusterState, backups: &BackupContext<'_>) -> Result<(), Error> {
    let server = RestoreServer { backups };
    let kind = RestoreKind::of(current);
    let query = match in_place::served(current, kind, backups) {
        Some(query) => query,
        None if is_named_in_spec(current, kind) => match query(current, backups) {
            Ok(query) => Box::pin(with_what_is_left(query, current, backups)).await?,
            // The status says what is wrong with the spec.
            Err(_) => return Ok(()),
        },
        // If its source was removed in the middle of a restore, the present server can still finish it.
        None if kind.server() != Server::Sidecar && current.observed.record.restore.is_some() => {
            return Ok(());
        }
        None => return server.remove().await,
    };
    if missing_volume(&query, backups).await.is_some() {
        return Ok(());
    }
    Box::pin(server.apply(&query)).await
}

/// Whether the Cluster's spec names the data of this restore.
fn is_named_in_spec(current: &ClusterState, kind: RestoreKind<'_>) -> bool {
    match kind {
        RestoreKind::Copy => !current.observed.has_served(),
        RestoreKind::Requested | RestoreKind::Repeat(Origin::Requested(_)) => {
            current.cluster.spec.restore.is_some() && !if_no_backup::starts_empty(&current.cluster)
        }
        RestoreKind::InPlace(_)
        | RestoreKind::GivenUp(_)
        | RestoreKind::Waking
        | RestoreKind::Recovery
        | RestoreKind::Repeat(Origin::InPlace(_)) => false,
    }
}

/// The client of the restore server, once that serves this query.
pub(super) async fn server_for(
    query: &BackupQuery,
    at: &BackupContext<'_>,
) -> Result<Arc<SidecarClient>, String> {
    let server = RestoreServer { backups: at };
    if !server.serves(query) {
        return Err(server.problem("it starts"));
    }
    client(at).await
}

pub(super) async fn client(at: &BackupContext<'_>) -> Result<Arc<SidecarClient>, String> {
    let client = at.restore_server().await.map_err(|error| error.message())?;
    client.ok_or_else(|| "the restore server is being created".into())
}
