//! Decides which Kubernetes objects can last, and in which order they are written.
//!
//! Those that cannot last are skipped. With `--settle=false` they are written, with a warning.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use archive_reader::{Keyspace, Selection, Sorted, Sorter, Warning};
use etcd::MemberClient;
use kube_objects::{Metadata, Order};

use super::cautions::{Cautions, SHOWN};
use super::conversion::Conversion;
use super::decryption::Decryption;
use super::difference::Difference;
use super::findings::{Collector, Findings};
use super::kubernetes::{CLAIMS, DEFINITIONS, Id, Kubernetes, NAMESPACES, VOLUMES};
use super::objects::{Object, Objects};
use super::prerequisites::Prerequisites;
use super::services::Addresses;
use super::terminating;
use crate::reading::moment::blocking;
use crate::terminal::output::{self, counted};

const GRANT_ACCESS: [&str; 3] = ["clusterrolebindings", "rolebindings", "serviceaccounts"];

pub(super) struct Rules {
    pub selection: Selection,
    /// The revision that is put back.
    pub at: u64,
    /// The revision of the running etcd.
    pub live: u64,
    pub only_missing: bool,
    pub settles: bool,
    /// Whether `--encryption-config` was passed exactly once.
    pub has_one_config: bool,
}

impl Rules {
    /// The keys whose present values are overwritten or deleted.
    fn reset(&self) -> Selection {
        if self.only_missing { Selection::default() } else { self.selection.clone() }
    }
}

/// What is written.
pub(super) struct Reviewed {
    /// Sorted by key; see [`Difference::all`].
    pub differences: Sorted,
    /// The objects among the writes, in the order of writing.
    pub objects: Objects,
    /// Their dependents that still exist. The garbage collector may already have them in its queue.
    pub survivors: Objects,
    /// The number of written objects, by kind.
    pub kinds: BTreeMap<String, u64>,
    /// The keys of those that grant access.
    pub access: Sorted,
    /// `None` with `--settle=false`.
    pub skipped: Option<Findings>,
    /// About objects that the API server probably cannot read. They are not printed yet.
    pub warnings: Vec<Warning>,
}

impl Reviewed {
    /// For a selection without Kubernetes objects.
    pub fn plain(
        differences: Sorted,
        kubernetes: Kubernetes,
        settles: bool,
    ) -> anyhow::Result<Self> {
        let kubernetes = Arc::new(kubernetes);
        Ok(Self {
            differences,
            objects: Objects::new(Sorter::default(), kubernetes.clone())?,
            survivors: Objects::new(Sorter::default(), kubernetes)?,
            kinds: BTreeMap::new(),
            access: Sorter::default().finish()?,
            skipped: settles.then(|| Collector::default().finish()).transpose()?,
            warnings: Vec::new(),
        })
    }
}

pub(super) async fn review(
    keyspace: Arc<Keyspace>,
    client: &MemberClient,
    mut differences: Sorted,
    kubernetes: Kubernetes,
    rules: Rules,
) -> anyhow::Result<Reviewed> {
    let (mut objects, mut differences) = blocking(move || {
        Ok((Objects::read(&keyspace, &mut differences, kubernetes)?, differences))
    })
    .await?;
    let kubernetes = objects.kubernetes.clone();
    let prerequisites = Prerequisites::new(client, rules.live.cast_signed(), &kubernetes);
    let mut judge =
        Judge { rules, prerequisites, named: HashSet::new(), found: Collector::default() };
    judge.each_alone(&mut objects).await?;
    while judge.each_in_place(&mut objects).await? {}

    let Judge { rules, prerequisites, named, found } = judge;
    let mut found = found.finish()?;
    let skipped = if rules.settles {
        Some(found)
    } else {
        warn(&mut found)?;
        None
    };
    let survivors = survivors(&mut objects, &named, rules.settles).await?;
    let left_out = if rules.settles { named } else { HashSet::new() };
    let is_made = move |it: &Difference| !it.is_kept && !left_out.contains(&Id::of(&it.key));
    let Survey { order, kinds, access, warnings } =
        Box::pin(survey(&mut objects, &is_made, &prerequisites, &rules)).await?;
    drop(prerequisites);
    blocking(move || {
        let access = access.finish()?;
        let objects = in_order(objects, order, &is_made)?;
        let mut made = Sorter::default();
        for difference in Difference::all(&mut differences)? {
            let difference = difference?;
            if is_made(&difference) {
                made.push(&difference.key, &difference.encode())?;
            }
        }
        Ok(Reviewed {
            differences: made.finish()?,
            objects,
            survivors,
            kinds,
            access,
            skipped,
            warnings,
        })
    })
    .await
}

