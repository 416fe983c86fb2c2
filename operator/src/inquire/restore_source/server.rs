//! Decides when a cluster needs the restore server, and connects to it.
//!
//! The server runs in the cluster's namespace and serves only this cluster. It is configured from a [`BackupQuery`],
//! which comes from an `EtcdRestore` or from the Cluster's spec.

use std::sync::Arc;

use crate::apply::restore_server::RestoreServer;
use crate::apply::sidecar::BackupContext;
use crate::error::Error;
use crate::inquire::restore_source::in_place;
use crate::inquire::restore_source::spec_query::{query, without_missing_parts};
use crate::inquire::restore_source::volume::missing_volume_problem;
use crate::observe::backups::restore_kind::{Origin, RestoreKind, Server};
use crate::observe::state::ClusterState;
use crate::sidecar::client::SidecarClient;
use crate::spec::restore::BackupQuery;
use crate::spec::source;

pub enum Wanted {
    Serving(Box<BackupQuery>),
    Unchanged,
    Gone,
}

pub async fn wanted(current: &ClusterState, ctx: &BackupContext<'_>) -> Result<Wanted, Error> {
    let kind = RestoreKind::of(current);
    // An `EtcdRestore` gives a query only while it needs data from its own `spec.location` or of another cluster UID.
    let query = if let Some(query) = in_place::query_for_restore_server(current, kind, ctx) {
        query
    } else if is_named_in_spec(current, kind) {
        // The selection of the backup meets the same error, and reports it in the status.
        let Ok(query) = query(current, ctx) else { return Ok(Wanted::Unchanged) };
        Box::pin(without_missing_parts(query, current, ctx)).await?
    } else {
        // The user may have removed `spec.restore` or the `EtcdRestore` in the middle of a restore. The running
        // server can still finish that restore. `Server::Sidecar` means that the cluster's own sidecar serves it.
        let is_in_use =
            kind.server() != Server::Sidecar && current.observed.record.restore.is_some();
        return Ok(if is_in_use { Wanted::Unchanged } else { Wanted::Gone });
    };
    // The server's pod could not start without the volume that holds the backups. The selection of the backup
    // reports that problem.
    if missing_volume_problem(&query, ctx).await.is_some() {
        return Ok(Wanted::Unchanged);
    }
    Ok(Wanted::Serving(Box::new(query)))
}

/// Whether the Cluster's spec names the data of this restore.
fn is_named_in_spec(current: &ClusterState, kind: RestoreKind<'_>) -> bool {
    match kind {
        // The copy of a running etcd (`spec.adopt`) is needed only until the new cluster serves clients.
        RestoreKind::Copy => !current.observed.has_served(),
        // `spec.restore` gives a new cluster its data, and again if all is lost before its first backup. It names
        // nothing once an empty start is decided. The search for data of the cluster's name needs the server too.
        RestoreKind::Requested | RestoreKind::Repeat(Origin::Requested(_)) => {
            source::is_store(&current.cluster)
        }
        RestoreKind::InPlace(_)
        | RestoreKind::GivenUp(_)
        | RestoreKind::Waking
        | RestoreKind::Recovery
        | RestoreKind::Repeat(Origin::InPlace(_)) => false,
    }
}

/// Returns a client of the restore server, once the server is configured for this query. The error says what the
/// restore is waiting for.
pub(super) async fn client_for(
    query: &BackupQuery,
    ctx: &BackupContext<'_>,
) -> Result<Arc<SidecarClient>, String> {
    let server = RestoreServer { backups: ctx };
    if !server.serves(query) {
        return Err(server.problem("it starts"));
    }
    client(ctx).await
}

/// Returns a client of the restore server, whichever query it is configured for. A restore that has begun needs this,
/// because the user may have removed the source of its query since.
pub(super) async fn client(ctx: &BackupContext<'_>) -> Result<Arc<SidecarClient>, String> {
    let client = ctx.restore_server().await.map_err(|error| error.message())?;
    client.ok_or_else(|| "the restore reader is being created".into())
}
