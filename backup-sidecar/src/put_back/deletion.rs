//! `--deleted`: finds the revision before the last deletion of some objects began.
//!
//! The search starts with the latest data. It reads an earlier backup only if etcd had compacted what it needs.

use std::ffi::OsString;
use std::sync::Arc;

use anyhow::bail;
use archive::timeline::Moment;
use archive_reader::{Keyspace, RestorePlan, Selection, Target};
use etcd::MemberClient;

use super::kubernetes::Kubernetes;
use super::live::unreadable;
use super::terminating;
use crate::error::Usage;
use crate::reading::moment::{ChoiceArgs, blocking};
use crate::reading::opened::Opened;
use crate::reading::selection::SelectionArgs;
use crate::reading::selection::objects::{Named, Naming};
use crate::terminal::output;

/// Reads the arguments as names of single objects. `-n` alone names the Namespace.
pub(super) fn naming(args: &SelectionArgs) -> Result<Naming, Usage> {
    let mut names = args.keys.clone();
    let namespace = args.objects.object_namespace.as_ref().filter(|_| names.is_empty());
    names.extend(namespace.map(|name| OsString::from(format!("namespace/{name}"))));
    if names.is_empty() || names.iter().any(|name| !name.as_encoded_bytes().contains(&b'/')) {
        let advice =
            "--deleted needs the names of objects, such as namespace/shop, or deploy/web -n shop";
        return Err(Usage(advice.into()));
    }
    args.objects.naming(&names)
}

pub(super) struct Search<'a> {
    opened: &'a Opened,
    choice: ChoiceArgs,
    kubernetes: Arc<Kubernetes>,
    latest: (RestorePlan, Arc<Keyspace>),
    named: Vec<Named>,
}

impl<'a> Search<'a> {
    /// Downloads the latest data.
    pub async fn new(
        opened: &'a Opened,
        choice: ChoiceArgs,
        naming: Naming,
        kubernetes: &Kubernetes,
    ) -> anyhow::Result<Self> {
        let latest = Target::new(None, Some(Moment::Latest));
        let mut plan = opened.plan(choice.lenient(latest)?).await?;
        let keyspace = Arc::new(opened.keyspace(&mut plan).await?);
        plan.inexact.iter().for_each(output::warn);
        let named = naming.learn(&keyspace).await?.finish()?;
        let kubernetes = Arc::new(kubernetes.clone());
        Ok(Self { opened, choice, kubernetes, latest: (plan, keyspace), named })
    }

    /// Returns the moment before the earliest of the deletions, and the objects.
    pub async fn finish(self, client: &MemberClient) -> anyhow::Result<(Target, Vec<Named>)> {
        // All reads of the running etcd come before the downloads, during which the login can expire.
        let mut present = Vec::new();
        for named in &self.named {
            present.push(self.live_creation(named, client).await?);
        }
        let mut earliest = u64::MAX;
        for (named, created) in self.named.iter().zip(present) {
            let began = self.beginning(named, created).await?;
            let plan = self.opened.reader.plan(self.at(began)).await.ok();
            // The last revision of a backup is dated by the backup, which may be much later.
            let time = plan.filter(|it| it.manifest.revision != began).and_then(|it| it.time);
            let time = time.map(|time| format!(", {}", output::time(time))).unwrap_or_default();
            output::note(format!("the deletion of {} began at revision {began}{time}", named.text));
            earliest = earliest.min(began);
        }
        Ok((self.at(earliest.saturating_sub(1)), self.named))
    }

    fn at(&self, revision: u64) -> Target {
        Target::new(self.choice.backup, Some(Moment::Revision(revision)))
    }

    /// The revision that created the object's key in the running etcd.
    async fn live_creation(
        &self,
        named: &Named,
        client: &MemberClient,
    ) -> anyhow::Result<Option<u64>> {
        for part in &named.parts {
            let Some(found) = client.get(part.start()).await.map_err(unreadable)? else { continue };
            let live = self.kubernetes.metadata(&found.key, &found.value);
            terminating::refuse(client, &self.kubernetes, &found.key, live.as_ref()).await?;
            return Ok(Some(found.create_revision.cast_unsigned()));
        }
        Ok(None)
    }

