//! Compares the restored keys with those of the running etcd: name, value, revisions, version and lease. Every voter is
//! read, because a corrupt member agrees with its own backups.
//!
//! Both are read at the restored revision, so later writes and expired leases do not matter. Where the running etcd has
//! compacted that revision, only the keys that have not changed since are compared.
//!
//! The running etcd is read in adjoining ranges that end at restored keys. A range without an end would make it count
//! all further keys for each page, and it applies no write while it counts.

use std::collections::VecDeque;

use api::init_protocol::drill::DrillReport;
use etcd::{Fingerprint, Fingerprints, MemberClient, Pages};

use super::failure::Failure;
use super::live::{Live, Witness};
use super::votes::{self, Difference, Vote};

/// A longer key is cut in messages.
const SHOWN: usize = 200;
/// A range has at least this many restored bytes or keys, which is what one call returns.
const RANGE_BYTES: usize = 4 << 20;
const RANGE_KEYS: usize = 20_000;
/// A longer key does not end a range, because it becomes part of a URL.
const LONGEST_END: usize = 1024;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) keys: u64,
    pub(super) compared: u64,
}

/// What the restored data is compared with.
pub(super) struct Reference<'a> {
    pub(super) live: &'a Live,
    pub(super) revision: u64,
    /// etcd's ID of the cluster that was backed up.
    pub(super) cluster_id: String,
    /// The ID of the member that was backed up.
    pub(super) source: u64,
}

/// A key that differs from one member's.
struct Mismatch {
    key: Vec<u8>,
    own: Option<Fingerprint>,
    how: &'static str,
}

/// The restored keys in order.
pub(super) struct Restored<'a> {
    pages: Pages<'a>,
    /// The keys that were read but not compared yet, each with its size.
    ahead: VecDeque<(Fingerprint, usize)>,
    counts: Counts,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Finding {
    Same,
    /// The key has changed since the restored revision, which is compacted.
    Unknown,
    Differs(&'static str),
}

impl<'a> Restored<'a> {
    pub(super) fn new(client: &'a MemberClient, revision: u64) -> Self {
        let pages = client.pages(b"", i64::try_from(revision).unwrap_or(i64::MAX));
        Self { pages, ahead: VecDeque::new(), counts: Counts::default() }
    }

    /// Reads all keys, and returns their number.
    pub(super) async fn count(mut self) -> Result<u64, Failure> {
        while self.next_if(|_| true).await?.is_some() {}
        Ok(self.counts.keys)
    }

    async fn first_mismatch(
        &mut self,
        reference: &Reference<'_>,
        witness: &Witness,
    ) -> Result<Option<Mismatch>, Failure> {
        let mut from = Vec::new();
        loop {
            let until = self.end_of_range().await?;
            let page = reference.read(&from, until.as_deref(), witness).await?;
            for live in &page.keys {
                while let Some(own) = self.next_if(|own| own.key < live.key).await? {
                    if let Some(found) = self.judge(reference, &page, Some(own), None) {
                        return Ok(Some(found));
                    }
                }
                let own = self.next_if(|own| own.key == live.key).await?;
                if let Some(found) = self.judge(reference, &page, own, Some(live)) {
                    return Ok(Some(found));
                }
            }
            if let Some(last) = page.keys.last() {
                from = after(&last.key);
                if page.more {
                    continue;
                }
            }
            let is_in_range = |own: &Fingerprint| until.as_ref().is_none_or(|end| own.key < *end);
            while let Some(own) = self.next_if(is_in_range).await? {
                if let Some(found) = self.judge(reference, &page, Some(own), None) {
                    return Ok(Some(found));
                }
            }
            let Some(until) = until else { return Ok(None) };
            from = from.max(until);
        }
    }

    /// A key after the next one to compare. `None` if the range reaches to the end.
    async fn end_of_range(&mut self) -> Result<Option<Vec<u8>>, Failure> {
        loop {
            let bytes: usize = self.ahead.iter().map(|(_, size)| size).sum();
            if bytes >= RANGE_BYTES || self.ahead.len() >= RANGE_KEYS {
                let last = self.ahead.back().filter(|(last, _)| last.key.len() <= LONGEST_END);
                return Ok(last.map(|(last, _)| after(&last.key)));
            }
            if !self.read_page().await? {
                return Ok(None);
            }
        }
    }

    /// Returns false after the last page.
    async fn read_page(&mut self) -> Result<bool, Failure> {
        let page = self.pages.next().await;
        let page = page.map_err(Failure::undecided("cannot read the restored etcd"))?;
        let Some(page) = page else { return Ok(false) };
        for one in page {
            let size = one.key.len() + one.value.len();
            self.ahead.push_back((one.into(), size));
        }
        Ok(true)
    }

    async fn next_if(
        &mut self,
        is_due: impl FnOnce(&Fingerprint) -> bool,
    ) -> Result<Option<Fingerprint>, Failure> {
        if self.ahead.is_empty() {
            self.read_page().await?;
        }
        let next = self.ahead.pop_front_if(|(own, _)| is_due(own));
        self.counts.keys += u64::from(next.is_some());
        Ok(next.map(|(own, _)| own))
    }

    fn judge(
        &mut self,
        reference: &Reference<'_>,
        page: &Fingerprints,
        own: Option<Fingerprint>,
        live: Option<&Fingerprint>,
    ) -> Option<Mismatch> {
        let found = finding(own.as_ref(), live, page.is_present, reference.revision);
        self.counts.compared += u64::from(found == Finding::Same);
        let Finding::Differs(how) = found else { return None };
        let key = own.as_ref().or(live)?.key.clone();
        Some(Mismatch { key, own, how })
    }
}

impl Reference<'_> {
    /// Compares the restored etcd, read at its revision `first`, with each voter. Returns the counts of the best witness,
    /// and whether that is another member than the backup's source.
    pub(super) async fn compare(
        &self,
        client: &MemberClient,
        first: u64,
        report: &mut DrillReport,
    ) -> Result<(Counts, bool), Failure> {
        let mut witnesses = Box::pin(self.live.witnesses()).await?;
        witnesses.sort_by_key(|witness| !witness.is_other_than(self.source));
        let mut best = None;
        for witness in &witnesses {
            let mut restored = Restored::new(client, first);
            if let Some(mismatch) = Box::pin(restored.first_mismatch(self, witness)).await? {
                return Err(Box::pin(self.ask_all(&mismatch, &witnesses, report)).await?);
            }
            best.get_or_insert((restored.counts, witness.is_other_than(self.source)));
        }
        best.ok_or_else(|| Failure::Undecided("no voter of the running etcd answers".into()))
    }

    async fn ask_all(
        &self,
        mismatch: &Mismatch,
        witnesses: &[Witness],
        report: &mut DrillReport,
    ) -> Result<Failure, Failure> {
        let mut votes = Vec::new();
        let until = (mismatch.key.len() <= LONGEST_END).then(|| after(&mismatch.key));
        for witness in witnesses {
            let page = self.read(&mismatch.key, until.as_deref(), witness).await?;
            let key = page.keys.into_iter().next().filter(|it| it.key == mismatch.key);
            let found =
                finding(mismatch.own.as_ref(), key.as_ref(), page.is_present, self.revision);
            if found != Finding::Unknown {
                votes.push(Vote {
                    member: &witness.member,
                    key,
                    is_restored: found == Finding::Same,
                });
            }
        }
        let name = archive_reader::show_key(&mismatch.key).chars().take(SHOWN).collect();
        let difference = Difference { name, how: mismatch.how, revision: self.revision };
        Ok(votes::count(&difference, &votes, witnesses.len(), report))
    }

    async fn read(
        &self,
        from: &[u8],
        until: Option<&[u8]>,
        witness: &Witness,
    ) -> Result<Fingerprints, Failure> {
        let page = Box::pin(self.live.read(from, until, self.revision, witness)).await?;
        if page.cluster_id == self.cluster_id {
            return Ok(page);
        }
        Err(Failure::Undecided(format!(
            "the backup is from etcd cluster {}, but the running etcd is {}: it has been restored since, or is another \
             cluster",
            self.cluster_id, page.cluster_id
        )))
    }
}

