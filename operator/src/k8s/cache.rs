//! A cache of one kind of object that keeps compressed JSON, which takes a tenth of the memory of parsed objects.
//!
//! Objects are selected by their [`Head`], and only those are parsed. They come out with the same types and fields as they
//! went in. The last few stay parsed, so with ten clusters nothing is parsed twice.

mod head;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kube::ResourceExt;
use kube::runtime::reflector::ObjectRef;
use kube::runtime::watcher::Event;
use lz4_flex::block::{compress_prepend_size, decompress_size_prepended};
use planner::names::ClusterName;
use tokio_util::sync::CancellationToken;

pub use head::{Cached, Head};

const PARSED: usize = 64;
const DELETED: usize = 64;

/// The objects of one kind, as the watch has seen them last.
pub struct Cache<K> {
    objects: Arc<Mutex<Objects<K>>>,
    filled: CancellationToken,
}

struct Objects<K> {
    /// By namespace and name.
    entries: BTreeMap<(Box<str>, Box<str>), Entry<K>>,
    recent: Recent<K>,
    /// The objects that were deleted last, with their UIDs, the newest first.
    deleted: VecDeque<(Option<String>, Body<K>)>,
    /// The number of lists that have begun.
    list: u64,
}

struct Entry<K> {
    head: Head,
    version: Option<String>,
    /// The last list that has named the object.
    list: u64,
    body: Body<K>,
}

/// The objects that were parsed last, the newest first. A weak pointer would keep the memory of each one.
struct Recent<K> {
    objects: VecDeque<Arc<K>>,
    /// How many were ever parsed.
    count: u64,
}

enum Body<K> {
    /// With the [`Recent::count`] at which it was last parsed.
    Json(Box<[u8]>, Option<u64>),
    /// A malformed object cannot be written as JSON again.
    Parsed(Arc<K>),
}

impl<K> Default for Cache<K> {
    fn default() -> Self {
        let objects = Objects {
            entries: BTreeMap::new(),
            recent: Recent { objects: VecDeque::new(), count: 0 },
            deleted: VecDeque::new(),
            list: 0,
        };
        Self { objects: Arc::new(Mutex::new(objects)), filled: CancellationToken::new() }
    }
}

impl<K> Clone for Cache<K> {
    fn clone(&self) -> Self {
        Self { objects: Arc::clone(&self.objects), filled: self.filled.clone() }
    }
}

impl<K: Cached> Cache<K> {
    pub fn get(&self, key: &ObjectRef<K>) -> Option<Arc<K>> {
        let Objects { entries, recent, .. } = &mut *self.objects();
        let namespace = key.namespace.as_deref().unwrap_or_default();
        entries.get_mut(&(namespace.into(), key.name.as_str().into()))?.body.object(recent)
    }

    /// The last state of the object with this UID, if the watch has recently reported its deletion. See
    /// [`Cached::REMEMBERS_DELETED`].
    pub fn deleted(&self, uid: &str) -> Option<Arc<K>> {
        let Objects { deleted, recent, .. } = &mut *self.objects();
        let (_, body) = deleted.iter_mut().find(|(of, _)| of.as_deref() == Some(uid))?;
        body.object(recent)
    }

    /// The objects that name this cluster by a label or as their owner, also those of an earlier cluster of its name.
    pub fn of_cluster(&self, name: &ClusterName) -> Vec<Arc<K>> {
        self.in_namespace(&name.namespace, |head| head.is_of(&name.name))
    }

    /// The wanted objects of one namespace, in the order of their names.
    pub fn in_namespace(&self, namespace: &str, is_wanted: impl Fn(&Head) -> bool) -> Vec<Arc<K>> {
        let Objects { entries, recent, .. } = &mut *self.objects();
        let here = entries.range_mut((namespace.into(), "".into())..);
        let here = here.take_while(|((of, _), _)| **of == *namespace).map(|(_, entry)| entry);
        here.filter(|it| is_wanted(&it.head)).filter_map(|it| it.body.object(recent)).collect()
    }

