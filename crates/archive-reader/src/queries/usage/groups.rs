//! Finds the largest groups of keys, however many there are.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io;

use serde::Serialize;

use super::sizes::Sizes;
use crate::base::error::{Error, Result};
use crate::base::external_sort::Sorter;
use crate::base::key::show_key;

/// A longer name is cut to this length, which still fits into a URL and a command line.
const LONGEST_NAME: usize = 4 << 10;

/// The largest groups of some keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SizeGroups {
    /// All of the keys.
    pub selected: Sizes,
    /// The groups with the most bytes, in that order.
    pub groups: Vec<SizeGroup>,
    /// The number of all groups.
    pub group_count: u64,
    /// The groups that are not listed.
    pub rest: Sizes,
}

/// One key, or several with a common prefix or name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SizeGroup {
    /// As [`show_key`] gives it. `None` for the keys that have no name.
    pub name: Option<String>,
    /// Whether `name` is a whole key.
    pub is_key: bool,
    /// The room that it takes.
    #[serde(flatten)]
    pub sizes: Sizes,
}

/// Groups keys as the entries of a folder are: by what follows the longest folder that all of them are in, up to the
/// next slash.
#[derive(Debug)]
pub struct ByPrefix {
    largest: Largest,
    /// The length of the prefix that was asked for, and of the folder that all keys so far are in.
    least_depth: usize,
    depth: usize,
    /// All keys so far, and those of the last group.
    runs: Option<[Run; 2]>,
}

/// Groups keys by a name that the caller gives them.
#[derive(Debug)]
pub struct ByName {
    largest: Largest,
    /// Neighbors with the same name are added up before they are sorted.
    last: Option<(Vec<u8>, Sizes)>,
    sorter: Sorter,
}

/// Keys that follow one another.
#[derive(Clone, Debug)]
struct Run {
    /// What all of them begin with.
    common: Vec<u8>,
    is_key: bool,
    sizes: Sizes,
}

#[derive(Debug)]
struct Largest {
    limit: usize,
    /// The smallest is on top.
    heap: BinaryHeap<Ranked>,
    counted: SizeGroups,
}

/// The bytes, the name, whether it is a key, and the sizes.
type Ranked = (Reverse<u64>, Vec<u8>, bool, Sizes);

impl ByPrefix {
    /// All keys must begin with `prefix`. `limit` groups are listed.
    pub fn new(prefix: &[u8], limit: usize) -> Self {
        Self { largest: Largest::new(limit), least_depth: prefix.len(), depth: 0, runs: None }
    }

    /// Keys must come in order, and each once.
    pub fn add(&mut self, key: &[u8], sizes: Sizes) {
        let Some([all, last]) = &mut self.runs else {
            self.depth = folder(key).len().max(self.least_depth);
            self.runs = Some([Run::of(key, sizes), Run::of(key, sizes)]);
            return;
        };
        let depth = folder(shared(&all.common, key)).len().max(self.least_depth);
        if depth < self.depth {
            // The earlier keys are all in one entry of this shorter folder.
            self.largest = Largest::new(self.largest.limit);
            last.clone_from(all);
            self.depth = depth;
        }
        all.add(key, sizes);
        if folder(shared(&last.common, key)).len() > depth {
            last.add(key, sizes);
        } else {
            std::mem::replace(last, Run::of(key, sizes)).offer_to(&mut self.largest);
        }
    }

    /// The result.
    pub fn finish(mut self) -> SizeGroups {
        if let Some([_, last]) = self.runs {
            last.offer_to(&mut self.largest);
        }
        self.largest.finish()
    }
}

impl Run {
    fn of(key: &[u8], sizes: Sizes) -> Self {
        Self { common: key.to_vec(), is_key: true, sizes }
    }

    fn add(&mut self, key: &[u8], sizes: Sizes) {
        self.common.truncate(shared(&self.common, key).len());
        self.is_key = false;
        self.sizes += sizes;
    }

    fn offer_to(&self, largest: &mut Largest) {
        let name = if self.is_key { &self.common } else { folder(&self.common) };
        largest.offer(name, self.is_key, self.sizes);
    }
}

/// Up to the last slash.
fn folder(key: &[u8]) -> &[u8] {
    let slash = key.iter().rposition(|byte| *byte == b'/');
    slash.and_then(|slash| key.get(..=slash)).unwrap_or_default()
}

/// What both begin with.
fn shared<'a>(one: &[u8], other: &'a [u8]) -> &'a [u8] {
    let length = one.iter().zip(other).take_while(|(one, other)| one == other).count();
    other.get(..length).unwrap_or_default()
}

impl ByName {
    /// `limit` groups are listed.
    pub fn new(limit: usize) -> Self {
        Self { largest: Largest::new(limit), last: None, sorter: Sorter::default() }
    }

    /// Adds a key. The name is empty if it has none.
    pub fn add(&mut self, name: &[u8], sizes: Sizes) -> Result<()> {
        match &mut self.last {
            Some((last, sum)) if last == name => *sum += sizes,
            _ => {
                self.flush()?;
                self.last = Some((name.to_vec(), sizes));
            }
        }
        Ok(())
    }

