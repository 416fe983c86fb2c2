//! Asks the running etcd whether objects were deleted after the last stored revision.

use std::collections::HashMap;

use etcd::MemberClient;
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
        let mut seen = self.stored;
        if seen >= present {
            return Ok(());
        }
        let mut watch = client.watch(seen + 1).await?;
        while seen < present {
            for revision in timeout(READ_TIMEOUT, watch.next()).await?? {
                seen = revision.revision;
                for change in revision.changes.iter().filter(|change| change.deletes) {
                    let (key, _) = change.key_and_value()?;
                    for named in all.iter().filter(|named| named.contains(&key)) {
                        *self.deletions.entry(named.text.clone()).or_default() += 1;
                    }
                }
            }
        }
        Ok(())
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
