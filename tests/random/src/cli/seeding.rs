//! An application that begins every empty etcd with the same write, which must not make one pass for another.

use anyhow::Result;
use etcd_client::{Txn, TxnOp};

use super::{keyring::Held, marker::MARKER, world::World, writes::STAMP};
use crate::plan::Which;

const SCHEMA: &str = "/schema";

impl World {
    pub async fn seed(&mut self) -> Result<bool> {
        if self.ledger[self.ledger.current()].revision > 1 {
            return Ok(false);
        }
        // The tenant is never deleted, so a reader can always tell two seeded etcds apart.
        let keys = [SCHEMA.to_owned(), self.name("/tenant"), self.name(STAMP)];
        let puts = keys.map(|key| TxnOp::put(key, MARKER, None));
        self.live.client.txn(Txn::new().and_then(puts)).await?;
        self.observe().await?;
        Ok(true)
    }

    /// After a backup: if the data descends from a seeded etcd that has displaced another, `fetch` must refuse.
    pub async fn check_seeded(&mut self, keys: &Held) -> Result<()> {
        let first_of = |state| self.ledger.lineage(state).pop();
        let is_seeded =
            |state| self.ledger[state].data.get(SCHEMA).is_some_and(|it| it.created == 2);
        let current = self.ledger.current();
        let first = first_of(current);
        let backups = self.store(Which::First).contents.backups();
        let other = backups.iter().rfind(|it| first_of(it.state) != first);
        let has_displaced = other.is_some_and(|it| Some(it.state) < first && is_seeded(it.state));
        let is_due = has_displaced && is_seeded(current) && !self.sound_stores(keys).is_empty();
        if is_due && self.copy_for_probes(Which::First)? {
            self.await_refusal(Which::First, keys).await?;
        }
        Ok(())
    }
}
