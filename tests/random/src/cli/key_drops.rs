//! Many keys come and go, `once` must say when most have vanished, and `prune` must hold the backup that has them.

use anyhow::Result;
use etcd_client::{DeleteOptions, TxnOp};

use super::{
    contents::{Contents, Object},
    keyring::Held,
    marker::MARKER,
    program::Output,
    upkeep::opens_all,
    warnings::Concern,
    world::World,
};
use crate::{plan::Which, rules::Rule};

const PREFIX: &str = "/bulk/";
const HOLD_HOURS: i64 = 14 * 24;

impl World {
    pub async fn add_keys(&mut self, count: u8) -> Result<bool> {
        let keys: Vec<_> = (0..count).map(|_| self.name(PREFIX)).collect();
        // etcd allows 128 changes in a transaction.
        for part in keys.chunks(100) {
            let puts = part.iter().map(|key| TxnOp::put(key.as_str(), MARKER, None));
            self.commit(puts.collect()).await?;
        }
        Ok(true)
    }

    pub async fn delete_keys(&mut self) -> Result<bool> {
        self.commit(vec![TxnOp::delete(PREFIX, Some(DeleteOptions::new().with_prefix()))]).await?;
        Ok(true)
    }

    /// After `once` has stored `new`.
    pub fn judge_drop(&mut self, output: &Output, keys: &Held, before: &Contents, new: &Object) {
        let backups = before.backups();
        let previous = backups.iter().rfind(|it| it.uid == new.uid).or(backups.last());
        let is_drop = previous.is_some_and(|it| self.is_drop(it, new));
        let is_certain = self.is_order_certain(Which::First, keys, before);
        let is_possible = backups.iter().any(|it| self.is_drop(it, new)) || self.follower.is_some();
        let is_needless = if is_certain { !is_drop } else { !is_possible };
        let is_due = is_certain && is_drop;
        if let Some(earlier) = previous.filter(|_| is_due) {
            let place = (self.store(Which::First).path.clone(), earlier.path.clone());
            self.dropped.insert(place, self.ledger[new.state].earliest.right);
        }
        self.judge_warning(Rule::Vanished, Concern::VanishedKeys, output, is_due, is_needless);
    }

    /// After `prune`.
    pub fn judge_pruned_drop(&mut self, keys: &Held, before: &Contents, which: Which) {
        if !self.is_order_certain(which, keys, before) || !self.clock.can_tell_age() {
            return;
        }
        let (store, backups) = (self.store(which), before.backups());
        let border = self.clock.now().right - HOLD_HOURS * 3_600_000;
        let remains = |it: &Object| store.contents.files.contains(&it.path);
        let size = |it: &Object| self.ledger[it.state].data.len();
        let is_lost = |(index, backup): &(usize, &&Object)| {
            let since = self.dropped.get(&(store.path.clone(), backup.path.clone()));
            // The tester does not see the drops of imports and followers, so any backup may hold their place.
            let has_newer = backups[index + 1..].iter().any(|it| remains(it) && size(it) >= 100);
            let has_larger = backups.iter().any(|it| remains(it) && size(it) >= size(backup));
            let is_displaced = has_newer && has_larger;
            since.is_some_and(|since| *since > border) && !remains(backup) && !is_displaced
        };
        if let Some((_, lost)) = backups.iter().enumerate().find(is_lost) {
            self.violate(Rule::Vanished, "prune", format!("the held {} was deleted", lost.path));
        }
    }

    fn is_drop(&self, earlier: &Object, later: &Object) -> bool {
        let [before, after] = [earlier, later].map(|it| self.ledger[it.state].data.len());
        after * 2 < before && after + 100 <= before
    }

    /// Whether the command sees the same backups as the tester, in the same order.
    fn is_order_certain(&self, which: Which, keys: &Held, before: &Contents) -> bool {
        let is_readable = |it: &Object| it.key.is_none() == keys.is_empty();
        !self.store(which).is_tampered
            && self.follower.is_none()
            && !self.clock.was_wrong
            && opens_all(keys, before)
            && before.objects.iter().all(is_readable)
    }
}
