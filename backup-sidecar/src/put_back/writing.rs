//! Writes and deletes keys in transactions. Skips keys that have changed since the comparison.
//!
//! etcd does not tell its limits on requests, so a refused transaction is halved until it fits or has one key.

use std::sync::Arc;

use anyhow::Context;
use archive_reader::{Keyspace, Selection, Sorted, Sorter};
use etcd::MemberClient;
use tokio::sync::mpsc;

use super::difference::Difference;
use crate::reading::moment::blocking;
use crate::terminal::progress::Bar;

/// By default etcd limits a transaction to 128 operations and 1.5 MiB.
const MOST: usize = 100;
const LARGEST: usize = 1 << 20;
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

/// A difference with the value to write.
type Edit = (Difference, Vec<u8>);

/// A transaction contains the key three times: in the comparison, in the write, and in the read that detects a change.
fn size((difference, value): &Edit) -> usize {
    3 * difference.key.len() + value.len()
}

/// Applies the differences: first the writes, then the deletions.
pub(super) async fn write(
    keyspace: Arc<Keyspace>,
    client: &MemberClient,
    differences: &mut Sorted,
    is_quiet: bool,
) -> anyhow::Result<Done> {
    let bar = Bar::keys("writing", Some(differences.count()), is_quiet);
    let (changed, refused) = (Sorter::default(), Sorter::default());
    let mut writer =
        Writer { client, most: MOST, largest: LARGEST, written: 0, deleted: 0, changed, refused };
    let ((send, mut edits), all) = (mpsc::channel(AHEAD), Difference::all(differences)?);
    let reading = blocking(move || read(&keyspace, all, &send));
    let writing = async {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while let Some(edit) = edits.recv().await {
            if batch.len() >= writer.most || bytes + size(&edit) > writer.largest {
                bar.add(batch.len());
                writer.commit(std::mem::take(&mut batch)).await?;
                bytes = 0;
            }
            bytes += size(&edit);
            batch.push(edit);
        }
        writer.commit(batch).await
    };
    let outcome = tokio::try_join!(reading, writing);
    let Writer { written, deleted, changed, refused, .. } = writer;
    outcome.with_context(|| {
        format!(
            "put-back stopped after writing {written} keys and deleting {deleted}; run it again"
        )
    })?;
    Ok(Done { written, deleted, changed: changed.finish()?, refused: refused.finish()? })
}

/// Sends the writes in the order of the database, which is read once for their values, and then the deletions.
fn read(
    keyspace: &Keyspace,
    differences: impl Iterator<Item = anyhow::Result<Difference>>,
    send: &mpsc::Sender<Edit>,
) -> anyhow::Result<()> {
    let (mut writes, mut deletions) = (Sorter::default(), Sorter::default());
    for difference in differences {
        let difference = difference?;
        let sorter = if difference.deletes() { &mut deletions } else { &mut writes };
        sorter.push(&difference.facts(), &difference.key)?;
    }
    let sorted = |sorter: Sorter| {
        let decode = |(facts, key): (Vec<u8>, _)| Difference::new(key, &facts);
        anyhow::Ok(sorter.finish()?.entries()?.map(move |entry| decode(entry?)).peekable())
    };
    let (mut writes, deletions) = (sorted(writes)?, sorted(deletions)?);
    if writes.peek().is_some() {
        keyspace.records(&Selection::new(Vec::new(), vec![Vec::new()]), |record| {
            let row = [record.mod_revision, record.sub_revision];
            let is_next = |it: &Difference| it.row == row && it.key == record.key;
            if let Some(Ok(difference)) = writes.next_if(|it| it.as_ref().is_ok_and(is_next)) {
                // The receiver is gone only after a failure.
                drop(send.blocking_send((difference, record.value)));
            }
            Ok(())
        })?;
    }
    anyhow::ensure!(
        writes.next().transpose()?.is_none(),
        "a value is missing in the temporary database"
    );
    for deletion in deletions {
        drop(send.blocking_send((deletion?, Vec::new())));
    }
    Ok(())
}

struct Writer<'a> {
    client: &'a MemberClient,
    /// The limits of a transaction, as far as they are known.
    most: usize,
    largest: usize,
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

impl Writer<'_> {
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
                    Some(why) => self.refused.push(&edit.0.key, why.to_string().as_bytes())?,
                    None => {}
                }
                continue;
            }
            match refusal {
                Refusal::TooMany => self.most = batch.len() / 2,
                Refusal::TooLarge => self.largest = batch.iter().map(size).sum::<usize>() / 2,
                Refusal::OfOneKey => {}
            }
            let second = batch.split_off(batch.len() / 2);
            batches.extend([second, batch]);
        }
        Ok(())
    }

    /// If keys have changed since the comparison, retries without those keys.
    async fn transact(&mut self, batch: &mut Vec<Edit>) -> anyhow::Result<()> {
        while !batch.is_empty() {
            let mut transaction = self.client.transaction();
            for (it, value) in &*batch {
                if it.deletes() {
                    transaction.delete(&it.key, it.present);
                } else {
                    transaction.put_leased(&it.key, value, it.lease, it.present);
                }
            }
            let changed = transaction.commit().await?;
            if changed.is_empty() {
                batch.drain(..).for_each(|(it, _)| self.count(&it));
            }
            batch.retain(|(it, _)| !changed.contains(&it.key));
            changed.iter().try_for_each(|key| self.changed.push(key, &[]))?;
        }
        Ok(())
    }

    /// Writes a key that fits into a plain request and into no transaction. A change by a client cannot be excluded
    /// then, so it is looked for before and after the write.
    async fn alone(&mut self, (it, value): &Edit) -> anyhow::Result<()> {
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
