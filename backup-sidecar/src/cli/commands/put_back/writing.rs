//! Writes and deletes keys in transactions. Skips keys that have changed since the comparison.

use std::collections::HashMap;

use anyhow::Context;
use etcd::MemberClient;
use tokio::sync::mpsc;

use super::{super::state::State, difference::Difference};

/// By default etcd limits a transaction to 128 operations and 1.5 MiB.
const MOST: usize = 100;
const LARGEST: usize = 1 << 20;
/// Values that are read ahead. Each has 1.5 MiB at most, unless `--max-request-bytes` of etcd is higher.
const AHEAD: usize = 8;

/// The result of the writes and deletions.
#[derive(Default)]
pub(super) struct Done {
    pub written: usize,
    pub deleted: usize,
    /// The keys that were skipped because they have changed since the comparison.
    pub changed: Vec<Vec<u8>>,
}

struct Edit {
    key: Vec<u8>,
    /// `None` deletes the key.
    value: Option<Vec<u8>>,
    /// The key's mod revision at the time of the comparison.
    seen: i64,
}

impl Edit {
    /// A transaction contains the key three times: in the comparison, in the write, and in the read that detects a
    /// change.
    fn size(&self) -> usize {
        3 * self.key.len() + self.value.as_ref().map_or(0, Vec::len)
    }
}

/// Applies the differences: first the writes, then the deletions.
pub(super) async fn write(
    state: &State,
    client: &MemberClient,
    differences: &[Difference],
) -> anyhow::Result<Done> {
    let mut writer = Writer { client, batch: Vec::new(), done: Done::default() };
    let written = writer.write_all(state, differences).await;
    written.with_context(|| {
        let Done { written, deleted, .. } = &writer.done;
        format!(
            "put-back stopped after writing {written} keys and deleting {deleted}; run it again"
        )
    })?;
    Ok(writer.done)
}

struct Writer<'a> {
    client: &'a MemberClient,
    batch: Vec<Edit>,
    done: Done,
}

impl Writer<'_> {
    async fn write_all(&mut self, state: &State, differences: &[Difference]) -> anyhow::Result<()> {
        let written = differences
            .iter()
            .filter_map(|it| Some((it.key.clone(), (it.then.as_ref()?.revision, it.present))));
        let written: HashMap<_, _> = written.collect();
        let (send, mut edits) = mpsc::channel(AHEAD);
        let reading = state.fold((), move |(), record| {
            let wanted = written.get(&record.key).filter(|(then, _)| *then == record.mod_revision);
            if let Some((_, seen)) = wanted.filter(|_| !record.is_deletion) {
                // The receiver is gone only after a failure.
                let edit = Edit { key: record.key, value: Some(record.value), seen: *seen };
                drop(send.blocking_send(edit));
            }
        });
        let writing = async {
            while let Some(edit) = edits.recv().await {
                self.add(edit).await?;
            }
            anyhow::Ok(())
        };
        tokio::try_join!(reading, writing)?;
        for it in differences.iter().filter(|it| it.then.is_none()) {
            self.add(Edit { key: it.key.clone(), value: None, seen: it.present }).await?;
        }
        self.commit().await
    }

    async fn add(&mut self, edit: Edit) -> anyhow::Result<()> {
        let size = self.batch.iter().map(Edit::size).sum::<usize>() + edit.size();
        if self.batch.len() >= MOST || size > LARGEST {
            self.commit().await?;
        }
        self.batch.push(edit);
        Ok(())
    }

    /// Commits the batch. If keys have changed since the comparison, retries without those keys.
    async fn commit(&mut self) -> anyhow::Result<()> {
        while !self.batch.is_empty() {
            let mut transaction = self.client.transaction();
            for Edit { key, value, seen } in &self.batch {
                match value {
                    Some(value) => transaction.put(key, value, *seen),
                    None => transaction.delete(key, *seen),
                }
            }
            let changed = transaction.commit().await?;
            if changed.is_empty() {
                let written = self.batch.iter().filter(|edit| edit.value.is_some()).count();
                self.done.written += written;
                self.done.deleted += self.batch.len() - written;
                self.batch.clear();
            }
            self.batch.retain(|edit| !changed.contains(&edit.key));
            self.done.changed.extend(changed);
        }
        Ok(())
    }
}
