//! Answers the page's questions in JSON. `backup-sidecar/ui/page/api.js` has the types. Nothing is written to the store.
//!
//! Each question lists the store again, because the sidecar merges the pieces of its log every few minutes.

use std::sync::Arc;

use anyhow::{Context, anyhow};
use archive::formats::layout::{ArchivePath, OUTSIDE_KUBERNETES};
use archive::listing::catalogue::Listed;
use archive_reader::{
    Backup, Burst, Catalog, KeyQuestion, Point, Reader, Scratch, Target, parse_key,
};
use encryption::AtRest;
use kube_objects::Names;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::counting::{Counting, Counts};
use super::measuring::Measuring;
use super::query::{Query, backup_name, find_backup};
use super::undo::{Keys, Undo};
use super::value;
use crate::clock;
use crate::error::Usage;
use crate::put_back::Revisions;
use crate::reading::usage::Question;
use crate::terminal::output::merged;

/// Questions that read the log or a backup at the same time. The sidecar's pod has little memory.
const READERS: usize = 1;
/// How far a burst is followed on each side of the tallest bar.
const BURST_SECONDS: i64 = 600;
/// The groups of keys that are drawn as bars.
const BARS: usize = 200;

pub(super) struct Answers {
    reader: Reader,
    /// `None` for a snapshot file.
    undo: Option<Undo>,
    /// The value of --cluster.
    cluster: Option<String>,
    at_rest: AtRest,
    /// One for each --etcd-prefix.
    names: Vec<Names>,
    /// A folder for temporary files, or why there is none.
    scratch: Result<Scratch, String>,
    counting: Counting,
    measuring: Measuring,
    readers: Semaphore,
}

impl Answers {
    pub fn new(
        reader: Reader,
        undo: Option<Undo>,
        cluster: Option<String>,
        at_rest: AtRest,
        names: Vec<Names>,
        scratch: Result<Scratch, String>,
    ) -> Self {
        let (counting, readers) = (Counting::default(), Semaphore::new(READERS));
        let measuring = Measuring::new(names.clone());
        Self { reader, undo, cluster, at_rest, names, scratch, counting, measuring, readers }
    }

    pub fn is_for_plugin(&self) -> bool {
        self.undo.as_ref().is_some_and(Undo::is_plugin)
    }

    /// Counts the log for as long as the page is served.
    pub async fn count(&self) {
        self.counting.run(&self.reader, self.scratch.as_ref()).await;
    }