/// The first possible key after this one.
fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// `is_present`: `live` was read in the present, and not at `revision`.
fn finding(
    own: Option<&Fingerprint>,
    live: Option<&Fingerprint>,
    is_present: bool,
    revision: u64,
) -> Finding {
    let has_changed = live.is_none_or(|live| live.mod_revision.unsigned_abs() > revision);
    match (own, live) {
        _ if own == live => Finding::Same,
        _ if is_present && has_changed => Finding::Unknown,
        (None, _) => Finding::Differs("is in the running etcd, but was not restored"),
        (_, None) => Finding::Differs("was restored, but is not in the running etcd"),
        _ => Finding::Differs(
            "was restored with another value, revision or lease than it has in the running etcd",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(value: &str, mod_revision: i64) -> Fingerprint {
        let (key, value) = (b"k".to_vec(), value.into());
        etcd::KeyValue { key, value, create_revision: 2, mod_revision, version: 1, lease: 0 }.into()
    }

    #[test]
    fn after_a_compaction_only_unchanged_keys_can_differ() {
        let (own, other, later) = (key("a", 5), key("b", 5), key("b", 11));
        let is_different = |own, live, is_present| {
            matches!(finding(own, live, is_present, 10), Finding::Differs(_))
        };
        for is_present in [false, true] {
            assert_eq!(finding(Some(&own), Some(&own), is_present, 10), Finding::Same);
            assert!(is_different(Some(&own), Some(&other), is_present));
            assert!(is_different(None, Some(&other), is_present));
            assert_eq!(is_different(Some(&own), None, is_present), !is_present);
        }
        assert_eq!(finding(Some(&own), Some(&later), true, 10), Finding::Unknown);
        assert_eq!(finding(None, Some(&later), true, 10), Finding::Unknown);
    }
}
