//! The changes below a prefix, grouped as the entries of a folder are: by what follows, up to the next slash.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;

use serde::{Deserialize, Serialize};
use snapshot::Record;

use super::outline::{Outline, Point, Span};
use super::scan::Wanted;
use crate::base::error::{Error, Result, blocking};
use crate::base::external_sort::Sorter;
use crate::base::key::show_key;
use crate::listing::reader::Reader;
use crate::queries::scratch::Scratch;

/// The bytes of the groups that are counted in memory. Then they move to a temporary file.
const BUDGET: usize = 8 << 20;
/// Longer keys count as a prefix of this length, which still fits into a URL and a command line.
const LONGEST_KEY: usize = 4 << 10;

/// Which changes are grouped.
#[derive(Clone, Debug, Default)]
pub struct KeyQuestion {
    /// Only those of the keys that begin with this.
    pub prefix: Vec<u8>,
    /// Whether writes are left out.
    pub only_deletions: bool,
    /// The groups that are returned.
    pub limit: usize,
}

/// What changed below a prefix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ChangedKeys {
    /// All changes, also those in no listed group.
    pub total: Tally,
    /// Whether every change from the first to the last was read, so that reverting them changes no other key.
    pub is_complete: bool,
    /// The groups with the most changes, in that order.
    pub groups: Vec<KeyGroup>,
    /// The pieces that could not be read.
    pub problems: Vec<String>,
}

/// A number of changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// Keys that were created or changed.
    pub writes: u64,
    /// Keys that were deleted.
    pub deletes: u64,
    /// The earliest of the changes.
    pub first: Option<Point>,
    /// The latest of the changes.
    pub last: Option<Point>,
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
    /// Groups the changes in `spans`, which are in order.
    pub async fn changed_keys(
        &self,
        outline: &Outline,
        spans: &[Span],
        question: KeyQuestion,
        scratch: &Scratch,
    ) -> Result<ChangedKeys> {
        let wanted = Wanted::below(question.prefix.clone());
        let mut groups = Groups { question, ..Groups::default() };
        let (mut damaged, mut stretches) = (Vec::new(), Vec::new());
        for span in spans {
            groups.history.clone_from(&span.history);
            let before = groups.total.count();
            let add = |groups: &mut Groups, record: Record, _| groups.add(&record);
            let (more, damage) =
                self.fold(outline, span, wanted.clone(), scratch, groups, add).await?;
            groups = more;
            damaged.extend(damage);
            stretches
                .extend((groups.total.count() > before).then_some((&span.history, span.since)));
        }
        stretches.dedup();
        let [first, last] = [&groups.total.first, &groups.total.last]
            .map(|it| it.as_ref().map_or(0, |it| it.revision));
        let mut unread = damaged.iter().map(|damage| &damage.revisions);
        let is_complete =
            stretches.len() <= 1 && unread.all(|it| *it.end() < first || last < *it.start());
        let mut problems: Vec<_> = damaged.into_iter().map(|damage| damage.problem).collect();
        problems.dedup();
        let total = groups.total.clone();
        let groups = blocking(move || groups.finish()).await??;
        Ok(ChangedKeys { total, is_complete, groups, problems })
    }
}

#[derive(Debug, Default)]
struct Groups {
    question: KeyQuestion,
    /// Of the changes that are being added.
    history: String,
    total: Tally,
    by_name: BTreeMap<Vec<u8>, Group>,
    size: usize,
    /// Earlier counts of the groups, by name and then by age.
    spilled: Sorter,
    /// The first failure of the temporary file.
    error: Option<Error>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Group {
    /// What all of its keys begin with.
    common: Vec<u8>,
    is_key: bool,
    tally: Tally,
}

impl Groups {
    fn add(&mut self, record: &Record) {
        if self.question.only_deletions && !record.is_deletion {
            return;
        }
        self.total.add(record, &self.history);
        let key = record.key.get(..LONGEST_KEY).unwrap_or(&record.key);
        let (is_key, depth) = (key.len() == record.key.len(), self.question.prefix.len());
        let Some(rest) = key.get(depth..).filter(|rest| is_key || !rest.is_empty()) else { return };
        let name = rest.split_inclusive(|byte| *byte == b'/').next().unwrap_or_default();
        if !self.by_name.contains_key(name) {
            if self.size >= BUDGET && self.error.is_none() {
                self.error = self.spill().err();
            }
            self.size += size_of::<Group>() + name.len() + key.len() + 2 * self.history.len();
            let group = Group { common: key.to_vec(), is_key, tally: Tally::default() };
            self.by_name.insert(name.to_vec(), group);
        }
        let Some(group) = self.by_name.get_mut(name) else { return };
        group.tally.add(record, &self.history);
        group.include(key, is_key);
    }

    fn spill(&mut self) -> Result<()> {
        self.size = 0;
        let age = self.total.count().to_be_bytes();
        std::mem::take(&mut self.by_name).into_iter().try_for_each(|(name, group)| {
            let group = serde_json::to_vec(&group).map_err(unusable)?;
            self.spilled.push(&name, &[&age[..], &group].concat())
        })
    }

