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
use super::trail::{Deletion, State, Trail, Version};
use super::unstored::Unstored;
use crate::error::Usage;
use crate::reading::moment::{ChoiceArgs, blocking};
use crate::reading::opened::Opened;
use crate::reading::selection::SelectionArgs;
use crate::reading::selection::objects::{Named, Naming};
use crate::terminal::output;

const TRY_AGAIN: &str = "If it was just deleted, try again in a few seconds, or take a backup first if there is no change log";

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
        let stored = self.latest.0.revision;
        let unstored = Box::pin(Unstored::read(client, stored, &self.named)).await;
        let mut found = Vec::new();
        for (named, created) in self.named.iter().zip(present) {
            let beginning = self.beginning(named, created, &unstored).await?;
            let began = beginning.revision;
            let plan = self.opened.reader.plan(self.at(began)).await.ok();
            // The last revision of a backup is dated by the backup, which may be much later.
            let time = plan.filter(|it| it.manifest.revision != began).and_then(|it| it.time);
            let time = time.map(|time| format!(", {}", output::time(time))).unwrap_or_default();
            output::note(format!("the deletion of {} began at revision {began}{time}", named.text));
            found.push(beginning);
        }
        unstored.warn();
        let earliest = found.iter().map(|it| it.revision).min().unwrap_or_default();
        for (named, beginning) in self.named.iter().zip(found) {
            check_unchanged(&named.text, beginning.before, earliest)?;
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

    /// The start of the last deletion.
    async fn beginning(
        &self,
        named: &Named,
        created: Option<u64>,
        unstored: &Unstored,
    ) -> anyhow::Result<Beginning> {
        let name = &named.text;
        let (mut plan, mut keyspace) = self.latest.clone();
        let mut later = Later { revision: u64::MAX, created };
        let mut has_begun = false;
        // The revisions that were skipped on the way back, in which the object may have been deleted again.
        let mut gap = None;
        loop {
            let Trail { last, deletion, earlier } = self.trail(named, keyspace).await?;
            let is_latest = later.revision == u64::MAX;
            let is_next = plan.revision + 1 == later.revision;
            let is_marked = last.is_some_and(|it| it.state == State::Marked);
            let alive = last.filter(|it| it.state == State::Alive);
            if has_begun && !is_next && last.is_none_or(|it| it.state == State::Gone) {
                bail!(
                    "the state before the deletion of {name} is not stored. The nearest is {plan}, where the object \
                     does not exist"
                );
            }
            if let Some(before) = alive.filter(|it| Some(it.created) != later.created) {
                if is_next {
                    self.warn_of_doubts(name, &plan, gap);
                    return Ok(Beginning { revision: later.revision, before });
                }
                let wait = if is_latest { format!(". {TRY_AGAIN}") } else { String::new() };
                bail!(
                    "the deletion of {name} is not stored{wait}. The nearest state that has the object is {plan}; to \
                     use it, add --at {}",
                    plan.revision
                );
            }
            if is_latest && unstored.deletions(named) > usize::from(is_marked) {
                bail!(
                    "the last deletion of {name} came after {plan}, and is not stored. {TRY_AGAIN}"
                );
            }
            if !is_latest && !is_next && !has_begun && alive.is_none() {
                gap = gap.or(Some((plan.revision, later.revision)));
            }
            later = match deletion {
                Some(Deletion { began, before: Some(before) }) => {
                    self.warn_of_doubts(name, &plan, gap);
                    if let Some(earlier) = earlier {
                        output::note(format!(
                            "{name} had been deleted before; to undo that deletion instead, add --at {}",
                            earlier.saturating_sub(1)
                        ));
                    }
                    return Ok(Beginning { revision: began, before });
                }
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

    /// Says why a deletion that was found in `plan` may not be the one that the user means.
    fn warn_of_doubts(&self, name: &str, plan: &RestorePlan, gap: Option<(u64, u64)>) {
        let history =
            |plan: &RestorePlan| (plan.archive.clone(), plan.manifest.cluster.etcd_cluster_id);
        if history(plan) != history(&self.latest.0) {
            output::warn(format!(
                "the last stored deletion of {name} is from before etcd was restored or replaced, so the objects \
                 may be from a history that was undone"
            ));
        } else if let Some((from, to)) = gap {
            output::warn(format!(
                "the changes between revisions {from} and {to} are not stored; if {name} was deleted again then, \
                 this is an older version"
            ));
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
                let created = record.create_revision;
                trail.see(Version { state, created, modified: record.mod_revision });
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

struct Beginning {
    revision: u64,
    /// The object's last version before it.
    before: Version,
}

/// All objects return as they were before the earliest deletion, which may not be their last version.
fn check_unchanged(name: &str, last: Version, earliest: u64) -> anyhow::Result<()> {
    let advice = "put it back with a separate command";
    if last.created >= earliest {
        bail!("{name} was created after the first of these deletions; {advice}");
    }
    if last.modified >= earliest {
        output::warn(format!(
            "{name} was changed after the first of these deletions; to keep that change, {advice}"
        ));
    }
    Ok(())
}
