//! The changes below a prefix, grouped as the entries of a folder are: by what follows, up to the next slash.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;

use serde::Serialize;
use snapshot::Record;

use super::changes::Kind;
use super::outline::{Outline, Point, Span};
use super::scan::Wanted;
use crate::base::error::Result;
use crate::base::key::show_key;
use crate::listing::reader::Reader;

/// The groups that are returned.
const SHOWN: usize = 200;
/// The bytes of the groups that are counted. Changes in further groups are only added to the total.
const BUDGET: usize = 8 << 20;
/// Longer keys count as a prefix of this length, which still fits into a URL and a command line.
const LONGEST_KEY: usize = 4 << 10;

/// What changed below a prefix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ChangedKeys {
    /// All changes, also those in no listed group.
    pub total: Tally,
    /// The groups with the most changes, in that order.
    pub groups: Vec<KeyGroup>,
    /// The pieces that could not be read.
    pub problems: Vec<String>,
}

/// A number of changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Tally {
    /// Keys that were created or changed.
    pub writes: u64,
    /// Keys that were deleted.
    pub deletes: u64,
    /// The earliest of the changes.
    pub first: Option<Point>,
}

/// One key, or several with a common prefix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct KeyGroup {
    /// The key or the prefix, as [`show_key`] gives it.
    pub path: String,
    /// The part of `path` after the prefix that was asked for.
    pub name: String,
    /// Whether `path` is a whole key.
    pub is_key: bool,
    /// Its changes.
    #[serde(flatten)]
    pub tally: Tally,
}

impl Reader {
    /// Groups the changes in `spans`, which are in order. `scratch` is a folder for temporary files.
    pub async fn changed_keys(
        &self,
        outline: &Outline,
        spans: &[Span],
        prefix: &[u8],
        only_deletions: bool,
        scratch: &Path,
    ) -> Result<ChangedKeys> {
        let mut groups = Groups { depth: prefix.len(), only_deletions, ..Groups::default() };
        let mut problems = Vec::new();
        for span in spans {
            groups.history.clone_from(&span.history);
            let add = |groups: &mut Groups, record: Record, _| groups.add(&record);
            let wanted = Wanted::below(prefix.to_vec());
            let (more, damaged) = self.fold(outline, span, wanted, scratch, groups, add).await?;
            groups = more;
            problems.extend(damaged.into_iter().map(|damage| damage.problem));
        }
        problems.dedup();
        Ok(groups.finish(problems))
    }
}

#[derive(Debug, Default)]
struct Groups {
    /// The length of the prefix.
    depth: usize,
    only_deletions: bool,
    /// Of the changes that are being added.
    history: String,
    total: Tally,
    by_name: BTreeMap<Vec<u8>, Group>,
    size: usize,
}

#[derive(Debug)]
struct Group {
    /// What all of its keys begin with.
    common: Vec<u8>,
    is_key: bool,
    tally: Tally,
}

impl Groups {
    fn add(&mut self, record: &Record) {
        if self.only_deletions && Kind::of(record) != Kind::Deleted {
            return;
        }
        self.total.add(record, &self.history);
        let key = record.key.get(..LONGEST_KEY).unwrap_or(&record.key);
        let is_whole = key.len() == record.key.len();
        let Some(rest) = key.get(self.depth..).filter(|rest| is_whole || !rest.is_empty()) else {
            return;
        };
        let name = rest.split_inclusive(|byte| *byte == b'/').next().unwrap_or_default();
        if !self.by_name.contains_key(name) && self.size < BUDGET {
            self.size += size_of::<Group>() + name.len() + key.len() + self.history.len();
            let group = Group { common: key.to_vec(), is_key: is_whole, tally: Tally::default() };
            self.by_name.insert(name.to_vec(), group);
        }
        let Some(group) = self.by_name.get_mut(name) else { return };
        group.tally.add(record, &self.history);
        if group.common != record.key {
            let same = group.common.iter().zip(key).take_while(|(one, other)| one == other).count();
            group.common.truncate(same);
            group.is_key = false;
        }
    }

    fn finish(self, problems: Vec<String>) -> ChangedKeys {
        let mut all = Vec::from_iter(self.by_name);
        all.sort_by_key(|(_, group)| Reverse(group.tally.writes + group.tally.deletes));
        let shown = |(name, Group { mut common, is_key, tally }): (Vec<u8>, Group)| {
            if !is_key && name.ends_with(b"/") {
                let slash = common.iter().rposition(|byte| *byte == b'/');
                common.truncate(slash.map_or(common.len(), |slash| slash + 1));
            }
            let name = show_key(common.get(self.depth..).unwrap_or_default()).into_owned();
            KeyGroup { path: show_key(&common).into_owned(), name, is_key, tally }
        };
        let groups = all.into_iter().take(SHOWN).map(shown).collect();
        ChangedKeys { total: self.total, groups, problems }
    }
}

impl Tally {
    fn add(&mut self, record: &Record, history: &str) {
        *(if record.is_deletion { &mut self.deletes } else { &mut self.writes }) += 1;
        self.first.get_or_insert_with(|| Point::new(history, record.mod_revision));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each key is a revision, starting at 1. Those that end with `!` are deleted.
    fn grouped(prefix: &str, only_deletions: bool, keys: &[&str]) -> ChangedKeys {
        let mut groups = Groups { depth: prefix.len(), only_deletions, ..Groups::default() };
        for (mod_revision, key) in (1..).zip(keys) {
            let (is_deletion, key) = (key.ends_with('!'), key.trim_end_matches('!').into());
            groups.add(&Record { key, mod_revision, is_deletion, ..Record::default() });
        }
        groups.finish(Vec::new())
    }

    fn rows(keys: &ChangedKeys) -> Vec<(&str, bool, u64, u64)> {
        let all = keys.groups.iter();
        all.map(|it| (&*it.name, it.is_key, it.tally.writes, it.tally.deletes)).collect()
    }

    #[test]
    fn a_group_is_named_by_its_longest_common_folder_or_by_its_only_key() {
        let keys = ["/a/x/k1", "/b/y/k", "/a/x/k2!", "/a/x/k1", "/a", "/b/y/k!", "/"];
        let expected =
            [("a/x/", false, 2, 1), ("b/y/k", true, 1, 1), ("", true, 1, 0), ("a", true, 1, 0)];
        assert_eq!(rows(&grouped("/", false, &keys)), expected);
    }

    #[test]
    fn among_deletions_the_first_change_is_the_first_deletion() {
        let found = grouped("", true, &["a", "b", "b!", "a!"]);
        assert_eq!(found.total, Tally { writes: 0, deletes: 2, first: Some(Point::new("", 3)) });
        assert_eq!(rows(&found), [("a", true, 0, 1), ("b", true, 0, 1)]);
    }

    #[test]
    fn the_total_includes_the_keys_that_are_not_listed() {
        let keys: Vec<_> = (0..100_000).map(|number| format!("{number:040}")).collect();
        let found = grouped("", false, &keys.iter().map(String::as_str).collect::<Vec<_>>());
        assert_eq!((found.total.writes, found.groups.len()), (100_000, SHOWN));
    }

    #[test]
    fn a_very_long_key_is_never_passed_off_as_a_shorter_one() {
        let (long, cut) = ("k".repeat(LONGEST_KEY + 1), "k".repeat(LONGEST_KEY));
        assert_eq!(rows(&grouped("", false, &[&long])), [(&*cut, false, 1, 0)]);
        let below = grouped(&cut, false, &[&long]);
        assert_eq!((below.total.writes, below.groups.len()), (1, 0));
    }
}
