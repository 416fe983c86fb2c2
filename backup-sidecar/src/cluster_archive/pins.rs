//! Pins: retention keeps a backup for [`retention::PIN`] after a client has read it, because a restore reads its backup
//! in several requests.
//!
//! An object in the backup's folder records the pin. So it holds after a restart, for other sidecars, and for people
//! who prune by hand. It is deleted with the backup. A read-only sidecar writes
//! only pins, and the records of restores.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use archive::Result;
use archive::deleting::retention;
use archive::formats::layout::{ArchivePath, BackupId};
use archive::listing::catalogue;
use archive::stores::Store;
use tokio::time::Instant;

use crate::clock::Clock;

/// How often the pin's object, which has the time of the read in its name, is renewed while clients read the backup.
/// That is well within the pin's 24 hours, so a failed renewal can wait for the next one. Other processes see only the
/// object, so for them the pin lasts 24 hours from its last renewal, not from the last read.
const RECORD_INTERVAL: Duration = Duration::from_hours(6);

/// The pins that this process has set, by archive and backup.
#[derive(Debug)]
pub(super) struct Pins {
    clock: Clock,
    pins: Mutex<BTreeMap<(ArchivePath, BackupId), Pin>>,
}

#[derive(Clone, Copy, Debug)]
struct Pin {
    last_read: Instant,
    /// When this process last tried to write the pin's object.
    recorded: Instant,
}

impl Pins {
    pub(super) fn new(clock: Clock) -> Self {
        Self { clock, pins: Mutex::default() }
    }

    /// Pins the backup from now on. An error of the store is only logged, because the client can still read the backup,
    /// and the pin in memory protects it from this process.
    pub(super) async fn add(&self, store: &dyn Store, archive: &ArchivePath, id: BackupId) {
        let needs_record = self.renew(archive, id);
        if !needs_record {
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

    /// Renews the pin in memory, and forgets expired pins. Returns whether the pin's object is due to be written.
    fn renew(&self, archive: &ArchivePath, id: BackupId) -> bool {
        let now = Instant::now();
        let mut pins = self.pins.lock().unwrap_or_else(PoisonError::into_inner);
        pins.retain(|_, pin| is_recent(pin));
        let key = (archive.clone(), id);
        let (recorded, needs_record) = match pins.get(&key) {
            Some(pin) if pin.recorded.elapsed() < RECORD_INTERVAL => (pin.recorded, false),
            _ => (now, true),
        };
        pins.insert(key, Pin { last_read: now, recorded });
        needs_record
    }

    /// Writes the pin's object into the store.
    async fn record(&self, store: &dyn Store, archive: &ArchivePath, id: BackupId) -> Result<()> {
        catalogue::pin(store, archive, id, self.clock.now()).await
    }

    pub(super) fn of(&self, archive: &ArchivePath) -> BTreeSet<BackupId> {
        let pins = self.pins.lock().unwrap_or_else(PoisonError::into_inner);
        let recent = pins.iter().filter(|((other, _), pin)| other == archive && is_recent(pin));
        recent.map(|((_, id), _)| *id).collect()
    }
}

fn is_recent(pin: &Pin) -> bool {
    pin.last_read.elapsed() < retention::PIN.unsigned_abs()
}
