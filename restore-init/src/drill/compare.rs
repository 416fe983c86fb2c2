//! Compares the restored keys with those of the running etcd: name, value, revisions, version and lease.
//!
//! Both are read at the restored revision, so later writes and expired leases do not matter. Where the running etcd has
//! compacted that revision, only the keys that have not changed since are compared.

use std::collections::VecDeque;

use api::drill::Blame;
use etcd::{Fingerprint, Fingerprints, Pages};

use super::failure::Failure;
use super::live::{Live, Witness};

/// A longer key is cut in messages.
const SHOWN: usize = 200;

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
}

/// The restored keys in order.
pub(super) struct Restored<'a> {
    pages: Pages<'a>,
    page: VecDeque<Fingerprint>,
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
    pub(super) fn new(pages: Pages<'a>) -> Self {
        Self { pages, page: VecDeque::new(), counts: Counts::default() }
    }

    /// Reads all keys, and compares them if there is a reference.
    pub(super) async fn compare(
        mut self,
        reference: Option<&Reference<'_>>,
    ) -> Result<Counts, Failure> {
        let Some(reference) = reference else {
            while self.next_if(|_| true).await?.is_some() {}
            return Ok(self.counts);
        };
        let mut from = Vec::new();
        loop {
            let page = reference.read(&from, Witness::First).await?;
            for live in &page.keys {
                while let Some(own) = self.next_if(|own| own.key < live.key).await? {
                    self.judge(reference, &page, Some(&own), None).await?;
                }
                let own = self.next_if(|own| own.key == live.key).await?;
                self.judge(reference, &page, own.as_ref(), Some(live)).await?;
            }
            if let Some(last) = page.keys.last().filter(|_| page.more) {
                from = [&last.key[..], &[0]].concat();
                continue;
            }
            while let Some(own) = self.next_if(|_| true).await? {
                self.judge(reference, &page, Some(&own), None).await?;
            }
            return Ok(self.counts);
        }
    }

    async fn next_if(
        &mut self,
        is_due: impl FnOnce(&Fingerprint) -> bool,
    ) -> Result<Option<Fingerprint>, Failure> {
        if self.page.is_empty() {
            let page = self
                .pages
                .next()
                .await
                .map_err(Failure::undecided("cannot read the restored etcd"))?;
            self.page = page.into_iter().flatten().map(Fingerprint::from).collect();
        }
        let next = self.page.pop_front_if(|own| is_due(own));
        self.counts.keys += u64::from(next.is_some());
        Ok(next)
    }

    /// A difference counts only if a second member confirms it: the first one may be corrupt.
    async fn judge(
        &mut self,
        reference: &Reference<'_>,
        page: &Fingerprints,
        own: Option<&Fingerprint>,
        live: Option<&Fingerprint>,
    ) -> Result<(), Failure> {
        let found = finding(own, live, page.is_present, reference.revision);
        self.counts.compared += u64::from(found == Finding::Same);
        let (Finding::Differs(how), Some(Fingerprint { key, .. })) = (found, own.or(live)) else {
            return Ok(());
        };
        let second = Box::pin(reference.read(key, Witness::Second)).await?;
        let confirmed = second.keys.first().filter(|it| it.key == *key);
        let name: String = archive_reader::show_key(key).chars().take(SHOWN).collect();
        let difference = format!("at revision {} the key {name} {how}", reference.revision);
        Err(match finding(own, confirmed, second.is_present, reference.revision) {
            Finding::Same => Failure::Undecided(format!(
                "two members of the running etcd disagree about the key {name}; compare them with `etcdctl endpoint \
                 hashkv --cluster`"
            )),
            Finding::Unknown => Failure::Undecided(format!(
                "{difference}; etcd compacted that revision before a second member could confirm this"
            )),
            Finding::Differs(_) => Failure::Disproven(Blame::Backup, difference),
        })
    }
}

impl Reference<'_> {
    async fn read(&self, from: &[u8], witness: Witness) -> Result<Fingerprints, Failure> {
        let page = Box::pin(self.live.read(from, self.revision, witness)).await?;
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
