//! Writes and deletes keys in transactions. Skips keys that have changed since the comparison.
//!
//! etcd does not tell its limits on requests, so a refused transaction is halved until it fits or has one key. A
//! family of Kubernetes objects is split only if it does not fit into a transaction of its own.

use std::sync::Arc;

use anyhow::Context;
use archive_reader::{Keyspace, Sorted, Sorter};
use etcd::MemberClient;
use tokio::sync::mpsc;

use super::difference::Difference;
use super::edit::{self, Edit};
use super::objects::Objects;
use crate::reading::moment::blocking;
use crate::terminal::progress::Bar;

/// The usual limits of a transaction.
const MOST: usize = 100;
const LARGEST: usize = 1 << 20;
/// The limits for one family. By default etcd limits a transaction to 128 operations and 1.5 MiB.
const MOST_OF_FAMILY: usize = 128;
const LARGEST_FAMILY: usize = (1536 - 8) << 10;
/// Values that are read ahead. Each has 1.5 MiB at most, unless `--max-request-bytes` of etcd is higher.
const AHEAD: usize = 8;

/// The result of the writes and deletions.
pub(super) struct Done {
    pub written: u64,
    pub deleted: u64,
    /// The keys that were skipped because they have changed since the comparison.
    pub changed: Sorted,
    /// The keys that etcd refused, each with the reason.
    pub refused: Sorted,
}

impl Done {
    /// Nothing was done.
    pub fn new() -> anyhow::Result<Self> {
        let [changed, refused] = [Sorter::default().finish()?, Sorter::default().finish()?];
        Ok(Self { written: 0, deleted: 0, changed, refused })
    }
}

/// Applies the differences: first the writes of other keys, then `objects` in their order, then the deletions.
pub(super) async fn write(
    keyspace: Arc<Keyspace>,
    client: &MemberClient,
    differences: &mut Sorted,
    objects: &mut Objects,
    is_quiet: bool,
) -> anyhow::Result<Done> {
    let bar = Bar::keys("writing", Some(differences.count()), is_quiet);
    let mut writer = Writer::new(client);
    let (send, mut edits) = mpsc::channel(AHEAD);
    let all = Difference::all(differences)?;
    let has_objects = objects.count() > 0;
    let has_only_objects = objects.count() == differences.count();
    let objects = objects.edits()?;
    let reading = blocking(move || {
        // The receiver is gone only after a failure.
        let send = |edit| drop(send.blocking_send(edit));
        let mut deletions = Sorter::default();
        if !has_only_objects {
            let all = all.map(|difference| {
                let difference = difference?;
                if difference.deletes() {
                    deletions.push(&difference.encode(), &difference.key)?;
                }
                Ok(difference)
            });
            edit::read_writes(&keyspace, all, |edit| {
                if !(has_objects && kube_objects::is_object(&edit.value)) {
                    send(edit);
                }
                Ok(())
            })?;
        }
        for edit in objects {
            send(edit?);
        }
        for entry in deletions.finish()?.entries()? {
            let (facts, key) = entry?;
            send(Edit::new(Difference::new(key, &facts)?, Vec::new()));
        }
        Ok(())
    });
    let writing = async {
        while let Some(edit) = edits.recv().await {
            bar.add(writer.add(edit).await?);
        }
        writer.flush().await
    };
    let outcome = tokio::try_join!(reading, writing);
    let Writer { written, deleted, .. } = writer;
    outcome.with_context(|| {
        format!(
            "put-back stopped after writing {written} keys and deleting {deleted}; run it again"
        )
    })?;
    writer.finish()
}

pub(super) struct Writer<'a> {
    client: &'a MemberClient,
    /// The limits of a transaction, as far as they are known.
    most: usize,
    largest: usize,
    /// The next transaction, and its size.
    batch: Vec<Edit>,
    bytes: usize,
    written: u64,
    deleted: u64,
    changed: Sorter,
    refused: Sorter,
}

/// Why etcd refuses a request that it would refuse again.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Refusal {
    TooMany,
    TooLarge,
    /// A permission or a lease is missing.
    OfOneKey,
}

/// etcd's texts are part of its interface (`api/v3rpc/rpctypes/error.go`). gRPC refuses far larger requests itself.
fn refusal(error: &etcd::Error) -> Option<Refusal> {
    let (etcd::Error::Other { message, .. } | etcd::Error::AuthRequired(message)) = error else {
        return None;
    };
    let has = |words: &[&str]| words.iter().any(|word| message.contains(word));
    [
        (has(&["too many operations"]), Refusal::TooMany),
        (has(&["request is too large", "larger than max"]), Refusal::TooLarge),
        (has(&["permission denied", "lease not found"]), Refusal::OfOneKey),
    ]
    .into_iter()
    .find_map(|(applies, refusal)| applies.then_some(refusal))
}

/// Where a refused transaction is split: between the two families that are nearest to its middle, if it has several.
fn middle(batch: &[Edit]) -> usize {
    let half = batch.len() / 2;
    let pairs = batch.iter().zip(batch.iter().skip(1)).zip(1_usize..);
    let borders = pairs.filter(|((one, next), _)| !one.is_related_to(next));
    borders.map(|(_, index)| index).min_by_key(|index| index.abs_diff(half)).unwrap_or(half)
}

