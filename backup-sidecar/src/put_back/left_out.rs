//! `--deleted`: finds objects that plainly went with the deletion, but are not selected.
//!
//! `helm uninstall` and `kubectl delete -f` can delete the contents of a namespace or a CRD first. And the API server
//! deletes a Service's Endpoints, although they have no owner.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Duration;

use archive::choosing::moment::Moment;
use archive_reader::{Code, Keyspace, RestorePlan, Selection, Target, Warning};
use etcd::MemberClient;

use super::findings::{Examples, MOST_EXAMPLES};
use super::kubernetes::{DEFINITIONS, Id, Kubernetes, NAMESPACES};
use super::live::unreadable;
use super::trail::{Deletion, Trail, Version};
use crate::reading::opened::Opened;

/// The longest pause between deletions that belong together.
const PAUSE: Duration = Duration::from_mins(1);
/// The same in revisions, if no change log dates them.
const UNDATED_PAUSE: u64 = 1000;
/// A longer series of deletions is routine, and each pause costs requests to the store.
const MOST_PAUSES: usize = 10;
/// Bounds the memory, however many deletions the history has. At least the last half of these are remembered.
const MOST_DELETIONS: usize = 100_000;
/// Types whose objects come and go without an owner.
const SHORT_LIVED: [&str; 4] = ["endpoints", "endpointslices", "events", "leases"];

/// The names of the selected Namespaces and CRDs.
pub(super) struct Containers {
    pub namespaces: BTreeSet<String>,
    pub definitions: BTreeSet<String>,
    /// The keys of the objects that may depend on a selected one, but cannot be read.
    pub unreadable: Vec<Vec<u8>>,
}

#[derive(Clone, Copy)]
struct Life {
    created: u64,
    deletion_began: u64,
}

#[derive(Default)]
pub(super) struct LeftOut {
    /// The objects without an owner that were deleted in the containers.
    deleted: BTreeMap<Vec<u8>, Life>,
    /// The revision from which all containers exist.
    containers_created: u64,
    /// The last change of a selected object.
    last_change: u64,
    /// The Endpoints of selected Services without a selector, which no controller recreates.
    endpoints: BTreeSet<Vec<u8>>,
    /// See [`Containers::unreadable`].
    pub unreadable: Vec<Vec<u8>>,
}

impl LeftOut {
    /// Blocks.
    pub fn read(
        keyspace: &Keyspace,
        kubernetes: &Kubernetes,
        selection: &Selection,
        containers: &Containers,
    ) -> anyhow::Result<Self> {
        let mut found = Self::default();
        let mut trails: HashMap<Id, Trail> = HashMap::new();
        let mut existing_endpoints = HashSet::new();
        keyspace.records(&Selection::new(Vec::new(), kubernetes.prefixes()), |record| {
            let key = &record.key;
            let Some(place) = kubernetes.place(key) else { return Ok(()) };
            let resource = &*place.resource();
            let is_inside = containers.definitions.contains(resource)
                || place.namespace.is_some_and(|it| containers.namespaces.contains(it));
            if selection.contains(key) {
                found.last_change = record.mod_revision;
                if matches!(resource, NAMESPACES | DEFINITIONS) {
                    found.containers_created = found.containers_created.max(record.create_revision);
                } else if resource == "services"
                    && kubernetes
                        .json(key, &record.value)
                        .get("spec")
                        .is_some_and(|spec| spec.get("selector").is_none())
                {
                    found.endpoints.extend(kubernetes.keys(
                        "endpoints",
                        place.namespace,
                        place.name,
                    ));
                }
            } else if resource == "endpoints" && record.is_deletion {
                existing_endpoints.remove(&Id::of(key));
            } else if resource == "endpoints" {
                existing_endpoints.insert(Id::of(key));
            } else if is_inside && !SHORT_LIVED.contains(&resource) {
                let metadata = kubernetes.metadata(key, &record.value);
                let mut trail = trails.remove(&Id::of(key)).unwrap_or_default();
                if metadata.as_ref().is_some_and(|it| !it.owners.is_empty()) {
                    return Ok(());
                }
                trail.see(Version::new(&record, metadata.as_ref()));
                if let Some(Deletion { began, before: Some(before), .. }) = trail.deletion {
                    found.note_deletion(
                        key.clone(),
                        Life { created: before.created, deletion_began: began },
                    );
                }
                if !record.is_deletion {
                    trails.insert(Id::of(key), trail);
                }
            }
            Ok(())
        })?;
        found.endpoints.retain(|key| existing_endpoints.contains(&Id::of(key)));
        Ok(found)
    }

    fn note_deletion(&mut self, key: Vec<u8>, life: Life) {
        if self.deleted.len() >= MOST_DELETIONS {
            let mut deleted = Vec::from_iter(std::mem::take(&mut self.deleted));
            deleted.sort_by_key(|(_, life)| Reverse(life.deletion_began));
            self.deleted = deleted.into_iter().take(MOST_DELETIONS / 2).collect();
        }
        self.deleted.insert(key, life);
    }

