//! Replaces the pieces that a verification has found damaged in one store with those of the other.

use archive::formats::log::{self, MAX_PIECE_SIZE, Step};
use archive::stores::{Span, Store};
use archive::{Error, Result};
use archive_reader::Inventory;

use super::{Copier, Side, Summary, objects::put};
use crate::cluster_archive::merged::is_whole;

impl Copier {
    /// A failed repair is only a warning here, because the round reports the damage that remains.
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
            // The mark is removed last, so it also shows a repair that was interrupted after the deletion.
            let mut steps: Vec<_> = in_bad.damaged_pieces.iter().copied().collect();
            steps.retain(|step| in_bad.signed_runs().any(|it| it.run.id == step.run));
            steps.retain(|step| in_good.has(step) && !in_good.damaged_pieces.contains(step));
            for step in steps {
                let name = format!("{}/{} in {}", step.run, step.piece, bad.store.name());
                match self.replace(good, bad, step).await {
                    Ok(true) => {
                        tracing::warn!("the damaged piece {name} was replaced");
                        done.repaired += 1;
                    }
                    Ok(false) | Err(Error::NotFound(_)) => {}
                    Err(error) => {
                        done.warnings.push(format!("the piece {name} was not repaired: {error}"));
                    }
                }
            }
        }
    }

    /// Returns false if `good` has nothing better. Stores never overwrite an object, so the bad piece must be deleted
    /// first. The good one is checked before that.
    async fn replace(&self, good: &Side, bad: &Side, step: Step) -> Result<bool> {
        let piece = step.run.piece(&self.archive, &step.piece)?;
        let key = good.store.stored_key(&piece)?;
        if key != bad.store.stored_key(&piece)? {
            return Ok(false);
        }
        let bytes = good.store.inner().get(&key, Span::ALL).await?.bytes(MAX_PIECE_SIZE).await?;
        let is_same = match bad.store.inner().get(&key, Span::ALL).await {
            Ok(it) => it.size() <= MAX_PIECE_SIZE && it.bytes(MAX_PIECE_SIZE).await? == bytes,
            Err(Error::NotFound(_)) => false,
            Err(error) => return Err(error),
        };
        let plain = match good.store.decode(&key, bytes.clone()).await {
            Err(_) if is_same => return Ok(false),
            plain => plain?,
        };
        if !is_whole(step, plain).await {
            return Ok(false);
        }
        if !is_same {
            bad.store.inner().delete(&key).await?;
            fault::point("mid-repair");
            put(bad, &key, bytes, bad.new_lock()).await?;
        }
        log::damage::forget(&bad.store, &self.archive, &step).await?;
        Ok(true)
    }
}