    pub async fn overview(&self) -> anyhow::Result<Value> {
        let outline = Arc::new(self.reader.outline().await?);
        self.counting.update(outline.clone());
        let backups = &outline.catalog.backups;
        let cluster = backups.first().map(|backup| &backup.archive);
        let name = cluster.map(ArchivePath::cluster).or(self.cluster.as_deref()).unwrap_or("NAME");
        let namespace = cluster.map_or(OUTSIDE_KUBERNETES, ArchivePath::namespace);
        let undo = self.undo.as_ref().map(|undo| undo.with_namespace(namespace));
        Ok(json!({
            "backUp": undo.as_ref().map(|undo| undo.back_up(name)),
            "follow": undo.and_then(|undo| undo.follow(name)),
            "cluster": cluster.map(|it| json!({"namespace": it.namespace(), "name": it.cluster()})),
            "store": self.reader.source().name(),
            "isPlugin": self.is_for_plugin(),
            "isInstallation": self.undo.as_ref().is_some_and(Undo::is_installation),
            "isFile": self.undo.is_none(),
            "now": clock::now().as_second(),
            "logged": outline.logged(),
            "grain": self.counting.read(|counts| counts.activity.grain()),
            "restores": outline.restores(),
            "backups": backups.iter().map(|it| backup(&outline.catalog, it)).collect::<Value>(),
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
        let question = KeyQuestion {
            prefix,
            only_deletions: query.get("deleted")?,
            limit: query.get("limit")?,
        };
        let found = self.reader.changed_keys(&outline, &spans, question, self.scratch()?).await?;
        let leased: Vec<_> = self.counting.read(|Counts { activity, .. }| {
            let keys = found.groups.iter().filter(|group| group.is_key).map(|group| &group.path);
            keys.filter(|key| activity.had_lease(&parse_key(key.as_bytes()))).collect()
        });
        Ok(merged(json!(found), json!({"leased": leased})))
    }

    /// The largest burst of deletions that is going on in some seconds.
    pub async fn burst(&self, query: &Query) -> anyhow::Result<Value> {
        let (from, to): (i64, i64) = (query.get("from")?, query.get("to")?);
        let around = from.saturating_sub(BURST_SECONDS)..to.saturating_add(BURST_SECONDS);
        let spans = self.counting.spans_between(&around).await?;
        let (_turn, outline) = (self.readers.acquire().await?, self.reader.outline().await?);
        let mut bursts = self.reader.deletions(&outline, &spans, self.scratch()?).await?;
        bursts.retain(|burst| burst.seconds[0] < to && from <= burst.seconds[1]);
        // Routine deletions add up too, but mostly outside those seconds.
        let inside = |burst: &&Burst| {
            let [first, last] = burst.seconds;
            burst.count() * (last + 1).min(to).abs_diff(first.max(from))
                / (last + 1).abs_diff(first)
        };
        let found = |burst: &Burst| {
            let prefix = if burst.is_key { String::new() } else { burst.prefix() };
            json!({"from": burst.seconds[0], "to": burst.seconds[1] + 1, "prefix": prefix})
        };
        Ok(json!(bursts.iter().max_by_key(inside).map(found)))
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
        Ok(json!(found.map(|found| value::shown(&self.at_rest, &key, &found))))
    }

    pub async fn usage(&self, query: &Query) -> anyhow::Result<Value> {
        let optional = |name: &str| query.has(name).then(|| query.key(name)).transpose();
        let question = Question {
            by: query.has("by").then(|| query.choice("by")).transpose()?,
            prefix: optional("prefix")?.unwrap_or_default(),
            resource: optional("resource")?,
            namespace: optional("namespace")?,
            top: BARS,
        };
        let backup = query.get("backup")?;
        let _turn = self.readers.acquire().await?;
        Ok(json!(
            self.measuring.report(&self.reader, backup, question, self.scratch()?.path()).await?
        ))
    }

    pub async fn commands(&self, query: &Query) -> anyhow::Result<Value> {
        let no_log = || Usage("a snapshot file has no changes to undo".into());
        let undo = self.undo.as_ref().ok_or_else(no_log)?;
        let outline = self.reader.outline().await?;
        let newest = outline.catalog.backups.first().context("the store has no backup any more")?;
        let cluster = newest.archive.cluster();
        let undo_for = |at: Target, uid: &str| {
            let is_shared = at.backup.is_some_and(|id| outline.catalog.by_id(id).is_err());
            undo.with_uid(is_shared.then_some(uid))
        };
        if query.has("backup") {
            let backup = find_backup(&outline.catalog, &query.get::<String>("backup")?)?;
            let at = Target::new(Some(backup.id), None);
            let undo = undo_for(at, backup.archive.uid());
            return Ok(
                json!({"object": null, "putBack": null, "restore": undo.restore(cluster, at)}),
            );
        }
        let is_deletion = query.get("deleted")?;
        let keys = if query.has("key") {
            Keys::One { key: query.key("key")?, overwrites: query.get("overwrites")? }
        } else {
            Keys::Below { prefix: query.key("prefix")?, only_deletions: is_deletion }
        };
        let object = match &keys {
            Keys::One { key, .. } if is_deletion => undo.deleted(cluster, &self.names, key),
            _ => None,
        };
        let revisions: Revisions = query.get("revisions")?;
        let point = Point::new(&query.get::<String>("history")?, revisions.first - 1);
        let at = self.reader.target(&outline, &point).await?;
        let undo = undo_for(at, outline.archive_of(&point)?.uid());
        let put_back = undo.revert(cluster, &keys, revisions, at.backup);
        Ok(json!({"object": object, "putBack": put_back, "restore": undo.restore(cluster, at)}))
    }

    fn scratch(&self) -> anyhow::Result<&Scratch> {
        self.scratch.as_ref().map_err(|problem| anyhow!(problem.clone()))
    }
}

fn backup(catalog: &Catalog, backup: &Backup) -> Value {
    let drills = backup.listed.iter().flat_map(Listed::drills);
    let drill = |(time, passed): (jiff::Timestamp, bool)| json!({"time": time.as_second(), "passed": passed});
    json!({
        "id": backup_name(catalog, backup),
        "time": backup.id.start().as_second(),
        "revision": backup.id.revision(),
        "size": backup.stored.stored_size,
        "reason": backup.stored.reason,
        "problem": backup.stored.damaged,
        "drills": drills.map(drill).collect::<Value>(),
    })
}
