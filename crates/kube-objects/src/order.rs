//! The order in which objects must be written, so that the garbage collector never sees a dependent without its owner.
//!
//! A family is an owner with all its dependents. It is written as a whole: if all owners came first, their controllers
//! would create new passwords and empty claims before the old ones are back.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap, HashMap};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use crate::metadata::Metadata;

/// Collects objects, and orders them. It keeps about 100 bytes for each, whatever their size.
#[derive(Debug, Default)]
pub struct Order {
    objects: Vec<(Tier, Rank)>,
    /// The index of each object, by the hashes under which others refer to it.
    known: HashMap<u64, usize>,
    /// The hash of an owner, and the index of its dependent.
    references: Vec<(u64, usize)>,
}

/// When an object is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Turn {
    /// The number of objects that are written before it.
    pub position: usize,
    /// The same for all objects that belong into one transaction. Their positions are consecutive.
    pub family: usize,
    /// Families of one stage may be written at the same time, once all earlier stages are complete.
    pub stage: u8,
}

/// A family with a CRD or a Namespace is written in the earliest tier of its members, and any other in the latest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Tier {
    Definition,
    Namespace,
    Unrelated,
    Family,
    /// Its owners are unknown, so all of them must come first.
    Unreadable,
}

/// Decides among the members of a family whose owners have been written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// Kubernetes creates it as soon as it sees the Namespace.
    Default,
    /// A controller would replace it with one that lacks the data.
    Data,
    Other,
}

impl Order {
    /// Adds the next object. `None` stands for one whose metadata cannot be read.
    pub fn add(&mut self, object: Option<&Metadata>) {
        let Some(object) = object else {
            self.objects.push((Tier::Unreadable, Rank::Other));
            return;
        };
        let index = self.objects.len();
        let identity = &object.identity;
        if !identity.uid.is_empty() {
            self.known.insert(hash("uid", &identity.uid), index);
        }
        self.references.extend(object.owners.iter().map(|it| (hash("uid", &it.uid), index)));
        let tier = if object.is_definition() {
            Tier::Definition
        } else if object.is_namespace() {
            self.known.insert(hash("namespace", &identity.name), index);
            Tier::Namespace
        } else if object.owners.is_empty() {
            Tier::Unrelated
        } else {
            Tier::Family
        };
        let rank = if object.is_namespace_default() {
            self.references.push((hash("namespace", &object.namespace), index));
            Rank::Default
        } else if identity.is("", "Secret") || identity.is("", "PersistentVolumeClaim") {
            Rank::Data
        } else {
            Rank::Other
        };
        self.objects.push((tier, rank));
    }

    /// Adds an object whose metadata cannot be read, but whose dependents name its UID. They wait for it.
    pub fn add_unreadable_owner(&mut self, uid: &str) {
        self.known.insert(hash("uid", uid), self.objects.len());
        self.add(None);
    }

    /// The turn of each object, in the order in which they were added. A cycle is broken at an arbitrary place.
    pub fn finish(self) -> Vec<Turn> {
        let Self { objects, known, references } = self;
        let resolve = |(owner, dependent)| Some((*known.get(&owner)?, dependent));
        let mut edges: Vec<_> = references.into_iter().filter_map(resolve).collect();
        drop(known);
        edges.sort_unstable();
        let mut graph = Graph::new(objects, edges);
        let mut members: Vec<_> = (0..graph.nodes.len()).map(|it| (graph.root(it), it)).collect();
        members.sort_unstable_by_key(|&(root, index)| (graph.tier(root), root, index));
        let mut turns = vec![Turn::default(); members.len()];
        let mut position = 0;
        for (family, members) in members.chunk_by(|one, other| one.0 == other.0).enumerate() {
            let stage = members.first().map_or(0, |(root, _)| graph.tier(*root) as u8);
            for index in graph.owners_first(members.iter().map(|it| it.1).collect()) {
                if let Some(turn) = turns.get_mut(index) {
                    *turn = Turn { position, family, stage };
                }
                position += 1;
            }
        }
        turns
    }
}

fn hash(kind: &str, text: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one((kind, text))
}

struct Node {
    /// In the root of a family, that of the family.
    tier: Tier,
    rank: Rank,
    /// Leads to the root of the family, as in any union-find structure.
    parent: usize,
    /// The owners that have not had their turn.
    waits_for: usize,
}

struct Graph {
    nodes: Vec<Node>,
    /// Owners and their dependents, sorted.
    edges: Vec<(usize, usize)>,
}

impl Graph {
    fn new(objects: Vec<(Tier, Rank)>, edges: Vec<(usize, usize)>) -> Self {
        let node = |(parent, (tier, rank))| Node { tier, rank, parent, waits_for: 0 };
        let nodes = objects.into_iter().enumerate().map(node).collect();
        let mut graph = Self { nodes, edges: Vec::new() };
        for &(owner, dependent) in &edges {
            graph.join(owner, dependent);
        }
        Self { edges, ..graph }
    }

    fn join(&mut self, owner: usize, dependent: usize) {
        let [root, other] = [owner, dependent].map(|it| self.root(it));
        let is_unreadable = self.tier(root).max(self.tier(other)) == Tier::Unreadable;
        let tier = match self.tier(root).min(self.tier(other)) {
            Tier::Unrelated | Tier::Family if is_unreadable => Tier::Unreadable,
            Tier::Unrelated => Tier::Family,
            tier => tier,
        };
        self.update(other, |node| node.parent = root);
        self.update(root, |node| node.tier = tier);
        self.update(dependent, |node| node.waits_for += 1);
    }