impl<'a> Writer<'a> {
    pub fn new(client: &'a MemberClient) -> Self {
        Self {
            client,
            most: MOST_OF_FAMILY,
            largest: LARGEST_FAMILY,
            batch: Vec::new(),
            bytes: 0,
            written: 0,
            deleted: 0,
            changed: Sorter::default(),
            refused: Sorter::default(),
        }
    }

    /// Returns the number of earlier edits that it has committed to make room.
    pub async fn add(&mut self, edit: Edit) -> anyhow::Result<usize> {
        let before = self.batch.len();
        if !self.has_room(&edit, self.most.min(MOST), self.largest.min(LARGEST)) {
            let family = self.batch.iter().rev().take_while(|it| it.is_related_to(&edit)).count();
            self.commit_first(before - family).await?;
        }
        if !self.has_room(&edit, self.most, self.largest) {
            self.flush().await?;
        }
        let committed = before - self.batch.len();
        self.bytes += edit.size();
        self.batch.push(edit);
        Ok(committed)
    }

    pub async fn flush(&mut self) -> anyhow::Result<()> {
        self.commit_first(self.batch.len()).await
    }

    /// Call [`Self::flush`] first.
    pub fn finish(self) -> anyhow::Result<Done> {
        let Self { written, deleted, changed, refused, .. } = self;
        Ok(Done { written, deleted, changed: changed.finish()?, refused: refused.finish()? })
    }

    fn has_room(&self, edit: &Edit, most: usize, largest: usize) -> bool {
        self.batch.len() < most && self.bytes + edit.size() <= largest
    }

    async fn commit_first(&mut self, count: usize) -> anyhow::Result<()> {
        let first: Vec<_> = self.batch.drain(..count).collect();
        self.bytes -= first.iter().map(Edit::size).sum::<usize>();
        self.commit(first).await
    }

    async fn commit(&mut self, batch: Vec<Edit>) -> anyhow::Result<()> {
        let mut batches = vec![batch];
        while let Some(mut batch) = batches.pop() {
            let Err(error) = self.transact(&mut batch).await else { continue };
            let Some(refusal) = error.downcast_ref().and_then(refusal) else { return Err(error) };
            if let [edit] = batch.as_slice() {
                let why = if refusal == Refusal::OfOneKey {
                    Some(error)
                } else {
                    self.alone(edit).await.err()
                };
                match why {
                    Some(why) if why.downcast_ref().and_then(self::refusal).is_none() => {
                        return Err(why);
                    }
                    Some(why) => self.refused.push(edit.key(), why.to_string().as_bytes())?,
                    None => {}
                }
                continue;
            }
            match refusal {
                Refusal::TooMany => self.most = batch.len() / 2,
                Refusal::TooLarge => self.largest = batch.iter().map(Edit::size).sum::<usize>() / 2,
                Refusal::OfOneKey => {}
            }
            let second = batch.split_off(middle(&batch));
            batches.extend([second, batch]);
        }
        Ok(())
    }

    /// If keys have changed since the comparison, retries without those keys.
    async fn transact(&mut self, batch: &mut Vec<Edit>) -> anyhow::Result<()> {
        while !batch.is_empty() {
            let mut transaction = self.client.transaction();
            for Edit { difference: it, value, .. } in &*batch {
                if it.deletes() {
                    transaction.delete(&it.key, it.present);
                } else {
                    transaction.put_leased(&it.key, value, it.lease, it.present);
                }
            }
            let changed = transaction.commit().await?;
            if changed.is_empty() {
                batch.drain(..).for_each(|it| self.count(&it.difference));
                fault::point("mid-put-back");
            }
            batch.retain(|it| !changed.contains(&it.difference.key));
            changed.iter().try_for_each(|key| self.changed.push(key, &[]))?;
        }
        Ok(())
    }

    /// Writes a key that fits into a plain request and into no transaction. A change by a client cannot be excluded
    /// then, so it is looked for before and after the write.
    async fn alone(&mut self, Edit { difference: it, value, .. }: &Edit) -> anyhow::Result<()> {
        let client = self.client;
        let is_unchanged = async |revision| {
            let found = client.get_at(&it.key, revision).await?;
            anyhow::Ok(found.map_or(0, |found| found.mod_revision) == it.present)
        };
        if !is_unchanged(0).await? {
            return Ok(self.changed.push(&it.key, &[])?);
        }
        if it.deletes() {
            client.delete(&it.key).await?;
        } else {
            let before = client.put_leased(&it.key, value, it.lease).await? - 1;
            if !is_unchanged(before).await? {
                let why = format!(
                    "it overwrote a client's change, which is still available at revision {before}"
                );
                return Ok(self.refused.push(&it.key, why.as_bytes())?);
            }
        }
        self.count(it);
        Ok(())
    }

    fn count(&mut self, difference: &Difference) {
        *if difference.deletes() { &mut self.deleted } else { &mut self.written } += 1;
    }
}
