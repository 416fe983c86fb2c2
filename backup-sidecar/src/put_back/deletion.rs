//! `--deleted`: finds the revision before the last deletion of some objects began.
//!
//! The search starts with the latest data. It reads an earlier backup only if etcd had compacted what it needs.
//! [`Walk`] and [`Deleted`] decide, and this module reads the data and words the result.

use std::ffi::OsString;
use std::sync::Arc;

use anyhow::bail;
use archive::choosing::moment::Moment;
use archive_reader::{Code, Keyspace, RestorePlan, Selection, Target, Warning};
use etcd::MemberClient;

use super::beginning::{Beginning, Step, Stored, Walk};
use super::common_moment::{Deleted, Risk, before_all};
use super::kubernetes::{DEFINITIONS, Kubernetes, NAMESPACES};
use super::live::unreadable;
use super::terminating;
use super::trail::{State, Trail, Version};
use super::unstored::Unstored;
use crate::error::Usage;
use crate::reading::moment::{ChoiceArgs, blocking};
use crate::reading::opened::Opened;
use crate::reading::selection::SelectionArgs;
use crate::reading::selection::objects::{Named, Naming};
use crate::terminal::output;

const SEPARATELY: &str = "put it back with a separate command";
const TRY_AGAIN: &str = "If it was just deleted, try again in a few seconds, or take a backup first if there is no change log";

/// Reads the arguments as names of single objects. `-n` alone names the Namespace.
pub(super) fn naming(args: &SelectionArgs) -> Result<Naming, Usage> {
    let mut names = args.keys.clone();
    let namespace = args.objects.object_namespace.as_ref().filter(|_| names.is_empty());
    names.extend(namespace.map(|name| OsString::from(format!("namespace/{name}"))));
    if names.is_empty() || !names.iter().all(|name| is_object_name(&name.to_string_lossy())) {
        let advice = "--deleted needs the names of objects, such as namespace/shop, or deploy/web --object-namespace shop. For a plain \
                      key, find its deletion with `history KEY`, and pass the revision before it to --at without --deleted";
        return Err(Usage(advice.into()));
    }
    args.objects.naming(&names)
}

/// Whether it has the form `TYPE/NAME`.
fn is_object_name(text: &str) -> bool {
    text.split('/').count() == 2 && !text.split('/').any(str::is_empty)
}