    fn root(&mut self, mut index: usize) -> usize {
        while self.parent(index) != index {
            let grandparent = self.parent(self.parent(index));
            self.update(index, |node| node.parent = grandparent);
            index = grandparent;
        }
        index
    }

    /// Kahn's algorithm over one family.
    fn owners_first(&mut self, mut left: BTreeSet<usize>) -> Vec<usize> {
        let mut ready: BinaryHeap<_> = left.iter().filter_map(|it| self.if_ready(*it)).collect();
        let mut ordered = Vec::with_capacity(left.len());
        while let Some(next) = ready.pop().map(|it| it.0.1).or_else(|| left.first().copied()) {
            if !left.remove(&next) {
                continue;
            }
            ordered.push(next);
            let mut edge = self.edges.partition_point(|(owner, _)| *owner < next);
            while let Some(&(_, dependent)) = self.edges.get(edge).filter(|it| it.0 == next) {
                self.update(dependent, |node| node.waits_for -= 1);
                ready.extend(self.if_ready(dependent));
                edge += 1;
            }
        }
        ordered
    }

    fn if_ready(&self, index: usize) -> Option<Reverse<(Rank, usize)>> {
        let node = self.nodes.get(index)?;
        (node.waits_for == 0).then_some(Reverse((node.rank, index)))
    }

    fn parent(&self, index: usize) -> usize {
        self.nodes.get(index).map_or(index, |node| node.parent)
    }

    fn tier(&self, index: usize) -> Tier {
        self.nodes.get(index).map_or(Tier::Unreadable, |node| node.tier)
    }

    fn update(&mut self, index: usize, change: impl FnOnce(&mut Node)) {
        if let Some(node) = self.nodes.get_mut(index) {
            change(node);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::Identity;

    /// The name is also the UID.
    fn object(kind: &str, name: &str, owners: &[&str]) -> Metadata {
        let group = if kind == "CustomResourceDefinition" { "apiextensions.k8s.io" } else { "" };
        let identity = |name: &str| Identity {
            group: group.into(),
            kind: kind.into(),
            name: name.into(),
            uid: name.into(),
        };
        Metadata {
            identity: identity(name),
            namespace: "shop".into(),
            owners: owners.iter().copied().map(identity).collect(),
            ..Metadata::default()
        }
    }

    fn turns(objects: &[Metadata]) -> Vec<Turn> {
        let mut order = Order::default();
        for object in objects {
            match &*object.identity.uid {
                uid @ "encrypted" => order.add_unreadable_owner(uid),
                _ => order.add(Some(object)),
            }
        }
        order.finish()
    }

    /// The names in order, with `|` between families.
    fn shown(objects: &[Metadata]) -> String {
        let mut all: Vec<_> = turns(objects).into_iter().zip(objects).collect();
        all.sort_by_key(|(turn, _)| turn.position);
        let families = all.chunk_by(|one, other| one.0.family == other.0.family).map(|family| {
            family.iter().map(|it| &*it.1.identity.name).collect::<Vec<_>>().join(" ")
        });
        families.collect::<Vec<_>>().join(" | ")
    }

    #[test]
    fn containers_come_first_and_unreadable_objects_last() {
        let objects = [
            object("ConfigMap", "note", &["encrypted"]),
            object("Secret", "encrypted", &[]),
            object("Pod", "pod", &["db"]),
            object("Secret", "password", &["db"]),
            object("Widget", "db", &[]),
            object("ConfigMap", "plain", &[]),
            object("ServiceAccount", "default", &[]),
            object("Namespace", "shop", &["tenant"]),
            object("Tenant", "tenant", &[]),
            object("CustomResourceDefinition", "crd", &[]),
        ];
        let expected = "crd | tenant shop default | plain | db password pod | encrypted note";
        assert_eq!(shown(&objects), expected);
    }

    #[test]
    fn each_member_of_a_cycle_gets_one_turn() {
        let objects =
            [object("A", "a", &["b"]), object("A", "b", &["a", "a"]), object("A", "c", &["c"])];
        assert_eq!(shown(&objects), "a b | c");
    }

    #[test]
    fn no_dependent_comes_before_its_owner_or_in_another_family() {
        let kinds = ["CustomResourceDefinition", "Namespace", "Secret", "Pod", "Widget"];
        for seed in 0..500 {
            let mut random = fastrand::Rng::with_seed(seed);
            let mut objects = Vec::new();
            for number in 1..random.usize(2..60) {
                // Owners have lower numbers, so there is no cycle. The owner 0 does not exist.
                let count = random.usize(..3);
                let owners: Vec<_> =
                    (0..count).map(|_| random.usize(..number).to_string()).collect();
                let owners: Vec<_> = owners.iter().map(String::as_str).collect();
                objects.push(object(random.choice(kinds).unwrap(), &number.to_string(), &owners));
            }
            random.shuffle(&mut objects);
            let mut turns = turns(&objects);
            let by_uid: HashMap<_, _> =
                objects.iter().map(|it| &it.identity.uid).zip(&turns).collect();
            for (object, turn) in objects.iter().zip(&turns) {
                for owner in object.owners.iter().filter_map(|it| by_uid.get(&it.uid)) {
                    assert!(owner.position < turn.position, "seed {seed}");
                    assert_eq!(owner.family, turn.family, "seed {seed}");
                }
            }
            turns.sort_by_key(|turn| turn.position);
            assert!(turns.iter().map(|turn| turn.position).eq(0..objects.len()), "seed {seed}");
            assert!(turns.is_sorted_by_key(|turn| turn.family), "seed {seed}");
        }
    }
}
