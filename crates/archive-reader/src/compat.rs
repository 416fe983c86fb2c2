//! What only code written against earlier releases calls.

use archive::layout::BackupId;

use crate::base::error::{Error, Result};
use crate::inventory::Inventory;
use crate::inventory::catalog::Catalog;
use crate::inventory::range::Range;
use crate::listing::reader::Reader;
use crate::restoring::database::file::DatabaseFile;

impl Reader {
    /// The ranges of each archive, newest first. A piece that a verification has found damaged counts as a hole.
    #[deprecated(note = "use `Inventory::restorable`")]
    pub async fn ranges(&self, catalog: &Catalog) -> archive::Result<Vec<Range>> {
        Ok(Inventory { catalog: catalog.clone(), ..self.inventory().await? }.restorable())
    }

    /// The texts of [`Self::warnings_if_alone`].
    pub async fn left_out(&self, id: BackupId) -> Vec<String> {
        self.warnings_if_alone(id).await.into_iter().map(|warning| warning.text).collect()
    }
}

impl DatabaseFile {
    /// Succeeds.
    #[deprecated(note = "the file is checked while it is written")]
    #[allow(clippy::unused_async, reason = "the signature is released")]
    pub async fn check(&self) -> Result<()> {
        Ok(())
    }

    /// Runs `other`.
    #[deprecated(note = "the file is checked while it is written")]
    pub async fn check_during<T, E: From<Error>>(
        &self,
        other: impl Future<Output = Result<T, E>>,
        _is_urgent: impl Fn(&E) -> bool,
    ) -> Result<T, E> {
        other.await
    }
}
