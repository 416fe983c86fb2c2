//! Pins: retention keeps a backup for [`retention::PIN`] after a client has read it, because a restore reads its backup
//! in several requests.
//!
//! An object in the backup's folder records the pin. So it holds after a restart, for other sidecars, and for people
//! who prune by hand. It is deleted with the backup. It is the only object that a read-only sidecar writes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use archive::layout::{ArchivePath, BackupId};
use archive::{Result, catalogue, retention, store::Store};
use tokio::time::Instant;

use crate::clock::Clock;

/// How often the object is written again while clients read the backup.
const RECORD_INTERVAL: Duration = Duration::from_hours(6);

#[derive(Debug)]
pub(super) struct Pins {
    clock: Clock,
    pins: Mutex<BTreeMap<(ArchivePath, BackupId), Pin>>,
}

#[derive(Clone, Copy, Debug)]
struct Pin {
    read: Instant,
    recorded: Instant,
}

impl Pins {
    pub(super) fn new(clock: Clock) -> Self {
        Self { clock, pins: Mutex::default() }
    }

    /// Pins the backup from now on. An error of the store is only logged.
    pub(super) async fn add(&self, store: &dyn Store, archive: &ArchivePath, id: BackupId) {
        if !self.renew(archive, id) {
            return;
        }
        if let Err(error) = self.record(store, archive, id).await {
            tracing::warn!(
                backup = %id,
                "cannot mark the backup as being read, so another process that prunes this store may delete it: \
                 {error}"
            );
        }
    }

    /// Renews the pin in memory. Gives whether the store needs a new object, too.
    fn renew(&self, archive: &ArchivePath, id: BackupId) -> bool {
        let read = Instant::now();
        let mut pins = self.pins.lock().unwrap_or_else(PoisonError::into_inner);
        pins.retain(|_, pin| is_recent(pin));
        let known = pins.get(&(archive.clone(), id)).map(|pin| pin.recorded);
        let recorded = known.filter(|recorded| recorded.elapsed() < RECORD_INTERVAL);
        pins.insert((archive.clone(), id), Pin { read, recorded: recorded.unwrap_or(read) });
        recorded.is_none()
    }

    async fn record(&self, store: &dyn Store, archive: &ArchivePath, id: BackupId) -> Result<()> {
        catalogue::want(store, archive, id, self.clock.now()).await
    }

    /// The pinned backups of this archive.
    pub(super) fn of(&self, archive: &ArchivePath) -> BTreeSet<BackupId> {
        let pins = self.pins.lock().unwrap_or_else(PoisonError::into_inner);
        let recent = pins.iter().filter(|((other, _), pin)| other == archive && is_recent(pin));
        recent.map(|((_, id), _)| *id).collect()
    }
}

fn is_recent(pin: &Pin) -> bool {
    pin.read.elapsed() < retention::PIN.unsigned_abs()
}
