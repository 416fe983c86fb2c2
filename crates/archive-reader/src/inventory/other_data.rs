//! The check of a running cluster: which other clusters of its name would keep a rebuild from restoring it?

use api::sidecar_protocol::provenance::{Data, Rival};

use crate::inventory::ancestry::{branch::Branch, judge::Judge};
use crate::inventory::catalog::Catalog;
use crate::inventory::items::Inventory;
use crate::inventory::later_data::{Held, LaterKind};

/// The clusters that `ifNoBackup` or `export` would prefer to the cluster `uid`, or for which they would stop.
/// `catalog` has the backups of all `stores`. Returns `None` if none is of that cluster.
pub fn rivals(uid: &str, catalog: &Catalog, stores: &[&Inventory]) -> Option<Vec<Rival>> {
    let branches = Branch::all(&catalog.backups, stores);
    let mut own = branches.iter().find(|branch| branch.uid == uid)?.clone();
    // Without an ancestry, `lacks` is always false. The next backup of a cluster from an earlier release will record an
    // empty ancestry, so compare as if it had.
    own.ancestry.get_or_insert_default();
    let mut held = Held::of_backup(catalog.backups.iter().find(|it| it.archive.uid() == uid)?);
    held.revision = own.revision;

    let judge = Judge::of(&catalog.backups, stores);
    let for_both = judge.rivals(&own).into_iter().map(|it| (it.uid.clone(), it.revision, false));
    // `export` takes the last undeclined cluster, and refuses it if there is later data.
    let newer = branches.iter().take_while(|it| it.uid != uid);
    let newer = newer.filter(|it| !judge.is_declined(&it.uid, it.revision));
    let newer = newer.map(|it| (it.uid.clone(), it.revision, true));
    let later = stores.iter().flat_map(|store| store.later_undeclined(&held, &judge));
    let later = later.filter(|it| {
        use LaterKind::{Concurrent, Incomplete, LogWithoutBackup};
        it.archive != held.archive
            && !matches!(it.kind, Concurrent(_) | Incomplete(_) | LogWithoutBackup)
    });
    let later = later.map(|it| (it.archive.uid().to_owned(), it.revision, true));

    let mut found: Vec<Rival> = Vec::new();
    for (uid, revision, only_for_export) in for_both.chain(newer).chain(later) {
        // To decline a cluster, the user must name its last revision.
        let last = branches.iter().find(|it| it.uid == uid).map_or(0, |it| it.revision);
        if found.iter().all(|rival| rival.data.uid != uid) {
            let newest = catalog.backups.iter().find(|it| it.archive.uid() == uid);
            let data = Data { uid, revision: revision.max(last) };
            found.push(Rival { data, only_for_export, last_backup: newest.map(|it| it.summary()) });
        }
    }
    Some(found)
}