/// The result of a search.
pub(super) struct BeforeDeletion {
    /// The moment before the earliest of the deletions.
    pub target: Target,
    pub named: Vec<Named>,
    /// Why that moment may be the wrong one.
    pub warnings: Vec<Warning>,
    /// An object whose deletion had begun by then.
    pub dying: Option<String>,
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
        // The usual advice includes `--at`, which would replace the search.
        if let Some(doubts) = opened.reader.doubts(&plan).filter(|_| choice.strict) {
            let (uid, backup) = (plan.archive.uid(), plan.manifest.id);
            bail!("{doubts}. To search this data anyway, add --uid {uid} --backup {backup}");
        }
        let keyspace = Arc::new(opened.keyspace(&mut plan).await?);
        choice.check(&plan)?;
        plan.inexact.iter().for_each(output::warn);
        let named = naming.learn(&keyspace).await?.finish()?;
        let kubernetes = Arc::new(kubernetes.clone());
        Ok(Self { opened, choice, kubernetes, latest: (plan, keyspace), named })
    }

    pub async fn finish(self, client: &MemberClient) -> anyhow::Result<BeforeDeletion> {
        // All reads of the running etcd come before the downloads, during which the login can expire.
        let mut present = Vec::new();
        for named in &self.named {
            present.push(self.live_creation(named, client).await?);
        }
        let stored = self.latest.0.revision;
        let unstored = Box::pin(Unstored::read(client, stored, &self.named)).await;
        let (mut deleted, mut doubts) = (Vec::new(), Vec::from_iter(unstored.doubt()));
        // A user who passes a file asks for the last deletion in that file.
        if self.opened.store.is_none() {
            doubts.drain(..).for_each(output::warn);
        }
        for (named, created) in self.named.iter().zip(present) {
            let mut walk = Walk::new(created, unstored.deletions(named));
            let beginning = self.beginning(named, &mut walk, &mut doubts).await?;
            Box::pin(self.note_beginning(&named.text, beginning)).await;
            let lacks_mark = self.is_always_marked(named) && !walk.has_seen_mark;
            deleted.push(Deleted { beginning, lacks_mark });
        }
        self.conclude(&deleted, doubts)
    }

    async fn note_beginning(&self, name: &str, beginning: Beginning) {
        let began = beginning.revision;
        let plan = self.opened.reader.plan(self.at(began)).await.ok();
        // The last revision of a backup is dated by the backup, which may be much later.
        let time = plan.filter(|it| it.manifest.revision != began).and_then(|it| it.time);
        let time = time.map_or_default(|time| format!(", {}", output::time(time)));
        let when = if beginning.before.state == State::Unreadable { "at or before" } else { "at" };
        output::note(format!("the deletion of {name} began {when} revision {began}{time}"));
    }

    /// Words the risks of the common moment. `doubts` say why it may hold older versions than the user means.
    fn conclude(
        self,
        deleted: &[Deleted],
        mut doubts: Vec<String>,
    ) -> anyhow::Result<BeforeDeletion> {
        let moment = before_all(deleted);
        let mut warnings = Vec::new();
        let mut dying = None;
        for (named, object) in self.named.iter().zip(deleted) {
            let name = &named.text;
            for risk in object.risks_at(moment) {
                match risk {
                    Risk::CreatedLater => {
                        bail!("{name} was created after the first of these deletions; {SEPARATELY}")
                    }
                    Risk::ChangedLater => doubts.push(format!(
                        "{name} was changed after the first of these deletions; to keep that change, {SEPARATELY}"
                    )),
                    Risk::Unreadable => {
                        let hint = format!("If it had no finalizers, that is --at {moment}");
                        warnings.push(unknown_beginning(name, &hint));
                    }
                    Risk::Dying => {
                        let created = object.beginning.before.created;
                        let hint = format!(
                            "It was created at revision {created}, and its last changes are steps of the deletion"
                        );
                        warnings.push(unknown_beginning(name, &hint));
                        dying = Some(name.clone());
                    }
                }
            }
        }
        if !doubts.is_empty() && dying.is_none() {
            let text =
                format!("{}. To use revision {moment}, add --at {moment}", doubts.join(". Also, "));
            warnings.push(Warning::new(Code::PartlyUndone, text));
        }
        Ok(BeforeDeletion { target: self.at(moment), named: self.named, warnings, dying })
    }

    /// Whether the last version of such an object always has a `deletionTimestamp`.
    fn is_always_marked(&self, named: &Named) -> bool {
        named.parts.iter().any(|part| {
            matches!(&*self.kubernetes.resource(part.start()), NAMESPACES | DEFINITIONS)
        })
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
            terminating::refuse(client, &self.kubernetes, &found).await?;
            return Ok(Some(found.create_revision.cast_unsigned()));
        }
        Ok(None)
    }

    /// The start of the last deletion.
    async fn beginning(
        &self,
        named: &Named,
        walk: &mut Walk,
        doubts: &mut Vec<String>,
    ) -> anyhow::Result<Beginning> {
        let name = &named.text;
        let (mut plan, mut keyspace) = self.latest.clone();
        let mut may_be_terminating = false;
        loop {
            let trail = self.trail(named, keyspace).await?;
            may_be_terminating |= trail.last.is_some_and(|it| it.state == State::Unreadable);
            let stored = Stored {
                revision: plan.revision,
                compacted: plan.manifest.compact_revision,
                trail,
            };
            let known_from = match walk.step(stored) {
                Step::ReadBefore(revision) => revision,
                Step::Found(beginning) => {
                    doubts.extend(self.doubt(name, &plan, walk.gap));
                    if let Some(earlier) = beginning.earlier {
                        output::note(format!(
                            "{name} had been deleted before; to undo that deletion instead, add --at {}",
                            earlier.saturating_sub(1)
                        ));
                    }
                    return Ok(beginning);
                }
                Step::NeverStored => bail!(
                    "the state before the deletion of {name} is not stored. The nearest is {plan}, where the object \
                     does not exist"
                ),
                Step::DeletionNotStored { is_latest } => {
                    let wait = if is_latest { format!(". {TRY_AGAIN}") } else { String::new() };
                    bail!(
                        "the deletion of {name} is not stored{wait}. The nearest state that has the object is {plan}; \
                         to use it, add --at {}",
                        plan.revision
                    );
                }
                Step::DeletedAgain => bail!(
                    "the last deletion of {name} came after {plan}, and is not stored. {TRY_AGAIN}"
                ),
            };
            let Some(earlier) = self.before(known_from).await? else {
                if may_be_terminating {
                    output::warn(format!(
                        "cannot read {name}, so it may still be terminating; pass --encryption-config with its key"
                    ));
                }
                if walk.has_begun {
                    bail!(
                        "the state before the deletion of {name} is not stored. The nearest is {plan}, where its \
                         deletion has already begun; use an older backup or snapshot file"
                    );
                }
                let since = match known_from {
                    0 | 1 => String::new(),
                    revision => {
                        format!(", and etcd had compacted the changes up to revision {revision}")
                    }
                };
                bail!(
                    "found no deletion of {name} up to {}{since}; check the name, --object-namespace and --etcd-prefix, or pass --at \
                     with a moment at which it existed",
                    self.latest.0
                );
            };
            plan = earlier;
            keyspace = Arc::new(self.opened.keyspace(&mut plan).await?);
        }
    }

    /// Says why a deletion that was found in `plan` may not be the one that the user means.
    fn doubt(&self, name: &str, plan: &RestorePlan, gap: Option<(u64, u64)>) -> Option<String> {
        let history =
            |plan: &RestorePlan| (plan.archive.clone(), plan.manifest.cluster.etcd_cluster_id);
        if history(plan) != history(&self.latest.0) {
            return Some(format!(
                "the last stored deletion of {name} is from before etcd was restored or replaced, so the objects \
                 may be from a timeline that was undone"
            ));
        }
        let (from, to) = gap?;
        Some(format!(
            "the changes between revisions {from} and {to} are not stored; if {name} was deleted again then, this \
             is an older version"
        ))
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
                let metadata = kubernetes.metadata(&record.key, &record.value);
                trail.see(Version::new(&record, metadata.as_ref()));
                Ok(())
            })?;
            Ok(trail)
        })
        .await
    }
}

fn unknown_beginning(name: &str, hint: &str) -> Warning {
    let text = format!(
        "cannot tell when the deletion of {name} began, because the object cannot be read; what was deleted \
         first may stay away. Pass --encryption-config with its key, or find the moment with `history` and \
         pass --at. {hint}"
    );
    Warning::new(Code::PartlyUndone, text)
}
