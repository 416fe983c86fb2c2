//! Tells expected conflicts from errors, among the objects that changed between the comparison and their write.

use std::collections::{HashMap, HashSet};

use archive_reader::{Sorted, Sorter, show_key};
use etcd::{KeyValue, MemberClient};
use kube_objects::Metadata;

use super::kubernetes::{Id, Kubernetes};
use super::live::unreadable;
use super::objects::{Object, Objects};
use crate::terminal::output;

/// What has happened to an object whose write was skipped.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Conflict {
    /// An interrupted run has written it.
    AlreadyBack,
    /// Only missing objects are wanted, and Kubernetes creates this one in every namespace.
    Recreated,
    /// Somebody else has written or deleted it.
    Unexpected,
}

impl Conflict {
    /// `live` is what etcd has under the object's key now.
    fn of(
        object: &Object,
        live: Option<&KeyValue>,
        kubernetes: &Kubernetes,
        only_missing: bool,
    ) -> Self {
        let was_missing = object.edit.difference.present == 0;
        let has_same_uid = |live: &KeyValue| {
            let metadata = kubernetes.metadata(&live.key, &live.value);
            object.has_uid_of(metadata.as_ref()) == Some(true)
        };
        match live {
            Some(live) if live.value == object.edit.value => Self::AlreadyBack,
            // A controller has updated it since it came back.
            Some(live) if was_missing && has_same_uid(live) => Self::AlreadyBack,
            _ if only_missing && object.is(Metadata::is_namespace_default) => Self::Recreated,
            _ => Self::Unexpected,
        }
    }
}

/// One entry for each object whose write was skipped. Plain keys and deletions have none.
pub(super) struct Conflicts(HashMap<Id, Conflict>);

impl Conflicts {
    /// Reads the objects among the `changed` keys from etcd, and warns of those that Kubernetes has recreated.
    pub async fn find(
        client: &MemberClient,
        objects: &mut Objects,
        changed: &mut Sorted,
        only_missing: bool,
    ) -> anyhow::Result<Self> {
        let mut conflicts = HashMap::new();
        if objects.count() == 0 || changed.count() == 0 {
            return Ok(Self(conflicts));
        }
        let changed = ids(changed)?;
        let mut pass = objects.pass()?;
        while let Some(object) = pass.next().await? {
            if !changed.contains(&object.id()) {
                continue;
            }
            let live = client.get(object.key()).await.map_err(unreadable)?;
            let conflict = Conflict::of(&object, live.as_ref(), &objects.kubernetes, only_missing);
            if conflict == Conflict::Recreated {
                output::warn(format!(
                    "Kubernetes has already recreated {}; to overwrite it, put it back with --at",
                    show_key(object.key())
                ));
            }
            conflicts.insert(object.id(), conflict);
        }
        Ok(Self(conflicts))
    }

    /// Those of the `changed` keys that the result reports as errors.
    pub fn without_expected(&self, mut changed: Sorted) -> anyhow::Result<Sorted> {
        if self.0.is_empty() {
            return Ok(changed);
        }
        let mut errors = Sorter::default();
        for entry in changed.entries()? {
            let (key, _) = entry?;
            match self.0.get(&Id::of(&key)) {
                Some(Conflict::AlreadyBack | Conflict::Recreated) => {}
                Some(Conflict::Unexpected) | None => errors.push(&key, &[])?,
            }
        }
        Ok(errors.finish()?)
    }

    /// The keys that are not back, because of a conflict or because etcd has `refused` them.
    pub fn not_back(&self, refused: &mut Sorted) -> anyhow::Result<HashSet<Id>> {
        let mut not_back = ids(refused)?;
        for (id, conflict) in &self.0 {
            if *conflict != Conflict::AlreadyBack {
                not_back.insert(*id);
            }
        }
        Ok(not_back)
    }
}

fn ids(keys: &mut Sorted) -> anyhow::Result<HashSet<Id>> {
    keys.entries()?.map(|entry| Ok(Id::of(entry?.0))).collect()
}
