//! Asks the running etcd for its changes after the last stored revision.

use std::collections::HashMap;

use anyhow::Context;
use etcd::MemberClient;
use snapshot::{Record, build::Change};
use tokio::time::timeout;

use super::live::READ_TIMEOUT;
use crate::reading::selection::objects::Named;

pub(super) struct Unstored {
    stored: u64,
    /// The number of deletions, by the object's name on the command line.
    deletions: HashMap<String, usize>,
    /// False if etcd has compacted these revisions, or has too many of them.
    is_complete: bool,
}

impl Unstored {
    pub async fn read(client: &MemberClient, stored: u64, all: &[Named]) -> Self {
        let mut unstored = Self { stored, deletions: HashMap::new(), is_complete: false };
        unstored.is_complete = Box::pin(unstored.count(client, all)).await.is_ok();
        unstored
    }

    async fn count(&mut self, client: &MemberClient, all: &[Named]) -> anyhow::Result<()> {
        let present = client.moment(READ_TIMEOUT).await?.revision;
        replay(client, self.stored, present, |record| {
            for named in
                all.iter().filter(|named| record.is_deletion && named.contains(&record.key))
            {
                *self.deletions.entry(named.text.clone()).or_default() += 1;
            }
            Ok(())
        })
        .await
    }

    pub fn deletions(&self, named: &Named) -> usize {
        self.deletions.get(&named.text).copied().unwrap_or_default()
    }

    /// Why the last stored deletion may not be the last one.
    pub fn doubt(&self) -> Option<String> {
        (!self.is_complete).then(|| {
            format!(
                "the changes after revision {} are not stored, and cannot be read from etcd; if the objects were \
                 deleted again since, these are older versions",
                self.stored
            )
        })
    }
}

/// Calls `visit` with each change of the running etcd after one revision, at least up to another.
pub(super) async fn replay(
    client: &MemberClient,
    mut seen: u64,
    until: u64,
    mut visit: impl FnMut(Record) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    if seen >= until {
        return Ok(());
    }
    let mut watch = client.watch(seen + 1).await?;
    while seen < until {
        for changed in timeout(READ_TIMEOUT, watch.next()).await?? {
            seen = changed.revision;
            for change in changed.changes {
                let row = Change {
                    revision: seen,
                    sub: 0,
                    deletes: change.deletes,
                    value: change.stored,
                };
                visit(row.record().context("etcd has sent a change that cannot be read")?)?;
            }
        }
    }
    Ok(())
}
