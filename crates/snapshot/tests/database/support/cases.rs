//! Random histories, cut into a snapshot and a change log.

use proptest::{collection::vec, option, prelude::*, sample::Index};
use snapshot::{
    Database,
    build::{self, Change, Entry, Options, Rebuilt, rebuild},
};

use super::{
    history::{self, History},
    writer::{Random, Writer},
};

/// All these cases with `THOROUGH_TESTS`, and otherwise a quarter of them.
pub fn config(all: u32) -> ProptestConfig {
    let cases = if std::env::var_os("THOROUGH_TESTS").is_some() { all } else { all / 4 };
    let default = ProptestConfig::default();
    ProptestConfig { cases, failure_persistence: None, max_shrink_time: 30_000, ..default }
}

pub fn revisions() -> impl Strategy<Value = Vec<Vec<history::Change>>> {
    let size = prop_oneof![8 => 0u16..60, 2 => 0u16..2000, 1 => 0u16..60000];
    let one: BoxedStrategy<history::Change> = (0u8..30, option::weighted(0.8, size)).boxed();
    vec(prop_oneof![5 => vec(one.clone(), 1), 1 => vec(one, 1..6)], 1..300)
}

pub fn open(bytes: &[u8]) -> Database<&[u8]> {
    Database::open(bytes, bytes.len().try_into().unwrap()).unwrap()
}

/// etcdutl's hash, which covers all buckets, keys and values.
pub fn hash(bytes: &[u8]) -> u32 {
    open(bytes).status().unwrap().hash
}

pub fn rebuilt(
    snapshot: &[u8],
    log: &[Change],
    target: u64,
    options: Options,
) -> build::Result<(Vec<u8>, Rebuilt)> {
    let file = tempfile::NamedTempFile::new().unwrap();
    let log = || log.iter().cloned().map(|change| Ok(Entry::Change(change)));
    let rebuilt = rebuild(&open(snapshot), log, target, options, file.reopen().unwrap())?;
    Ok((std::fs::read(file.path()).unwrap(), rebuilt))
}

pub fn written(history: &History, seed: u64) -> Vec<u8> {
    Writer::new(4096, 3).write(&history.buckets(), &mut Random(seed))
}

/// A snapshot from the middle of a history, and a log that begins before its end.
pub struct Cut {
    pub snapshot: Vec<u8>,
    pub log: Vec<Change>,
    pub target: u64,
    pub taken: u64,
    pub compact: u64,
}

pub fn cut(revisions: &[Vec<history::Change>], cuts: &[Index; 4], seed: u64) -> Cut {
    cut_with_pages(revisions, cuts, seed, 4096)
}

pub fn cut_with_pages(
    revisions: &[Vec<history::Change>],
    cuts: &[Index; 4],
    seed: u64,
    page_size: usize,
) -> Cut {
    let whole = History::new(revisions, 0);
    let among = |index: Index, from: u64, to: u64| {
        from + u64::try_from(index.index(usize::try_from(to - from + 1).unwrap())).unwrap()
    };
    let taken = among(cuts[0], 1, whole.last);
    let compact = among(cuts[1], 0, taken);
    let target = among(cuts[2], compact.max(1), whole.last);
    let begins = among(cuts[3], 1, taken + 1);
    let mut log = whole.log();
    log.retain(|change| change.revision >= begins);
    let buckets = History::new_until(revisions, taken, compact).buckets();
    let snapshot = Writer::new(page_size, 3).write(&buckets, &mut Random(seed));
    Cut { snapshot, log, target, taken, compact }
}

/// Counts the branch pages with only one child. bbolt cannot remove anything from such a branch.
pub fn branches_with_one_child(bytes: &[u8], page_size: usize) -> usize {
    let is_branch = |page: &&[u8]| page[8..12] == [1, 0, 1, 0];
    let mut pages = bytes.chunks_exact(page_size);
    let mut found = 0;
    while let Some(page) = pages.next() {
        found += usize::from(is_branch(&page));
        let overflow = u32::from_le_bytes(page[12..16].try_into().unwrap());
        pages.by_ref().take(overflow.try_into().unwrap()).for_each(drop);
    }
    found
}