    /// The first revision of the last deletion.
    async fn beginning(&self, named: &Named, created: Option<u64>) -> anyhow::Result<u64> {
        let name = &named.text;
        let (mut plan, mut keyspace) = self.latest.clone();
        let mut later = Later { revision: u64::MAX, created };
        let mut has_begun = false;
        loop {
            let Trail { last, deletion } = self.trail(named, keyspace).await?;
            let is_next = plan.revision + 1 == later.revision;
            if has_begun && !is_next && last.is_none_or(|it| it.state == State::Gone) {
                bail!(
                    "the state before the deletion of {name} is not stored. The nearest is {plan}, where the object \
                     does not exist"
                );
            }
            if last.is_some_and(|it| it.state == State::Alive && Some(it.created) != later.created)
            {
                if is_next {
                    return Ok(later.revision);
                }
                bail!(
                    "the deletion of {name} is not stored. The nearest state that has the object is {plan}; to use it, \
                     pass --at {} --no-delete --settle in place of --deleted",
                    plan.revision
                );
            }
            later = match deletion {
                Some(Deletion { began, is_whole: true }) => return Ok(began),
                Some(Deletion { began, .. }) => Later { revision: began, created: None },
                None => Later {
                    revision: plan.manifest.compact_revision.min(plan.revision),
                    created: last.map(|it| it.created),
                },
            };
            has_begun = deletion.is_some();
            let Some(earlier) = self.before(later.revision).await? else {
                if has_begun {
                    bail!(
                        "the state before the deletion of {name} is not stored. The nearest is {plan}, where its \
                         deletion has already begun; use an older backup or snapshot file"
                    );
                }
                let since = match later.revision {
                    0 | 1 => String::new(),
                    revision => {
                        format!(", and etcd had compacted the changes up to revision {revision}")
                    }
                };
                bail!(
                    "found no deletion of {name} up to {}{since}; check the name, -n and --etcd-prefix, or pass --at \
                     with a moment at which it existed",
                    self.latest.0
                );
            };
            plan = earlier;
            keyspace = Arc::new(self.opened.keyspace(&mut plan).await?);
        }
    }

    /// The last stored state before this revision.
    async fn before(&self, revision: u64) -> anyhow::Result<Option<RestorePlan>> {
        if revision <= 1 {
            return Ok(None);
        }
        let mut target = self.at(revision - 1);
        target.or_earlier = true;
        match self.opened.reader.plan(target).await {
            Ok(plan) => Ok(Some(plan).filter(|plan| plan.revision < revision)),
            Err(archive_reader::Error::NoBackup(_)) => Ok(None),
            Err(error) => Err(self.opened.explain(error)),
        }
    }

    async fn trail(&self, named: &Named, keyspace: Arc<Keyspace>) -> anyhow::Result<Trail> {
        let keys = named.parts.iter().map(|part| part.start().to_vec()).collect();
        let kubernetes = self.kubernetes.clone();
        blocking(move || {
            let mut trail = Trail::default();
            keyspace.records(&Selection::new(keys, Vec::new()), |record| {
                let state = match kubernetes.metadata(&record.key, &record.value) {
                    _ if record.is_deletion => State::Gone,
                    Some(metadata) if metadata.is_terminating => State::Marked,
                    _ => State::Alive,
                };
                trail.see(record.mod_revision, Version { state, created: record.create_revision });
                Ok(())
            })?;
            Ok(trail)
        })
        .await
    }
}

/// What is known of the object after the data that is searched next.
struct Later {
    revision: u64,
    /// The revision that created its key; `None` if it is gone or going.
    created: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Alive,
    /// It has a `deletionTimestamp`.
    Marked,
    Gone,
}

#[derive(Clone, Copy)]
struct Version {
    state: State,
    /// The revision that created the key. Unlike the UID, it is known for an encrypted object too.
    created: u64,
}

#[derive(Clone, Copy)]
struct Deletion {
    began: u64,
    /// Whether the version before it is known. Otherwise the deletion may have begun earlier.
    is_whole: bool,
}

/// The stored versions of one key.
#[derive(Default)]
struct Trail {
    last: Option<Version>,
    deletion: Option<Deletion>,
}

impl Trail {
    fn see(&mut self, revision: u64, version: Version) {
        let before = self.last.replace(version).map(|it| it.state);
        if version.state != State::Alive && before != Some(State::Marked) {
            let is_whole = before == Some(State::Alive);
            self.deletion = Some(Deletion { began: revision, is_whole });
        }
    }
}
