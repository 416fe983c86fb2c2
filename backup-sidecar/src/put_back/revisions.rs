//! The revisions of `--revert`, and the stored data that has all their changes.

use std::collections::HashMap;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use anyhow::{bail, ensure};
use archive::choosing::moment::Moment;
use archive_reader::{Keyspace, RestorePlan, Selection, Target};
use kube_objects::is_being_deleted;

use super::kubernetes::{Id, Kubernetes};
use crate::reading::moment::{ChoiceArgs, blocking};
use crate::reading::opened::Opened;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Revisions {
    pub first: u64,
    pub last: u64,
}

impl Revisions {
    pub fn contains(self, revision: u64) -> bool {
        (self.first..=self.last).contains(&revision)
    }

    /// `revision 157`, `revisions 158-412`.
    pub fn name(self) -> String {
        format!("revision{} {self}", if self.first == self.last { "" } else { "s" })
    }

    /// The revision that gave a reverted object its `deletionTimestamp`, if the backup has compacted the version before it.
    pub(super) async fn earlier_mark(
        self,
        keyspace: Arc<Keyspace>,
        compacted: u64,
        kubernetes: Kubernetes,
    ) -> anyhow::Result<Option<u64>> {
        blocking(move || {
            let (mut marked, mut earliest) = (HashMap::new(), None);
            keyspace.records(&Selection::new(Vec::new(), kubernetes.prefixes()), |record| {
                let plain = || kubernetes.at_rest.decrypt(&record.key, &record.value);
                if record.mod_revision <= compacted && plain().is_ok_and(|it| is_being_deleted(&it))
                {
                    marked.insert(Id::of(&record.key), record.mod_revision);
                } else if record.is_deletion && self.contains(record.mod_revision) {
                    earliest =
                        earliest.iter().chain(marked.get(&Id::of(&record.key))).min().copied();
                }
                Ok(())
            })?;
            Ok(earliest)
        })
        .await
    }

    /// A checked plan for the last revision, whose backup has not compacted the state before the first.
    pub(super) async fn plan(
        self,
        opened: &Opened,
        choice: ChoiceArgs,
    ) -> anyhow::Result<RestorePlan> {
        let at = |backup, revision| Target::new(backup, Some(Moment::Revision(revision)));
        let before = self.first - 1;
        let mut nearest = opened.reader.plan(at(choice.backup, self.last)).await;
        if !nearest.as_ref().is_ok_and(|plan| plan.manifest.compact_revision <= before)
            && let Ok(start) = opened.reader.plan(at(choice.backup, before)).await
            && let from_start = at(Some(start.manifest.id), self.last)
            && let Ok(plan) = opened.reader.plan_in(Some(&start.archive), from_start).await
        {
            opened.check(&start, choice)?;
            nearest = Ok(plan);
        }
        if nearest.is_err()
            && let Ok(latest) = opened.reader.plan(Target::default()).await
            && latest.revision < self.last
        {
            bail!(
                "the store ends at revision {}; try again in a few seconds, or take a backup if there is no change log",
                latest.revision
            );
        }
        let mut plan = nearest.map_err(|error| opened.explain(error))?;
        let compacted = plan.manifest.compact_revision;
        ensure!(
            compacted <= before,
            "cannot revert {}, because the changes up to revision {compacted} were compacted or precede a restore, and \
             no change log leads past it; revert the revisions on each side separately, or use --at",
            self.name()
        );
        // Only damage may shorten it.
        plan.target.or_earlier = choice.allow_inexact;
        opened.check(&plan, choice).map(|()| plan)
    }
}

impl fmt::Display for Revisions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { first, last } = self;
        if first == last { write!(f, "{first}") } else { write!(f, "{first}-{last}") }
    }
}

impl FromStr for Revisions {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        match [first, last].map(|number| number.trim().parse()) {
            [Ok(first @ 1..), Ok(last)] if first <= last => Ok(Self { first, last }),
            [Ok(1..), Ok(1..)] => Err("the first revision is later than the last; swap them"),
            _ => Err(
                "pass a revision such as 157, or a range such as 158-412, from `history --summary`",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn revisions_are_one_number_or_a_rising_range() {
        let read = |text: &str| text.parse::<Revisions>().map(Revisions::name);
        assert_eq!(read("157").unwrap(), "revision 157");
        assert_eq!(read(" 158 - 412").unwrap(), "revisions 158-412");
        assert!(read("412-158").unwrap_err().contains("swap them"));
        for text in ["", "0", "0-5", "5-", "-5", "1-2-3", "10m ago", "2026-11-24", "1..5"] {
            assert!(read(text).unwrap_err().starts_with("pass a revision"), "{text}");
        }
    }
}