    /// The result.
    pub fn finish(mut self) -> Result<SizeGroups> {
        self.flush()?;
        let mut entries = self.sorter.finish()?.entries()?;
        let mut sum = Sizes::default();
        while let Some(entry) = entries.next() {
            let (name, value) = entry?;
            let Ok(numbers) = <[[u8; 8]; 4]>::try_from(value.as_chunks().0) else {
                return Err(Error::temporary(io::ErrorKind::InvalidData.into()));
            };
            let [keys, live_bytes, old_revisions, old_bytes] = numbers.map(u64::from_be_bytes);
            sum += Sizes { keys, live_bytes, old_revisions, old_bytes };
            if entries.next_key() != Some(&name) {
                self.largest.offer(&name, false, std::mem::take(&mut sum));
            }
        }
        Ok(self.largest.finish())
    }

    fn flush(&mut self) -> Result<()> {
        let Some((name, sum)) = self.last.take() else { return Ok(()) };
        let numbers = [sum.keys, sum.live_bytes, sum.old_revisions, sum.old_bytes];
        self.sorter.push(&name, numbers.map(u64::to_be_bytes).as_flattened())
    }
}

impl Largest {
    fn new(limit: usize) -> Self {
        Self { limit, heap: BinaryHeap::new(), counted: SizeGroups::default() }
    }

    /// Of groups with the same size, the earlier ones stay.
    fn offer(&mut self, name: &[u8], is_key: bool, sizes: Sizes) {
        self.counted.selected += sizes;
        self.counted.group_count += 1;
        let is_full = self.heap.len() >= self.limit;
        if is_full && self.heap.peek().is_none_or(|(least, ..)| least.0 >= sizes.bytes()) {
            self.counted.rest += sizes;
            return;
        }
        if is_full && let Some((.., dropped)) = self.heap.pop() {
            self.counted.rest += dropped;
        }
        let cut = name.get(..LONGEST_NAME).unwrap_or(name);
        let is_key = is_key && cut.len() == name.len();
        self.heap.push((Reverse(sizes.bytes()), cut.to_vec(), is_key, sizes));
    }

    fn finish(self) -> SizeGroups {
        let shown = |(_, name, is_key, sizes): Ranked| {
            let name = (!name.is_empty()).then(|| show_key(&name).into_owned());
            SizeGroup { name, is_key, sizes }
        };
        let groups = self.heap.into_sorted_vec().into_iter().map(shown).collect();
        SizeGroups { groups, ..self.counted }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::{collection, prelude::*, sample::select};

    use super::*;

    fn live(bytes: u64) -> Sizes {
        Sizes { keys: 1, live_bytes: bytes, ..Sizes::default() }
    }

    fn rows(found: &SizeGroups) -> Vec<(Option<&str>, bool, u64)> {
        found.groups.iter().map(|it| (it.name.as_deref(), it.is_key, it.sizes.keys)).collect()
    }

    fn by_prefix(prefix: &str, keys: &[&str]) -> SizeGroups {
        let mut groups = ByPrefix::new(prefix.as_bytes(), 9);
        for key in keys {
            groups.add(key.as_bytes(), live(1));
        }
        groups.finish()
    }

    #[test]
    fn groups_are_one_level_below_the_folder_that_all_keys_share() {
        let found = by_prefix("", &["/r/a/x/1", "/r/a/x/2", "/r/a/x/3", "/r/b", "/r/b/", "/r/b/1"]);
        let expected =
            [(Some("/r/a/x/"), false, 3), (Some("/r/b/"), false, 2), (Some("/r/b"), true, 1)];
        assert_eq!((rows(&found), found.group_count), (expected.into(), 3));
    }

    #[test]
    fn a_very_long_key_is_never_passed_off_as_a_shorter_one() {
        let found = by_prefix("", &[&"k".repeat(LONGEST_NAME + 1)]);
        assert_eq!(rows(&found), [(Some(&*"k".repeat(LONGEST_NAME)), false, 1)]);
    }

    #[test]
    fn a_name_that_comes_again_is_one_group_and_small_groups_are_added_up() {
        let mut groups = ByName::new(2);
        for (name, bytes) in [("a", 3), ("b", 5), ("", 9), ("a", 2), ("a", 1), ("c", 1)] {
            groups.add(name.as_bytes(), live(bytes)).unwrap();
        }
        let found = groups.finish().unwrap();
        assert_eq!(rows(&found), [(None, false, 1), (Some("a"), false, 3)]);
        assert_eq!((found.group_count, found.rest.bytes(), found.selected.bytes()), (4, 6, 21));
    }

    proptest! {
        #[test]
        fn one_pass_finds_the_groups_that_a_map_finds(
            keys in collection::btree_map(collection::vec(select(&b"/ab"[..]), 1..6), 1..99_u64, 1..12),
            limit in 1..6_usize,
        ) {
            let (first, last) = (keys.keys().next().unwrap(), keys.keys().last().unwrap());
            let depth = folder(shared(first, last)).len();
            let mut groups = ByPrefix::new(b"", limit);
            let mut expected = BTreeMap::<_, u64>::new();
            for (key, bytes) in &keys {
                groups.add(key, live(*bytes));
                *expected.entry(key[depth..].split_inclusive(|it| *it == b'/').next()).or_default() += bytes;
            }
            let found = groups.finish();
            let mut expected: Vec<_> = expected.into_values().collect();
            expected.sort_by_key(|bytes| Reverse(*bytes));
            prop_assert_eq!(usize::try_from(found.group_count).unwrap(), expected.len());
            let rest = expected.split_off(limit.min(expected.len()));
            prop_assert_eq!(found.groups.iter().map(|it| it.sizes.bytes()).collect::<Vec<_>>(), expected);
            prop_assert_eq!(found.rest.bytes(), rest.iter().sum::<u64>());
        }
    }
}
