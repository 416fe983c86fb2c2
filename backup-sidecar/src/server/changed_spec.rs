//! Makes a backup due when the newest one has other TLS settings or volumes in its spec, or lacks one of the user's
//! choices about the data of other clusters.
//!
//! The operator cannot order that backup: it does not know when the kubelet has updated the configuration file.

use std::time::Duration;

use archive::catalogue;
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::backup::ancestry::has_choices;
use crate::backup::saved_spec::MemberSettings;
use crate::members::cluster_info::ClusterInfoSource;
use crate::scheduler::{Command, SharedState};

const INTERVAL: Duration = Duration::from_secs(2);
/// The checks of the store report a backup that cannot be read.
const RETRY_AFTER: Duration = Duration::from_mins(1);

/// Never returns. The store is read once at the start, and after each change.
pub(super) async fn watch(
    cluster_info: ClusterInfoSource,
    shared: SharedState,
    commands: mpsc::Sender<Command>,
) {
    let mut handled = None;
    loop {
        sleep(INTERVAL).await;
        let info = cluster_info.read().await;
        let Some(spec) = info.spec else { continue };
        let live = (MemberSettings::of(&spec), info.provenance);
        // A running backup may have read either spec.
        if handled.as_ref() == Some(&live) || shared.status.current().running.is_some() {
            continue;
        }
        let Some((newest, archive)) = shared.newest_good().zip(shared.archive.get()) else {
            continue;
        };
        let store = archive.store();
        let comparing = async {
            let backup = catalogue::read(store.as_ref(), &newest.archive, newest.id).await?;
            let (settings, provenance) = &live;
            if !has_choices(&backup.manifest, provenance.as_deref()) {
                return Ok(true);
            }
            settings.differ_from(store.as_ref(), &backup.manifest).await
        };
        match Box::pin(comparing).await {
            Ok(false) => handled = Some(live),
            Ok(true) => {
                tracing::info!(
                    "spec.TLS, spec.storage or the choice of data has changed, so a backup is due"
                );
                drop(commands.send(Command::BackupDue).await);
                handled = Some(live);
            }
            Err(error) => {
                tracing::warn!("cannot read the spec in backup {}: {error}", newest.id);
                sleep(RETRY_AFTER).await;
            }
        }
    }
}
