//! Applies the copy's own retention.

use std::collections::{BTreeMap, BTreeSet};

use archive::deleting::{log::Expired, prune, retention::Fate};
use archive::formats::layout::BackupId;
use archive::listing::{catalogue::Listed, log};
use archive::{Error, Result};
use archive_reader::{Inventory, LockRule, LogRule, Rules};
use jiff::{SignedDuration, Timestamp};

use super::{Copier, Summary};
use crate::retention::{delete_unwanted, or_last_write, with_store_time};

impl Copier {
    /// `None` if the copy keeps all backups.
    fn rules(&self, inventory: &Inventory, pinned: BTreeSet<BackupId>) -> Option<Rules> {
        let mut rules = Rules::new(self.retention?, self.to.clock.now());
        if inventory.archives.values().any(|it| it.signed_runs().next().is_some()) {
            rules.log = LogRule::StoredAnd(self.keep_log.unwrap_or(SignedDuration::MAX));
        }
        rules.locks = LockRule::After(self.to.lock);
        rules.pinned = pinned;
        Some(rules)
    }

    /// The backups that the copy would keep if it had all good ones. Others would be copied only to be deleted.
    pub(super) fn wanted(&self, first: &Inventory, copied: &Inventory) -> BTreeSet<BackupId> {
        let both = first.catalog.backups.iter().chain(&copied.catalog.backups);
        let good: BTreeMap<_, _> =
            both.filter(|one| one.is_good()).map(|one| (one.id, one.clone())).collect();
        let mut all = first.clone();
        all.catalog.backups = good.values().rev().cloned().collect();
        let kept = first.catalog.backups.iter().filter(|one| one.stored.is_kept);
        let Some(mut rules) = self.rules(&all, kept.map(|one| one.id).collect()) else {
            return good.into_keys().collect();
        };
        // The copy may not have the marker of a hold yet.
        rules.pinned.extend(first.decide(&rules).holds.iter().map(|hold| hold.backup.id));
        let verdicts = all.decide(&rules).verdicts.into_iter().map(|(_, verdict)| verdict);
        verdicts.filter(|one| one.fate == Fate::Keep).map(|one| one.id).collect()
    }

    pub(super) async fn prune(
        &self,
        first: &Inventory,
        copied: &Inventory,
        wanted: BTreeSet<BackupId>,
        done: &mut Summary,
    ) -> Result<()> {
        let backups = self.prune_backups(copied, wanted, done).await;
        backups.and(self.expire_pieces(first, copied).await)
    }

    async fn prune_backups(
        &self,
        copied: &Inventory,
        wanted: BTreeSet<BackupId>,
        done: &mut Summary,
    ) -> Result<()> {
        let Some(rules) = self.rules(copied, wanted) else { return Ok(()) };
        let mut decision = copied.decide(&rules);
        // Reading the store's clock may need a write, so the local clock decides first.
        if !decision.unwanted().is_empty() {
            decision = copied.decide(&with_store_time(&self.to.store, copied, rules).await?);
        }
        done.is_unjudged |= !decision.warnings.is_empty();
        done.warnings.extend(decision.warnings.iter().map(|why| format!("in the copy, {why}")));
        let unwanted = decision.unwanted();
        let Some(one) = unwanted.first() else { return Ok(()) };
        if self.is_one_store(one).await? {
            let detail =
                "both stores are the same one; name another bucket, prefix or folder".into();
            return Err(Error::Other { what: "pruning the copy".into(), detail });
        }
        let pruned = delete_unwanted(&self.to.store, &decision).await;
        done.deleted += pruned.deleted.len();
        pruned.failed.into_iter().next().map_or(Ok(()), |(_, error)| Err(error))
    }

    /// If the copy is too full for a probe, a backup serves that the first store lacks or dates differently.
    async fn is_one_store(&self, backup: &Listed) -> Result<bool> {
        let (from, to) = (&**self.from.store.inner(), &**self.to.store.inner());
        let full = match prune::is_one_store(from, to, &self.archive).await {
            Err(error @ Error::Full(_)) => error,
            probed => return probed,
        };
        let manifest = self.archive.manifest(backup.id)?;
        let in_first = match from.head(&manifest).await {
            Err(Error::NotFound(_)) => None,
            entry => Some(entry?),
        };
        if in_first == Some(to.head(&manifest).await?) { Err(full) } else { Ok(false) }
    }

    /// Deletes expired pieces, except those that the next round would copy again.
    async fn expire_pieces(&self, first: &Inventory, copied: &Inventory) -> Result<()> {
        let Some(keep) = self.keep_log else { return Ok(()) };
        let in_first = first.archives.get(&self.archive);
        let expired = |now: Timestamp| {
            let mut expired = copied.expired(&self.archive, keep, now);
            if let Some(in_first) = in_first {
                expired.pieces.retain(|step| !in_first.has(step));
                expired.runs.retain(|id| in_first.signed_runs().all(|it| it.run.id != *id));
            }
            expired
        };
        let now = self.to.clock.now();
        // Reading the store's clock may need a write, so it is asked only if something seems to have expired.
        if expired(now) == Expired::default() {
            return Ok(());
        }
        let present = or_last_write(log::now(&self.to.store, &self.archive, now).await, copied)?;
        expired(present).delete(&self.to.store, &self.archive).await
    }
}
