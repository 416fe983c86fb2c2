//! Deletes objects of a change log. Locked objects stay until a later call.

use super::Expired;
use crate::{
    error::{Error, Result},
    key::Key,
    layout::ArchivePath,
    store::Store,
};

/// Deletes these objects, except the locked ones.
pub async fn delete(store: &dyn Store, keys: &[Key]) -> Result<()> {
    let outcomes = store.delete_many(keys).await.into_iter();
    outcomes.filter(|outcome| !matches!(outcome, Err(Error::Locked(_)))).collect()
}

impl Expired {
    /// Deletes the pieces, and then the `run.json` of each expired run.
    pub async fn delete(&self, store: &dyn Store, archive: &ArchivePath) -> Result<()> {
        let pieces = self.pieces.iter().map(|step| step.run.piece(archive, &step.piece));
        delete(store, &pieces.collect::<Result<Vec<_>>>()?).await?;
        let infos = self.runs.iter().map(|run| run.info(archive));
        delete(store, &infos.collect::<Result<Vec<_>>>()?).await
    }
}