struct Judge<'a> {
    rules: Rules,
    prerequisites: Prerequisites<'a>,
    /// The keys in `found`.
    named: HashSet<Id>,
    found: Collector,
}

impl Judge<'_> {
    /// Finds what speaks against an object whatever else is written.
    async fn each_alone(&mut self, objects: &mut Objects) -> anyhow::Result<()> {
        let mut addresses = Addresses::new(self.rules.reset());
        let mut pass = objects.pass()?;
        while let Some(object) = pass.next().await? {
            let is_contested = self.is_contested(&object).await?;
            if object.edit.difference.is_kept || is_contested && self.rules.settles {
                continue;
            }
            self.prerequisites.plan(&object);
            if is_contested {
                continue;
            }
            if object.is(|it| it.is_terminating) {
                let reason = "it has a deletionTimestamp at that moment, so Kubernetes will delete it again; pick an \
                              earlier moment, or use --deleted or `get --for-apply`";
                self.prerequisites.cancel(&object);
                self.name(&object, reason, object.is(Metadata::is_replaceable))?;
            } else if let Some(reason) = addresses.conflict(&object, &self.prerequisites).await? {
                if self.rules.settles {
                    self.prerequisites.cancel(&object);
                }
                self.name(&object, &reason, false)?;
            }
        }
        Ok(())
    }

    /// Names the object if its key now holds a new object, or one that is being deleted.
    async fn is_contested(&mut self, object: &Object) -> anyhow::Result<bool> {
        if !object.edit.difference.is_contested {
            return Ok(false);
        }
        let Prerequisites { client, kubernetes, .. } = self.prerequisites;
        let Some(found) = self.prerequisites.get(object.key()).await? else { return Ok(false) };
        let [revision, _] = object.edit.difference.row;
        let is_old_key = found.create_revision.cast_unsigned() <= revision;
        let live = kubernetes.metadata(&found.key, &found.value);
        if self.rules.settles && object.is(Metadata::is_namespace) {
            terminating::refuse(client, kubernetes, &found).await?;
        }
        let is_same = object.has_uid_of(live.as_ref());
        if live.is_some_and(|it| it.is_terminating) {
            let state = Box::pin(terminating::describe(client, kubernetes, &found)).await?;
            self.name(object, &format!("it {state}"), object.is(Metadata::is_replaceable))?;
        } else if object.edit.difference.is_kept && !is_same.unwrap_or(is_old_key) {
            let reason = format!(
                "it has been recreated, and is left alone; {}",
                self.how_to_replace(object)
            );
            self.name(object, &reason, true)?;
        } else if is_same == Some(false) && !object.is(Metadata::is_namespace_default) {
            let reason =
                format!("it has been recreated with a new UID; {}", self.how_to_replace(object));
            self.name(object, &reason, object.is(Metadata::is_replaceable))?;
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    fn how_to_replace(&self, object: &Object) -> String {
        match &*self.prerequisites.kubernetes.resource(object.key()) {
            NAMESPACES | DEFINITIONS => "keep the new one, because its objects would be deleted with it. `get --for-apply` prints the old one".to_owned(),
            CLAIMS | VOLUMES => "keep the new one, because its files may be erased with it. `get --for-apply` prints the old one".to_owned(),
            _ => format!(
                "use `get --for-apply`. Or, if neither the new object nor what it owns has data that you need, delete \
                 it and run this again with --at {}",
                self.rules.at
            ),
        }
    }

    /// Finds objects without their Namespace, CRD or owners. Returns whether there are new ones, which others may need.
    async fn each_in_place(&mut self, objects: &mut Objects) -> anyhow::Result<bool> {
        let before = self.named.len();
        let mut pass = objects.pass()?;
        while let Some(object) = pass.next().await? {
            if self.prerequisites.is_planned(object.key())
                && !self.named.contains(&object.id())
                && let Some(reason) = self.prerequisites.obstacle(&object).await?
            {
                self.prerequisites.cancel(&object);
                self.name(&object, &reason, false)?;
            }
        }
        Ok(self.named.len() > before)
    }

    fn name(&mut self, object: &Object, reason: &str, is_expected: bool) -> anyhow::Result<()> {
        self.named.insert(object.id());
        self.found.add(object.key(), reason, is_expected)
    }
}

/// The kept objects that directly or indirectly depend on a written one.
async fn survivors(
    objects: &mut Objects,
    named: &HashSet<Id>,
    settles: bool,
) -> anyhow::Result<Objects> {
    let mut found = Sorter::default();
    let mut uids = HashSet::new();
    let mut has_grown = settles;
    while std::mem::take(&mut has_grown) {
        let mut has_candidates = false;
        let mut pass = objects.pass()?;
        while let Some(object) = pass.next().await? {
            let Some(metadata) = &object.metadata else { continue };
            let uid = Id::of(&metadata.identity.uid);
            if uids.contains(&uid) || named.contains(&object.id()) {
                continue;
            }
            if object.edit.difference.is_kept {
                if !metadata.owners.iter().any(|owner| uids.contains(&Id::of(&owner.uid))) {
                    has_candidates |= !metadata.owners.is_empty();
                    continue;
                }
                found.push(object.key(), &object.edit.encode())?;
            }
            has_grown |= uids.insert(uid);
        }
        has_grown &= has_candidates;
    }
    Objects::new(found, objects.kubernetes.clone())
}

fn warn(found: &mut Findings) -> anyhow::Result<()> {
    for (finding, _) in found.all()?.zip(0..SHOWN) {
        let finding = finding?;
        output::warn(format!("{}: {}", finding.key.key, finding.reason));
    }
    if found.count() > SHOWN {
        let more = counted(found.count() - SHOWN, "more object");
        output::warn(format!("there are such warnings for {more}"));
    }
    Ok(())
}

#[derive(Default)]
struct Survey {
    order: Order,
    kinds: BTreeMap<String, u64>,
    access: Sorter,
    warnings: Vec<Warning>,
}

/// Looks at the objects that are written, and prints the warnings about them.
async fn survey(
    objects: &mut Objects,
    is_made: &impl Fn(&Difference) -> bool,
    prerequisites: &Prerequisites<'_>,
    rules: &Rules,
) -> anyhow::Result<Survey> {
    let mut survey = Survey::default();
    let mut cautions = Cautions::default();
    let mut decryption = Decryption::default();
    let mut conversion = Conversion::default();
    let mut pass = objects.pass()?;
    while let Some(object) = pass.next().await? {
        if !is_made(&object.edit.difference) {
            continue;
        }
        cautions.see(&object, prerequisites).await?;
        decryption.see(&object, prerequisites);
        conversion.see(&object, prerequisites);
        add_to_order(&mut survey.order, &object, prerequisites);
        let resource = prerequisites.kubernetes.resource(object.key());
        if GRANT_ACCESS.contains(&&*resource) {
            survey.access.push(object.key(), &[])?;
        }
        let kind = object.metadata.as_ref().map_or(&*resource, |it| &it.identity.kind);
        *survey.kinds.entry(archive_reader::show_key(kind.as_bytes()).into()).or_default() += 1;
    }
    cautions.finish();
    survey.warnings = decryption.finish(prerequisites, rules.has_one_config).await?;
    survey.warnings.extend(conversion.finish(prerequisites, &rules.reset()).await?);
    Ok(survey)
}

fn add_to_order(order: &mut Order, object: &Object, prerequisites: &Prerequisites<'_>) {
    if let Some(metadata) = &object.metadata {
        order.add(Some(metadata));
    } else if let Some(metadata) = prerequisites.kubernetes.metadata_by_key(object.key()) {
        order.add(Some(&metadata));
    } else if let Some(uid) = prerequisites.unreadable_owners.get(&object.id()) {
        order.add_unreadable_owner(uid);
    } else {
        order.add(None);
    }
}

fn in_order(
    mut objects: Objects,
    order: Order,
    is_made: &impl Fn(&Difference) -> bool,
) -> anyhow::Result<Objects> {
    let mut turns = order.finish().into_iter();
    let mut ordered = Sorter::default();
    for edit in objects.edits()? {
        let mut edit = edit?;
        if is_made(&edit.difference)
            && let Some(turn) = turns.next()
        {
            edit.family = Some(turn.family);
            edit.stage = Some(turn.stage);
            ordered.push(&turn.position.to_be_bytes(), &edit.encode())?;
        }
    }
    Objects::new(ordered, objects.kubernetes)
}
