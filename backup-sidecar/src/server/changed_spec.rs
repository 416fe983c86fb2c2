//! Makes a backup due when the newest one has other TLS settings, volumes or users in its spec, or lacks one of the user's
//! choices about the data of other clusters.
//!
//! The operator cannot order that backup: it does not know when the kubelet has updated the configuration file.

use std::time::Duration;

use api::decisions::recoverability::pause_after;
use api::sidecar_protocol::provenance::Provenance;
use archive::formats::layout::BackupId;
use archive::listing::{catalogue, inventory::Usability};
use archive::stores::Store;
use archive_reader::Backup;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::users_backup;
use crate::backup::saved_spec::MemberSettings;
use crate::checks::{Difference, Subject};
use crate::clock::now;
use crate::lineage::ancestry::has_choices;
use crate::members::cluster_info::ClusterInfoSource;
use crate::scheduler::{Command, SharedState};

const INTERVAL: Duration = Duration::from_secs(2);
const RETRY_AFTER: Duration = Duration::from_secs(10);

#[derive(PartialEq)]
struct Live {
    settings: MemberSettings,
    provenance: Option<Box<Provenance>>,
}

/// What a backup has of it.
#[derive(Clone, Copy)]
struct Stored {
    backup: BackupId,
    has_settings: bool,
    has_users: bool,
    has_choices: bool,
}

impl Stored {
    async fn read(store: &dyn Store, backup: &Backup, live: &Live) -> archive::Result<Self> {
        let reading = async {
            let manifest = catalogue::read(store, &backup.archive, backup.id).await?.manifest;
            let differs = live.settings.differ_from(store, &manifest).await?;
            archive::Result::Ok((
                differs.map(|it| !it),
                has_choices(&manifest, live.provenance.as_deref()),
            ))
        };
        let ([has_settings, has_users], has_choices) = match reading.await {
            // The checks of the store report a backup that cannot be read.
            Err(error) if Usability::of(&error).is_some() => {
                tracing::warn!("cannot read the spec in backup {}: {error}", backup.id);
                ([true; 2], true)
            }
            read => read?,
        };
        Ok(Self { backup: backup.id, has_settings, has_users, has_choices })
    }

    fn is_complete(self) -> bool {
        self.has_settings && self.has_users && self.has_choices
    }

    /// The backups after a complete one are complete too, so they are not read.
    fn applies_to(self, newest: BackupId) -> bool {
        newest == self.backup || newest > self.backup && self.is_complete()
    }
}

#[derive(Default)]
struct ChangedSpec {
    live: Option<Live>,
    stored: Option<Stored>,
    difference: Difference,
    /// When a backup was last requested for `live`, and how many were.
    requested: Option<(Instant, u32)>,
}

/// Never returns.
pub(super) async fn watch(
    cluster_info: ClusterInfoSource,
    shared: SharedState,
    commands: mpsc::Sender<Command>,
) {
    let mut changes = ChangedSpec::default();
    if cluster_info.read().await.spec.is_some() {
        shared.checks.begin(Subject::Settings);
    }
    loop {
        sleep(INTERVAL).await;
        let (info, status) = (cluster_info.read().await, shared.status.current());
        let Some(spec) = info.spec.filter(|_| !status.unlisted) else { continue };
        let live = Live { settings: MemberSettings::of(&spec), provenance: info.provenance };
        if let Err(error) = Box::pin(changes.compare(live, &shared)).await {
            shared.checks.cannot_tell(Subject::Settings, &error);
            sleep(RETRY_AFTER).await;
            continue;
        }
        shared.status.update_evidence(|it| it.settings_changed = changes.difference.since());
        shared.checks.holds(Subject::Settings);
        // A running backup may have read either spec.
        let Some(stored) = changes.incomplete().filter(|_| status.running.is_none()) else {
            continue;
        };
        if stored.has_settings && stored.has_choices {
            if !users_backup::order(&shared, &commands).await {
                continue;
            }
        } else {
            tracing::info!(
                "spec.TLS, spec.storage or the choice of data has changed, so a backup is due"
            );
            drop(commands.send(Command::BackupDue).await);
        }
        let count = changes.requested.map_or(1, |(_, count)| count.saturating_add(1));
        changes.requested = Some((Instant::now(), count));
    }
}

impl ChangedSpec {
    async fn compare(&mut self, live: Live, shared: &SharedState) -> archive::Result<()> {
        if self.live.as_ref() != Some(&live) {
            (self.stored, self.requested) = (None, None);
        }
        let live = self.live.insert(live);
        let Some((newest, archive)) = shared.newest_good().zip(shared.archive.get()) else {
            return Ok(());
        };
        let stored = match self.stored.filter(|stored| stored.applies_to(newest.id)) {
            Some(stored) => stored,
            None => Stored::read(archive.store().as_ref(), &newest, live).await?,
        };
        self.stored = Some(stored);
        self.difference.update(
            !(stored.has_settings && stored.has_users),
            newest.id.start(),
            now(),
        );
        Ok(())
    }

    /// What the newest backup has, if it lacks something and another may be requested now.
    fn incomplete(&self) -> Option<Stored> {
        let is_early = self
            .requested
            .is_some_and(|(time, count)| time.elapsed() < pause_after(count).unsigned_abs());
        self.stored.filter(|stored| !is_early && !stored.is_complete())
    }
}