    pub async fn warnings(
        &self,
        opened: &Opened,
        plan: &RestorePlan,
        client: &MemberClient,
    ) -> anyhow::Result<Vec<Warning>> {
        let moment = plan.revision;
        let mut texts = Vec::new();
        if !self.deleted.is_empty() {
            let (mut keys, mut earlier) = (Vec::new(), moment);
            for _ in 0..MOST_PAUSES {
                let since = Box::pin(a_pause_before(opened, plan, earlier + 1)).await;
                let longer = self
                    .just_before(moment, since.unwrap_or(earlier.saturating_sub(UNDATED_PAUSE)));
                if longer.1 >= earlier {
                    break;
                }
                (keys, earlier) = longer;
            }
            let keys = missing(client, keys).await?;
            let advice = if self.last_change > earlier {
                format!(
                    "Other objects changed meanwhile, so run this with --at {moment} first, and then with --at {earlier}"
                )
            } else {
                format!("To include them, add --at {earlier}; to leave them out, add --at {moment}")
            };
            if !keys.is_empty() {
                texts.push(format!(
                    "these objects were deleted just before, and stay away: {keys}. {advice}"
                ));
            }
        }
        let keys = missing(client, self.endpoints.iter().map(Vec::as_slice).collect()).await?;
        if !keys.is_empty() {
            texts.push(format!(
                "these Endpoints were deleted with their Service, and no controller recreates them: {keys}. Name them \
                 too, as endpoints/NAME"
            ));
        }
        let keys = missing(client, self.unreadable.iter().map(Vec::as_slice).collect()).await?;
        if !keys.is_empty() {
            texts.push(format!(
                "these objects are missing too, and stay away because their owners cannot be read: {keys}. If they \
                 are encrypted at rest, pass --encryption-config with their keys, or name them too"
            ));
        }
        Ok(texts.into_iter().map(|text| Warning::new(Code::PartlyUndone, text)).collect())
    }

    /// The objects that were deleted after `since`, as far back as there is one revision at which all were alive.
    /// Also returns that revision.
    fn just_before(&self, mut moment: u64, since: u64) -> (Vec<&[u8]>, u64) {
        let mut deleted: Vec<_> = self.deleted.iter().collect();
        deleted.sort_by_key(|(_, life)| Reverse(life.deletion_began));
        let mut all_created = self.containers_created;
        let mut keys = Vec::new();
        for (key, life) in deleted {
            if life.deletion_began <= since.max(all_created) {
                break;
            }
            moment = life.deletion_began - 1;
            all_created = all_created.max(life.created);
            keys.push(key.as_slice());
        }
        (keys, moment)
    }
}

/// etcd's revision a [`PAUSE`] before this one, if the change log tells.
async fn a_pause_before(opened: &Opened, plan: &RestorePlan, revision: u64) -> Option<u64> {
    let at = async |moment| {
        let found = opened.reader.plan(Target::new(plan.target.backup, Some(moment))).await;
        found.ok().filter(|it| it.inexact.is_none())
    };
    let began = at(Moment::Revision(revision)).await?.time?;
    let earlier = at(Moment::Time(began.checked_sub(PAUSE).ok()?)).await?;
    earlier.is_marked.then_some(earlier.revision)
}

/// The keys that the running etcd lacks. Once there are enough examples, the rest count as missing.
async fn missing(client: &MemberClient, keys: Vec<&[u8]>) -> anyhow::Result<Examples> {
    let mut missing = Examples::default();
    for key in keys {
        if missing.count >= MOST_EXAMPLES || client.get(key).await.map_err(unreadable)?.is_none() {
            missing.add(key);
        }
    }
    Ok(missing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_deletions_are_remembered() {
        let mut found = LeftOut::default();
        for deletion_began in 1..=100_001_u64 {
            found.note_deletion(
                deletion_began.to_le_bytes().into(),
                Life { created: 0, deletion_began },
            );
        }
        let (keys, moment) = found.just_before(100_001, 0);
        assert_eq!((keys.len(), moment), (50_001, 50_000));
    }

    #[test]
    fn a_series_of_deletions_ends_at_a_pause_or_where_an_object_did_not_exist_yet() {
        for (situation, containers_created, lives, expected) in [
            ("one command", 2, [(3, 85), (4, 93)], (2, 84)),
            ("an old deletion", 2, [(3, 50), (4, 93)], (1, 92)),
            ("only old deletions", 2, [(3, 50), (4, 80)], (0, 100)),
            ("an earlier namespace of this name", 95, [(3, 85), (4, 93)], (0, 100)),
            ("one object replaced the other", 2, [(3, 85), (86, 93)], (1, 92)),
        ] {
            let lives = lives.map(|(created, deletion_began)| Life { created, deletion_began });
            let deleted = [b"a".to_vec(), b"b".to_vec()].into_iter().zip(lives).collect();
            let found = LeftOut { deleted, containers_created, ..LeftOut::default() };
            let (keys, moment) = found.just_before(100, 80);
            assert_eq!((keys.len(), moment), expected, "{situation}");
        }
    }
}