    /// The largest groups. Blocks.
    fn finish(mut self) -> Result<Vec<KeyGroup>> {
        self.error.take().map_or_else(|| self.spill(), Err)?;
        let (limit, depth) = (self.question.limit, self.question.prefix.len());
        let keep_largest = |all: &mut Vec<(Vec<u8>, Group)>| {
            all.sort_by_key(|(_, group)| Reverse(group.tally.count()));
            all.truncate(limit);
        };
        let mut all = Vec::<(Vec<u8>, Group)>::new();
        for entry in self.spilled.finish()?.entries()? {
            let (name, bytes) = entry?;
            let json = bytes.get(size_of::<u64>()..).unwrap_or_default();
            let next: Group = serde_json::from_slice(json).map_err(unusable)?;
            if let Some((_, group)) = all.last_mut().filter(|(last, _)| *last == name) {
                group.include(&next.common, next.is_key);
                group.tally.writes += next.tally.writes;
                group.tally.deletes += next.tally.deletes;
                group.tally.last = next.tally.last;
                continue;
            }
            if all.len() > limit.saturating_mul(2) {
                keep_largest(&mut all);
            }
            all.push((name, next));
        }
        keep_largest(&mut all);
        let shown = |(name, Group { mut common, is_key, tally }): (Vec<u8>, Group)| {
            if !is_key && name.ends_with(b"/") {
                let slash = common.iter().rposition(|byte| *byte == b'/');
                common.truncate(slash.map_or(common.len(), |slash| slash + 1));
            }
            let name = show_key(common.get(depth..).unwrap_or_default()).into_owned();
            KeyGroup { path: show_key(&common).into_owned(), name, is_key, tally }
        };
        Ok(all.into_iter().map(shown).collect())
    }
}

impl Group {
    fn include(&mut self, start: &[u8], is_key: bool) {
        self.is_key &= is_key && self.common == start;
        let same = self.common.iter().zip(start).take_while(|(one, other)| one == other).count();
        self.common.truncate(same);
    }
}

impl Tally {
    fn count(&self) -> u64 {
        self.writes + self.deletes
    }

    fn add(&mut self, record: &Record, history: &str) {
        *(if record.is_deletion { &mut self.deletes } else { &mut self.writes }) += 1;
        let point = || Point::new(history, record.mod_revision);
        self.first.get_or_insert_with(point);
        match &mut self.last {
            Some(last) if last.history == history => last.revision = record.mod_revision,
            last => *last = Some(point()),
        }
    }
}

fn unusable(error: serde_json::Error) -> Error {
    Error::temporary(io::Error::from(error))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each key is a revision, starting at 1. Those that end with `!` are deleted.
    fn grouped(prefix: &str, only_deletions: bool, keys: &[&str]) -> ChangedKeys {
        let question = KeyQuestion { prefix: prefix.into(), only_deletions, limit: 200 };
        let mut groups = Groups { question, ..Groups::default() };
        for (mod_revision, key) in (1..).zip(keys) {
            let (is_deletion, key) = (key.ends_with('!'), key.trim_end_matches('!').into());
            groups.add(&Record { key, mod_revision, is_deletion, ..Record::default() });
        }
        let (total, groups) = (groups.total.clone(), groups.finish().unwrap());
        ChangedKeys { total, is_complete: true, groups, problems: Vec::new() }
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
        let [first, last] = [3, 4].map(|revision| Some(Point::new("", revision)));
        assert_eq!(found.total, Tally { writes: 0, deletes: 2, first, last });
        assert_eq!(rows(&found), [("a", true, 0, 1), ("b", true, 0, 1)]);
    }

    #[test]
    fn the_busiest_key_is_first_however_many_came_before_it() {
        let mut keys: Vec<_> = (0..80_000).map(|number| format!("{number:040}")).collect();
        keys.insert(0, "busy!".to_owned());
        keys.extend(vec!["busy".to_owned(); 5000]);
        let found = grouped("", false, &keys.iter().map(String::as_str).collect::<Vec<_>>());
        assert_eq!((found.total.writes, found.groups.len()), (85_000, 200));
        let [first, last] = [1, 85_001].map(|revision| Some(Point::new("", revision)));
        assert_eq!(found.groups[0].tally, Tally { writes: 5000, deletes: 1, first, last });
        assert_eq!(rows(&found)[0], ("busy", true, 5000, 1));
    }

    #[test]
    fn a_very_long_key_is_never_passed_off_as_a_shorter_one() {
        let (long, cut) = ("k".repeat(LONGEST_KEY + 1), "k".repeat(LONGEST_KEY));
        assert_eq!(rows(&grouped("", false, &[&long])), [(&*cut, false, 1, 0)]);
        let below = grouped(&cut, false, &[&long]);
        assert_eq!((below.total.writes, below.groups.len()), (1, 0));
    }
}
