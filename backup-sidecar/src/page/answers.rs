//! Answers the page's questions in JSON. `backup-sidecar/ui/page/api.js` has the types. Nothing is written to the store.
//!
//! Each question lists the store again, because the sidecar merges the pieces of its log every few minutes.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, anyhow};
use archive::catalogue::Listed;
use archive_reader::{Backup, Reader, Target};
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::counting::{Counting, Counts};
use super::undo::{Keys, Undo};
use super::{query::Query, value};
use crate::clock;
use crate::terminal::output::merged;

/// Questions that read the log or a backup at the same time. The sidecar's pod has little memory.
const READERS: usize = 1;

pub(super) struct Answers {
    reader: Reader,
    undo: Undo,
    /// A folder for temporary files, or why there is none.
    scratch: Result<PathBuf, String>,
    counting: Counting,
    readers: Semaphore,
}

impl Answers {
    pub fn new(reader: Reader, undo: Undo, scratch: Result<PathBuf, String>) -> Self {
        let (counting, readers) = (Counting::default(), Semaphore::new(READERS));
        Self { reader, undo, scratch, counting, readers }
    }

    pub fn is_for_plugin(&self) -> bool {
        matches!(self.undo, Undo::Plugin(_))
    }

    /// Counts the log for as long as the page is served.
    pub async fn count(&self) {
        self.counting.run(&self.reader, self.scratch.as_deref()).await;
    }

    pub async fn overview(&self) -> anyhow::Result<Value> {
        let outline = Arc::new(self.reader.outline().await?);
        self.counting.update(outline.clone());
        let backups = &outline.catalog.backups;
        let cluster = backups.first().map(|backup| &backup.archive);
        Ok(json!({
            "cluster": cluster.map(|it| json!({"namespace": it.namespace(), "name": it.cluster()})),
            "store": self.reader.source().name(),
            "isPlugin": self.is_for_plugin(),
            "now": clock::now().as_second(),
            "logged": outline.logged(),
            "grain": self.counting.read(|counts| counts.activity.grain()),
            "restores": outline.restores(),
            "backups": backups.iter().map(|it| backup(it)).collect::<Value>(),
            "warnings": outline.warnings,
        }))
    }

    pub fn activity(&self, query: &Query) -> anyhow::Result<Value> {
        let (from, width, buckets) =
            (query.get("from")?, query.get("width")?, query.get("buckets")?);
        Ok(self.counting.read(|Counts { activity, problem, .. }| {
            let [counted, total] = activity.progress();
            let state =
                json!({"gaps": activity.gaps(), "counted": counted, "total": total, "problem": problem});
            merged(json!(activity.histogram(from, width, buckets)), state)
        }))
    }

    pub async fn keys(&self, query: &Query) -> anyhow::Result<Value> {
        let (seconds, prefix) = (query.get("from")?..query.get("to")?, query.key("prefix")?);
        let spans = self.counting.spans_between(&seconds).await?;
        let (_turn, outline) = (self.readers.acquire().await?, self.reader.outline().await?);
        let (only_deletions, scratch) = (query.get("deleted")?, self.scratch()?);
        Ok(json!(
            self.reader.changed_keys(&outline, &spans, &prefix, only_deletions, scratch).await?
        ))
    }

    pub async fn versions(&self, query: &Query) -> anyhow::Result<Value> {
        let (key, around) = (query.key("key")?, query.point()?);
        let spans = self.counting.read(|counts| counts.activity.spans_with(&key));
        let (_turn, outline) = (self.readers.acquire().await?, self.reader.outline().await?);
        Ok(json!(self.reader.versions(&outline, &spans, &key, &around, self.scratch()?).await?))
    }

    pub async fn value(&self, query: &Query) -> anyhow::Result<Value> {
        let (key, point) = (query.key("key")?, query.point()?);
        let (_turn, outline) = (self.readers.acquire().await?, self.reader.outline().await?);
        let found = self.reader.value(&outline, &key, &point, self.scratch()?).await?;
        Ok(json!(found.map(|found| value::shown(&found))))
    }

    pub async fn commands(&self, query: &Query) -> anyhow::Result<Value> {
        let outline = self.reader.outline().await?;
        let newest = outline.catalog.backups.first().context("the store has no backup any more")?;
        let cluster = newest.archive.cluster();
        if query.has("backup") {
            let backup = outline.catalog.by_id(query.get("backup")?)?;
            let at = Target::new(Some(backup.id), None);
            return Ok(json!({"putBack": null, "restore": self.undo.restore(cluster, at)}));
        }
        let keys = if query.has("key") {
            Keys::One(query.key("key")?)
        } else {
            Keys::Below { prefix: query.key("prefix")?, only_missing: query.get("deleted")? }
        };
        let at = self.reader.target(&outline, &query.point()?).await?;
        let put_back = self.undo.put_back(cluster, &keys, at);
        Ok(json!({"putBack": put_back, "restore": self.undo.restore(cluster, at)}))
    }

    fn scratch(&self) -> anyhow::Result<&Path> {
        self.scratch.as_deref().map_err(|problem| anyhow!(problem.clone()))
    }
}

fn backup(backup: &Backup) -> Value {
    let drills = backup.listed.iter().flat_map(Listed::drills);
    let drill = |(time, passed): (jiff::Timestamp, bool)| json!({"time": time.as_second(), "passed": passed});
    json!({
        "id": backup.stored.id,
        "time": backup.id.start().as_second(),
        "revision": backup.id.revision(),
        "size": backup.stored.stored_size,
        "reason": backup.stored.reason,
        "problem": backup.stored.damaged,
        "drills": drills.map(drill).collect::<Value>(),
    })
}
