//! The warning that most keys have vanished, and the flag for the hold.

use std::iter::once;
use std::sync::Arc;

use archive::base::digest::Digest;
use archive::formats::{layout::ArchivePath, manifest::Manifest};
use archive::listing::catalogue::Committed;
use archive::stores::Store;
use archive_reader::{Backup, Inventory, KeyCount, KeyDrop, Reader, Scope, StoreSource, key_drops};

#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct KeyDropArgs {
    /// If most keys have vanished, keep the backup from before that for 14 days. Pass =false if etcd is emptied routinely
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value_t = true, hide_possible_values = true)]
    pub hold_before_key_drop: bool,
}

/// The drop in the `new` backup, if any. `before` has the other backups of its name, newest first.
pub(crate) fn find<'a>(
    new: &'a Backup,
    before: impl IntoIterator<Item = &'a Arc<Backup>>,
) -> Option<KeyDrop> {
    let later = KeyCount::of(new)?;
    let others = before.into_iter().map(|it| &**it).filter(|it| !later.is(it));
    key_drops(once(new).chain(others)).into_iter().find(|it| it.later == later)
}

/// Like [`find`], for a writer that has read only the newest backup of each archive. It makes no request, unless the
/// backup before has no count, which earlier releases could leave out, or etcd has gone back in its archive.
pub(crate) async fn find_in_overview(
    store: &Arc<dyn Store>,
    archive: &ArchivePath,
    new: &Manifest,
    overview: &Inventory,
) -> archive::Result<Option<KeyDrop>> {
    let committed = Committed { manifest: new.clone(), digest: Digest::of(b"") };
    let new = Backup::new("", archive, &committed);
    let previous =
        overview.backups_of(archive).chain(&overview.catalog.backups).find(|it| it.is_good());
    if previous.is_none_or(|it| KeyCount::of(it).is_some()) {
        let found = find(&new, &overview.catalog.backups);
        // The overview has the highest revision. If a lower one came after it, that backup may have had the drop.
        let last = new.follows.as_ref().and_then(|follows| follows.seen(archive.uid())?.last);
        let has_gone_back = |KeyDrop { earlier, .. }: &KeyDrop| {
            earlier.archive == *archive
                && last.is_some_and(|last| last.revision < earlier.id.revision())
        };
        if !found.as_ref().is_some_and(has_gone_back) {
            return Ok(found);
        }
    }
    let name = Scope::new(Some(archive.namespace()), Some(archive.cluster()), None);
    let reader = Reader::new(StoreSource::new(store.clone(), "", name));
    Ok(find(&new, &Box::pin(reader.catalog()).await?.backups))
}

/// The warning about a new backup.
pub(crate) fn warning(KeyDrop { earlier, later, .. }: &KeyDrop) -> String {
    format!(
        "most keys have vanished: backup {} has {}, but backup {} before it has {}. Retention holds that one for 14 \
         days, unless you have turned that off; `diff` shows what is missing",
        later.id, later.keys, earlier.id, earlier.keys
    )
}
