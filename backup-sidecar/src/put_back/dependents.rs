//! `--deleted`: selects what Kubernetes deletes along with some objects. All functions block.
//!
//! The relations of all objects are sorted in a temporary file, and only those of the selected ones are in memory.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use anyhow::Context;
use archive_reader::{Keyspace, Selection, Sorted, Sorter};
use kube_objects::Metadata;

use super::kubernetes::{DEFINITIONS, Id, Kubernetes, NAMESPACES};
use super::left_out::Containers;
use crate::reading::selection::objects::Named;
use crate::reading::selection::other_prefixes;
use crate::terminal::output::counted;

/// What becomes of an object that was deleted along with the named ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Selected,
    /// Selected if it is in a deleted namespace or of a deleted CRD, because its owners are unknown.
    Opaque,
    Pod,
    Event,
    Terminating,
    Orphan,
}

impl Class {
    /// In the order of their numbers.
    const ALL: [Self; 6] =
        [Self::Selected, Self::Opaque, Self::Pod, Self::Event, Self::Terminating, Self::Orphan];

    fn of(resource: &str, metadata: Option<&Metadata>) -> Self {
        match metadata {
            _ if resource == "events" => Self::Event,
            None => Self::Opaque,
            Some(it) if it.is_terminating => Self::Terminating,
            Some(it) if resource == "pods" && it.has_controller => Self::Pod,
            Some(_) => Self::Selected,
        }
    }

    /// `None` if such objects are put back.
    fn skipped(self, count: u64) -> Option<String> {
        Some(match self {
            Self::Selected | Self::Opaque => return None,
            Self::Pod => counted(count, "pod") + " with a controller",
            Self::Event => counted(count, "Event"),
            Self::Terminating => counted(count, "object") + " already being deleted",
            Self::Orphan => counted(count, "dependent") + " of those",
        })
    }
}

struct Relations {
    key: Vec<u8>,
    class: Class,
    uid: Id,
    owners: Vec<Id>,
}

/// Returns the selection, a description of what it skips, and the Namespaces and CRDs in it.
pub(super) fn select(
    keyspace: &Keyspace,
    kubernetes: &Kubernetes,
    named: &[Named],
    all_names: &[kube_objects::Names],
    is_strict: bool,
) -> anyhow::Result<(Selection, Option<String>, Containers)> {
    let mut all = index(keyspace, kubernetes)?;
    let mut family = Family::default();
    while family.grow(&mut all, kubernetes, named)? {}
    let unreadable = possible_dependents(&mut all, kubernetes, &family)?;
    for namespace in &family.namespaces {
        other_prefixes::check(keyspace, all_names, namespace, is_strict)?;
    }
    let Family { mut members, namespaces, definitions, .. } = family;
    mark_orphans(&mut members);

    let mut counts: BTreeMap<Class, u64> = BTreeMap::new();
    let mut keys: HashSet<Vec<u8>> = HashSet::new();
    let mut folders: BTreeSet<Vec<u8>> = BTreeSet::new();
    for Relations { key, class, .. } in members {
        *counts.entry(class).or_default() += 1;
        if class <= Class::Opaque {
            let name = key.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
            folders.extend(key.strip_suffix(name).map(<[u8]>::to_vec));
            keys.insert(key);
        }
    }
    let skipped: Vec<_> = counts.into_iter().filter_map(|(it, count)| it.skipped(count)).collect();
    let selection = Selection::new(Vec::new(), folders.into_iter().collect())
        .filtered(format!("deleted with {named:?}"), move |key| keys.contains(key));
    Ok((
        selection,
        Some(skipped.join(", ")).filter(|text| !text.is_empty()),
        Containers { namespaces, definitions, unreadable },
    ))
}

/// Every stored version of every object: its revision, and unless it is a deletion, its class, UID and owners.
fn index(keyspace: &Keyspace, kubernetes: &Kubernetes) -> anyhow::Result<Sorted> {
    let mut sorter = Sorter::default();
    keyspace.records(&Selection::new(Vec::new(), kubernetes.prefixes()), |record| {
        let mut numbers = vec![record.mod_revision];
        if !record.is_deletion {
            let metadata = kubernetes.metadata(&record.key, &record.value);
            numbers.push(Class::of(&kubernetes.resource(&record.key), metadata.as_ref()) as u64);
            // An object without a known UID gets one that no reference has.
            numbers.push(metadata.as_ref().map_or(0, |it| Id::of(&it.identity.uid).0));
            numbers.extend(metadata.iter().flat_map(|it| &it.owners).map(|it| Id::of(&it.uid).0));
        }
        let bytes: Vec<_> = numbers.into_iter().flat_map(u64::to_be_bytes).collect();
        sorter.push(&record.key, &bytes)
    })?;
    Ok(sorter.finish()?)
}

