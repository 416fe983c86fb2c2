//! Checks that the written objects stay, and writes those once more that the garbage collector has deleted.
//!
//! The collector watches each kind separately, so it can see a dependent before its owner even if one transaction
//! wrote both. Each round reads all objects, and a watch only decides whether another round is needed.

use std::collections::HashSet;
use std::time::Duration;

use etcd::{KeyValue, MemberClient, WatchEnd};
use futures::future::try_join_all;
use kube_objects::Metadata;
use tokio::time::{Instant, sleep, timeout_at};

use super::findings::{Collector, Findings};
use super::kubernetes::{Id, Kubernetes};
use super::live::READ_TIMEOUT;
use super::objects::{Object, Objects};
use super::prerequisites::Prerequisites;
use super::writing::Writer;
use crate::terminal::progress::Bar;

const LONGEST: Duration = Duration::from_mins(1);
/// Between rounds, so that the collector has seen an owner before its dependents are written again.
const PAUSE: Duration = Duration::from_secs(1);
/// Objects that are read at once.
const AT_ONCE: usize = 16;

pub(super) struct Settled {
    pub lost: Findings,
    /// The number of objects that were checked.
    pub checked: usize,
    pub rewritten: u64,
    pub waited: Duration,
}

/// Waits until none of the written objects and their surviving dependents has been deleted for `quiet`. The
/// objects in `not_back` are not checked.
pub(super) async fn check(
    client: &MemberClient,
    [objects, survivors]: [&mut Objects; 2],
    not_back: &HashSet<Id>,
    quiet: Duration,
    is_quiet: bool,
) -> anyhow::Result<Settled> {
    let _bar = Bar::new("checking that the objects stay", is_quiet);
    let mut watched: HashSet<Id> = HashSet::new();
    for edit in objects.edits()?.chain(survivors.edits()?) {
        watched.extend(Some(Id::of(edit?.key())).filter(|id| !not_back.contains(id)));
    }
    let kubernetes = objects.kubernetes.clone();
    let written = client.moment(READ_TIMEOUT).await?.revision.cast_signed();
    fault::point("before-settle");
    let retried = HashSet::new();
    let mut check = Check { client, kubernetes: &kubernetes, watched, written, retried };
    let start = Instant::now();
    let mut deadline: Option<Instant> = None;
    let mut rewritten = 0;
    loop {
        let is_last = deadline.is_some_and(|deadline| Instant::now() >= deadline);
        let revision = client.moment(READ_TIMEOUT).await?.revision;
        let (lost, again) = check.round([objects, survivors], revision, !is_last).await?;
        rewritten += again;
        // The first round does not count, because it takes long for many objects even if all stay.
        let end = deadline.unwrap_or_else(|| Instant::now() + LONGEST);
        // What was written again must also stay for `quiet`. This ends, because no object is written a third time.
        let end = *deadline.insert(if again > 0 { end.max(Instant::now() + quiet) } else { end });
        let until = (Instant::now() + quiet).min(end);
        let is_settled = again == 0
            && timeout_at(until, Box::pin(check.next_deletion(revision + 1))).await.is_err()
            && until < end;
        if is_last || is_settled {
            let checked = check.watched.len();
            return Ok(Settled { lost, checked, rewritten, waited: start.elapsed() });
        }
        sleep(PAUSE).await;
    }
}

struct Check<'a> {
    client: &'a MemberClient,
    kubernetes: &'a Kubernetes,
    watched: HashSet<Id>,
    /// A revision at which all objects had been written.
    written: i64,
    retried: HashSet<Id>,
}

impl Check<'_> {
    /// Returns what is lost at this revision, and the number of objects that it has written again.
    ///
    /// Only dependents of existing owners are written, so a family returns one level per round.
    async fn round(
        &mut self,
        [objects, survivors]: [&mut Objects; 2],
        revision: u64,
        may_write: bool,
    ) -> anyhow::Result<(Findings, u64)> {
        let mut prerequisites =
            Prerequisites::new(self.client, revision.cast_signed(), self.kubernetes);
        let mut writer = Writer::new(self.client, self.kubernetes);
        let mut lost = Collector::default();
        let mut pass = objects.pass()?.then(survivors.pass()?);
        loop {
            let mut some: Vec<Object> = Vec::new();
            while some.len() < AT_ONCE
                && let Some(object) = pass.next().await?
            {
                some.extend(Some(object).filter(|it| self.watched.contains(&it.id())));
            }
            if some.is_empty() {
                break;
            }
            let found = try_join_all(some.iter().map(|it| prerequisites.get(it.key()))).await?;
            for (mut object, found) in some.into_iter().zip(found) {
                let Some(reason) = self.loss(&object, found.as_ref()) else { continue };
                lost.add(object.key(), reason, object.is(Metadata::is_replaceable))?;
                if may_write
                    && found.is_none()
                    && !object.is(|it| it.owners.is_empty())
                    && prerequisites.obstacle(&object).await?.is_none()
                    && self.retried.insert(object.id())
                {
                    object.edit.difference.present = 0;
                    writer.add(object.edit).await?;
                }
            }
        }
        writer.flush().await?;
        Ok((lost.finish()?, writer.finish()?.written))
    }

    fn loss(&self, object: &Object, found: Option<&KeyValue>) -> Option<&'static str> {
        let Some(found) = found else { return Some("it was deleted again") };
        let live = self.kubernetes.metadata(&found.key, &found.value);
        // Without UIDs, a new object shows in a new key with another value.
        let is_same = object.has_uid_of(live.as_ref()).unwrap_or_else(|| {
            found.create_revision <= self.written || found.value == object.edit.value
        });
        if is_same {
            live.filter(|it| it.is_terminating).map(|_| "it is being deleted again")
        } else {
            Some("it was replaced by a new object")
        }
    }

    /// Returns when a watched object is deleted or marked for deletion, or when the watch fails and may have missed it.
    async fn next_deletion(&self, first: u64) -> Result<(), WatchEnd> {
        let mut watch = self.client.watch(first).await?;
        loop {
            for change in watch.next().await?.into_iter().flat_map(|revision| revision.changes) {
                let (key, value) = change.key_and_value()?;
                let is_marked =
                    || self.kubernetes.metadata(&key, &value).is_some_and(|it| it.is_terminating);
                if self.watched.contains(&Id::of(&key)) && (change.deletes || is_marked()) {
                    return Ok(());
                }
            }
        }
    }
}