    /// The wanted objects of all namespaces. This reads every head, so it is not for each reconcile.
    pub fn anywhere(&self, is_wanted: impl Fn(&Head) -> bool) -> Vec<Arc<K>> {
        let Objects { entries, recent, .. } = &mut *self.objects();
        let wanted = entries.values_mut().filter(|it| is_wanted(&it.head));
        wanted.filter_map(|it| it.body.object(recent)).collect()
    }

    /// What `read` returns for each namespace and head. Parses nothing.
    pub fn heads<T, C: FromIterator<T>>(&self, read: impl Fn(&str, &Head) -> Option<T>) -> C {
        self.objects()
            .entries
            .iter()
            .filter_map(|((namespace, _), it)| read(namespace, &it.head))
            .collect()
    }

    /// Returns once the cache has its first list.
    pub async fn filled(&self) {
        self.filled.cancelled().await;
    }

    /// Takes an event of the watch, and returns the objects that it has changed or removed.
    ///
    /// A new list replaces the objects one by one, and at its end removes those that it has not named. So no kind is ever
    /// held twice.
    pub fn apply(&self, event: Event<K>) -> Vec<K> {
        let Objects { entries, recent, deleted, list } = &mut *self.objects();
        let key = |it: &K| (it.namespace().unwrap_or_default().into(), it.name_any().into());
        match event {
            Event::Init => {
                *list += 1;
                Vec::new()
            }
            Event::InitApply(object) | Event::Apply(object) => {
                let version = object.resource_version();
                let known = entries.get_mut(&key(&object));
                if let Some(same) = known.filter(|it| version.is_some() && it.version == version) {
                    same.list = *list;
                    return Vec::new();
                }
                let body = Body::of(&object);
                entries.insert(
                    key(&object),
                    Entry { head: Head::of(&object), version, list: *list, body },
                );
                vec![object]
            }
            Event::Delete(object) => {
                entries.remove(&key(&object));
                if K::REMEMBERS_DELETED {
                    deleted.truncate(DELETED - 1);
                    deleted.push_front((object.uid(), Body::of(&object)));
                }
                vec![object]
            }
            Event::InitDone => {
                let gone = entries.extract_if(.., |_, entry| entry.list != *list);
                let gone = gone.filter_map(|(_, mut entry)| entry.body.object(recent));
                let gone = gone.map(Arc::unwrap_or_clone).collect();
                self.filled.cancel();
                gone
            }
        }
    }

    fn objects(&self) -> MutexGuard<'_, Objects<K>> {
        self.objects.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K: Cached> Body<K> {
    fn of(object: &K) -> Self {
        match object.to_json() {
            Some(json) => Self::Json(compress_prepend_size(&json)[..].into(), None),
            None => Self::Parsed(Arc::new(object.clone())),
        }
    }

    fn object(&mut self, recent: &mut Recent<K>) -> Option<Arc<K>> {
        let (json, parsed) = match self {
            Self::Json(json, parsed) => (json, parsed),
            Self::Parsed(object) => return Some(Arc::clone(object)),
        };
        let age = parsed.and_then(|at| usize::try_from(recent.count - at).ok());
        age.and_then(|age| recent.objects.get(age)).cloned().or_else(|| {
            let json = decompress_size_prepended(json).map_err(serde::de::Error::custom);
            let read = json.and_then(|json| serde_json::from_slice(&json)).inspect_err(|error| {
                tracing::error!(kind = %K::kind(&()), %error, "a cached object cannot be read; please report this as a bug");
            });
            let object: Arc<K> = Arc::new(read.ok()?);
            recent.objects.truncate(PARSED - 1);
            recent.objects.push_front(Arc::clone(&object));
            recent.count += 1;
            *parsed = Some(recent.count);
            Some(object)
        })
    }
}
