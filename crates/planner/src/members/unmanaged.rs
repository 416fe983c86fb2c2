//! Members that the operator did not add, while no quorum answers.
//!
//! The operator sees no pod of theirs. So it cannot tell whether they are gone or how far their data goes, and they may
//! even hold the quorum and serve. Each counts as a voter and as a survivor until a person declares it lost by its etcd
//! member ID. etcd uses no ID twice.

use std::collections::BTreeSet;

use crate::values::desired::{APPROVAL, Desired};
use crate::values::record::Record;

/// The prefix of the ID in the annotation and in the status.
const PREFIX: &str = "foreign-";

/// A member that the operator did not add.
#[derive(Clone, Copy)]
struct UnmanagedMember {
    id: u64,
    is_voter: bool,
    /// A person has declared it lost.
    is_lost: bool,
}

/// The unmanaged members of the last known membership.
pub(crate) struct UnmanagedMembers(Vec<UnmanagedMember>);

impl UnmanagedMembers {
    pub(crate) fn of(desired: &Desired, record: &Record) -> Self {
        let lost = Approval::of(desired).unmanaged;
        let one = |(&id, &is_voter)| UnmanagedMember { id, is_voter, is_lost: lost.contains(&id) };
        Self(record.unmanaged.iter().map(one).collect())
    }

    /// The same, all declared lost.
    pub(crate) fn all_declared_lost(record: &Record) -> Self {
        let one = |(&id, &is_voter)| UnmanagedMember { id, is_voter, is_lost: true };
        Self(record.unmanaged.iter().map(one).collect())
    }

    /// Whether one of them may hold data.
    pub(crate) fn are_left(&self) -> bool {
        self.left().next().is_some()
    }

    pub(crate) fn voters(&self) -> usize {
        self.0.iter().filter(|one| one.is_voter).count()
    }

    pub(crate) fn voters_left(&self) -> usize {
        self.left().filter(|one| one.is_voter).count()
    }

    /// The voters that a person has declared lost.
    pub(crate) fn lost(&self) -> impl Iterator<Item = String> {
        self.0.iter().filter(|one| one.is_lost && one.is_voter).map(UnmanagedMember::name)
    }

    /// The members that may hold data.
    pub(crate) fn names(&self) -> Vec<String> {
        self.left().map(UnmanagedMember::name).collect()
    }

    fn left(&self) -> impl Iterator<Item = &UnmanagedMember> {
        self.0.iter().filter(|one| !one.is_lost)
    }

    /// What a person can do so that the operator does not wait for them; none if it does not. `gone`: managed voters
    /// that are gone.
    pub(crate) fn advice(&self, desired: &Desired, gone: &[u32]) -> Option<String> {
        let first = self.left().next()?;
        let (name, namespace) = (&desired.cluster.name, &desired.cluster.namespace);
        let gone = gone.iter().map(|number| desired.cluster.member(*number));
        let value: Vec<String> = gone.chain(self.0.iter().map(UnmanagedMember::name)).collect();
        Some(format!(
            "{} was not added by the operator, which cannot check its data: bring it back, or, if etcd still has a \
             quorum, remove it with `etcdctl member remove {:x}`; to declare it lost, with any data that only it \
             holds: `kubectl -n {namespace} annotate --overwrite etcd {name} {APPROVAL}={}`",
            self.names().join(", "),
            first.id,
            value.join(",")
        ))
    }
}

impl UnmanagedMember {
    fn name(&self) -> String {
        format!("{PREFIX}{:x}", self.id)
    }
}

/// The value of the annotation [`APPROVAL`].
pub(crate) struct Approval {
    /// The managed members that it names; none without an annotation.
    pub(crate) own: Option<String>,
    /// The unmanaged members that it declares lost.
    unmanaged: BTreeSet<u64>,
}

impl Approval {
    pub(crate) fn of(desired: &Desired) -> Self {
        let names = || desired.approved.iter().flat_map(|all| all.split(',')).map(str::trim);
        let own: Vec<&str> = names().filter(|name| id(name).is_none()).collect();
        let is_there = desired.approved.is_some();
        Self { own: is_there.then(|| own.join(",")), unmanaged: names().filter_map(id).collect() }
    }
}

fn id(name: &str) -> Option<u64> {
    u64::from_str_radix(name.strip_prefix(PREFIX)?, 16).ok()
}
