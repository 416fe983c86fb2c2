//! Looks for backups near a place that has none: under other names, or in a folder above or below.
//!
//! The result only improves a message, so each search is bounded and ignores errors.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use archive::formats::layout::{ArchivePath, VERSION};
use archive::stores::location::Location;
use archive::stores::whole_bucket::list_whole_bucket;
use archive::stores::{Entry, Store};
use futures::{StreamExt, stream::BoxStream};
use tokio::time::{sleep, timeout};

use crate::base::error::blocking;

const TIMEOUT: Duration = Duration::from_secs(3);
const MAX_OBJECTS: usize = 20_000;
/// Per folder, and per level of folders.
const MAX_FOLDERS: usize = 1000;
/// How far a backup's own folder is below its store.
const BACKUP_DEPTH: usize = 6;
const SEARCH_DEPTH: usize = 3;

/// Archives of this store, but not necessarily all.
pub(super) async fn archives(store: &dyn Store) -> BTreeSet<ArchivePath> {
    let Ok(folder) = VERSION.parse() else { return BTreeSet::new() };
    search(store.list_stored(&folder), |key| {
        locate(key).filter(|(above, _)| above.is_empty()).map(|(_, archive)| archive)
    })
    .await
}

/// The URLs or paths of stores above and below this one.
pub(super) async fn stores(store: &dyn Store, url: &str) -> BTreeSet<String> {
    if let Ok(Location::Files(folder)) = url.parse::<Location>() {
        let found = timeout(TIMEOUT, blocking(move || stores_near(&folder))).await;
        return found.ok().and_then(Result::ok).unwrap_or_default();
    }
    let base = url.split_once('?').map_or(url, |(base, _)| base);
    search(list_whole_bucket(store), |key| {
        let (other, _) = locate(&format!("{base}/{key}"))?;
        (other != base).then(|| url.replacen(base, &other, 1))
    })
    .await
}

async fn search<T: Ord>(
    entries: BoxStream<'static, archive::Result<Entry>>,
    find: impl Fn(&str) -> Option<T>,
) -> BTreeSet<T> {
    let mut entries = Box::pin(entries.take(MAX_OBJECTS).take_until(sleep(TIMEOUT)));
    let mut found = BTreeSet::new();
    while let Some(Ok(entry)) = entries.next().await {
        found.extend(find(entry.key.as_str()));
    }
    found
}

/// Splits the path of an object into its store and its archive. The log counts, because it is listed before the backups
/// and may be longer than the search.
fn locate(path: &str) -> Option<(String, ArchivePath)> {
    let segments: Vec<_> = path.split('/').collect();
    let [store @ .., VERSION, namespace, cluster, uid, "snapshots" | "log", _, _] =
        segments.as_slice()
    else {
        return None;
    };
    Some((store.join("/"), ArchivePath::new(namespace, cluster, uid).ok()?))
}

fn stores_near(folder: &Path) -> BTreeSet<String> {
    let above = folder.ancestors().skip(1).take(BACKUP_DEPTH).map(Path::to_owned);
    let below = (1..=SEARCH_DEPTH).flat_map(|depth| folders_below(folder, depth));
    above.chain(below).filter(|it| is_store(it)).map(|it| it.display().to_string()).collect()
}

fn is_store(folder: &Path) -> bool {
    // The levels are the namespace, the cluster and the UID.
    folders_below(&folder.join(VERSION), 3).iter().any(|archive| archive.join("snapshots").is_dir())
}

/// The folders that are exactly `depth` levels below.
fn folders_below(folder: &Path, depth: usize) -> Vec<PathBuf> {
    (0..depth).fold(vec![folder.to_owned()], |level, _| {
        let listings = level.iter().filter_map(|folder| folder.read_dir().ok());
        let entries = listings.flat_map(|listing| listing.take(MAX_FOLDERS).flatten());
        let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        folders.map(|entry| entry.path()).take(MAX_FOLDERS).collect()
    })
}
