//! Fills etcd with the history of one key, which the ledger does not read.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Asked` | If old revisions fill etcd, the status offers a compaction. One answer makes the cluster ready again |

use anyhow::{Context, Result};
use serde_json::json;

use super::{
    settle::{LIMIT, NOTICE},
    view::View,
    world::World,
};
use crate::rules::Rule;

const COMPACT: &str = "compact";
/// So many values are twice the quota.
const WRITES: usize = 160;
const VALUE: usize = 200_000;

impl World<'_> {
    /// Is skipped unless the cluster is ready, and no fault remains. The small quota stays.
    pub async fn fill(&mut self) -> Result<bool> {
        if !self.come_to_rest().await? || !self.look().await?.is_ready() {
            return Ok(false);
        }
        let mut etcd = self.spec["etcd"].clone();
        etcd["quotaBackendBytes"] = json!("16Mi");
        if self.specify("etcd", etcd).await? {
            self.begin_work();
            Box::pin(self.settle()).await?;
        }
        self.note_fault();
        let is_asked = |view: &View| view.choice(COMPACT).is_some();
        let is_decided = |view: &View| is_asked(view) || view.is_ready();
        // The operator first makes what room it can, and etcd then accepts some more writes.
        for _ in 0..5 {
            let mut client = self.observe().await?.context("etcd does not answer")?;
            for _ in 0..WRITES {
                if client.put("fill", vec![7; VALUE], None).await.is_err() {
                    break;
                }
            }
            self.observe().await?;
            self.await_view(NOTICE, |view| !view.is_ready()).await?;
            let Some(view) = self.await_view(LIMIT, is_decided).await? else { break };
            let Some(choice) = view.choice(COMPACT) else { continue };
            self.answer(choice).await?;
            if self.await_view(LIMIT, View::is_ready).await?.is_none() {
                return self.fail(Rule::Asked, "room", "the compaction has not ended the outage");
            }
            return Ok(true);
        }
        self.fail(Rule::Asked, "full", "old revisions fill etcd, but no compaction is offered")
    }
}
