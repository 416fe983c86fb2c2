//! Finds the revisions that the change logs can restore.

use std::collections::BTreeMap;

use archive::{
    layout::ArchivePath,
    log::{self, Base, Reach},
};
use futures::{StreamExt, TryStreamExt, stream};

use super::opened::OpenStore;

/// Logs that are listed concurrently.
const CONCURRENT_LISTS: usize = 16;

/// Lists the log of each archive that has one of these backups. Archives without a log are left out.
pub(super) async fn find(
    opened: &OpenStore,
    backups: impl IntoIterator<Item = (ArchivePath, Base)>,
) -> archive::Result<Vec<(ArchivePath, Reach)>> {
    let mut bases: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (archive, base) in backups {
        bases.entry(archive).or_default().push(base);
    }
    let one = async |(archive, bases): (ArchivePath, Vec<Base>)| {
        let runs = log::list(&*opened.store, &archive).await?;
        Ok((archive, log::holes(&runs, &bases)))
    };
    let all: Vec<_> = bases.into_iter().map(one).collect();
    let mut found: Vec<_> =
        stream::iter(all).buffered(CONCURRENT_LISTS).try_collect::<Vec<_>>().await?;
    found.retain(|(_, reach)| !reach.stretches.is_empty());
    Ok(found)
}