/// Calls `visit` for the objects that exist at the moment.
fn each(all: &mut Sorted, mut visit: impl FnMut(Relations)) -> anyhow::Result<()> {
    let mut entries = all.entries()?;
    while let Some((key, bytes)) = entries.next().transpose()? {
        let [_, class, uid, owners @ ..] = bytes.as_chunks::<8>().0 else { continue };
        if entries.next_key() == Some(&key) {
            continue;
        }
        let class = Class::ALL.into_iter().find(|it| *it as u64 == u64::from_be_bytes(*class));
        let class = class.context("a temporary file is damaged")?;
        let id = |bytes: &[u8; 8]| Id(u64::from_be_bytes(*bytes));
        visit(Relations { key, class, uid: id(uid), owners: owners.iter().map(id).collect() });
    }
    Ok(())
}

/// The objects that were deleted together.
#[derive(Default)]
struct Family {
    members: Vec<Relations>,
    keys: HashSet<Id>,
    uids: HashSet<Id>,
    /// The names of the Namespaces and CRDs among them.
    namespaces: BTreeSet<String>,
    definitions: BTreeSet<String>,
}

impl Family {
    /// Returns whether it has found more members.
    fn grow(
        &mut self,
        all: &mut Sorted,
        kubernetes: &Kubernetes,
        named: &[Named],
    ) -> anyhow::Result<bool> {
        let before = self.members.len();
        each(all, |mut object| {
            let Some(place) = kubernetes.place(&object.key) else { return };
            let resource = place.resource();
            let is_named = named.iter().any(|it| it.contains(&object.key));
            let belongs = is_named
                || place.namespace.is_some_and(|it| self.namespaces.contains(it))
                || self.definitions.contains(&*resource)
                || object.owners.iter().any(|it| self.uids.contains(it));
            if !belongs || !self.keys.insert(Id::of(&object.key)) {
                return;
            }
            self.namespaces.extend((resource == NAMESPACES).then(|| place.name.to_owned()));
            self.definitions.extend((resource == DEFINITIONS).then(|| place.name.to_owned()));
            self.uids.insert(object.uid);
            if is_named {
                // What the user has named is never skipped silently.
                object.class = Class::Selected;
                object.owners.clear();
            }
            self.members.push(object);
        })?;
        Ok(self.members.len() > before)
    }
}

/// Skips the objects whose owners are all skipped, such as the ephemeral claim of a pod.
fn mark_orphans(members: &mut [Relations]) {
    let skipped = members.iter().filter(|it| it.class > Class::Opaque);
    let mut skipped: HashSet<_> = skipped.map(|it| it.uid).collect();
    let mut has_grown = true;
    while std::mem::take(&mut has_grown) {
        for member in members.iter_mut().filter(|it| it.class == Class::Selected) {
            if !member.owners.is_empty() && member.owners.iter().all(|it| skipped.contains(it)) {
                member.class = Class::Orphan;
                has_grown |= skipped.insert(member.uid);
            }
        }
    }
}

/// The unselected objects whose owners cannot be read. An owner's dependents are in its namespace, or anywhere if it
/// has none.
fn possible_dependents(
    all: &mut Sorted,
    kubernetes: &Kubernetes,
    family: &Family,
) -> anyhow::Result<Vec<Vec<u8>>> {
    let places = family.members.iter().filter_map(|it| kubernetes.place(&it.key));
    let places = places.filter(|place| place.resource() != NAMESPACES);
    let namespaces: HashSet<_> = places.map(|place| place.namespace).collect();
    let mut keys = Vec::new();
    each(all, |object| {
        let is_near = |place: kube_objects::Place<'_>| {
            namespaces.contains(&None) || namespaces.contains(&place.namespace)
        };
        let may_belong = object.class == Class::Opaque
            && !family.keys.contains(&Id::of(&object.key))
            && kubernetes.place(&object.key).is_some_and(is_near);
        keys.extend(may_belong.then_some(object.key));
    })?;
    Ok(keys)
}
