//! Replaces the pieces that a verification has found damaged in one store with those of the other.

use archive::{
    Result,
    log::{self, MAX_PIECE_SIZE, Step},
    store::{Span, Store},
};
use archive_reader::Inventory;

use super::{Copier, Side, Summary, backup::put};
use crate::cluster_archive::merged::is_whole;

impl Copier {
    /// A piece that cannot be repaired only causes a warning: the round has lost nothing.
    pub(super) async fn repair_pieces(
        &self,
        first: &Inventory,
        copied: &Inventory,
        done: &mut Summary,
    ) {
        let Some(first) = first.archives.get(&self.archive) else { return };
        let Some(copied) = copied.archives.get(&self.archive) else { return };
        for ((good, in_good), (bad, in_bad)) in
            [((&self.from, first), (&self.to, copied)), ((&self.to, copied), (&self.from, first))]
        {
            let mut steps: Vec<_> = in_bad.stored_damage().collect();
            steps.retain(|step| in_good.has(step) && !in_good.damaged_pieces.contains(step));
            for step in steps {
                let name = format!("{}/{} in {}", step.run, step.piece, bad.store.name());
                match self.replace(good, bad, step).await {
                    Ok(true) => {
                        tracing::warn!("the damaged piece {name} was replaced");
                        done.repaired += 1;
                    }
                    Ok(false) => {}
                    Err(error) => {
                        done.warnings.push(format!("the piece {name} was not repaired: {error}"));
                    }
                }
            }
        }
    }

    /// Returns false if `good` has nothing better. Its piece is checked before the other one is deleted.
    async fn replace(&self, good: &Side, bad: &Side, step: Step) -> Result<bool> {
        let piece = step.run.piece(&self.archive, &step.piece)?;
        let key = good.store.stored_key(&piece)?;
        if key != bad.store.stored_key(&piece)? {
            return Ok(false);
        }
        let bytes = good.store.inner().get(&key, Span::ALL).await?.bytes(MAX_PIECE_SIZE).await?;
        let there = bad.store.inner().get(&key, Span::ALL).await?;
        let is_same = there.size() <= MAX_PIECE_SIZE && there.bytes(MAX_PIECE_SIZE).await? == bytes;
        if is_same || !is_whole(step, good.store.decode(&key, bytes.clone()).await?).await {
            return Ok(false);
        }
        bad.store.inner().delete(&key).await?;
        put(bad, &key, bytes, bad.new_lock()).await?;
        log::damage::forget(&bad.store, &self.archive, &step).await?;
        Ok(true)
    }
}
