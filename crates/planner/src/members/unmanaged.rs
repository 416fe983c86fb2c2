//! Accounts for unmanaged members while no quorum answers.
//!
//! The operator sees no pod of theirs. So it cannot tell whether they are gone or how much data they have, and they may
//! even hold the quorum and serve. Each counts as *left*, with its vote and its data, until a person declares it lost
//! in the Cluster's annotation [`crate::APPROVAL`]. etcd uses no member ID twice, so that declaration cannot apply to a later
//! member.

use std::collections::BTreeSet;

use crate::members::descriptions::{Awaited, few};
use crate::values::desired::Desired;
use crate::values::question::resolve_command;
use crate::values::record::Record;

/// An unmanaged member is named by this prefix and its etcd member ID in hexadecimal.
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
        let member =
            |(&id, &is_voter)| UnmanagedMember { id, is_voter, is_lost: lost.contains(&id) };
        Self(record.unmanaged.iter().map(member).collect())
    }

    /// The recorded unmanaged members, as if a person had declared all of them lost. This serves only to decide whether
    /// to look for a backup. The recovery itself still waits for the declaration.
    pub(crate) fn all_declared_lost(record: &Record) -> Self {
        let member = |(&id, &is_voter)| UnmanagedMember { id, is_voter, is_lost: true };
        Self(record.unmanaged.iter().map(member).collect())
    }

    /// Whether one of them may hold data.
    pub(crate) fn are_left(&self) -> bool {
        self.left().next().is_some()
    }

    pub(crate) fn voters(&self) -> usize {
        self.0.iter().filter(|member| member.is_voter).count()
    }

    pub(crate) fn voters_left(&self) -> usize {
        self.left().filter(|member| member.is_voter).count()
    }

    /// The voters that a person has declared lost, for the message that says how many voters are gone.
    pub(crate) fn lost(&self) -> impl Iterator<Item = String> {
        self.0.iter().filter(|member| member.is_lost && member.is_voter).map(UnmanagedMember::name)
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.left().map(UnmanagedMember::name).collect()
    }

    fn left(&self) -> impl Iterator<Item = &UnmanagedMember> {
        self.0.iter().filter(|member| !member.is_lost)
    }

    /// The names of all members, whether or not they are declared lost.
    pub(crate) fn all_names(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(UnmanagedMember::name)
    }

    pub(crate) fn declared_names(&self) -> impl Iterator<Item = String> {
        self.0.iter().filter(|member| member.is_lost).map(UnmanagedMember::name)
    }

    /// The members that are left, and how to end the wait for them. `None` if there is none.
    pub(crate) fn awaited(&self, desired: &Desired) -> Option<Awaited> {
        let names = self.are_left().then(|| few(&self.names()))?;
        let them = if self.left().count() == 1 { "it" } else { "them" };
        let remedy = format!("bring {them} back, or run {}", resolve_command(&desired.cluster));
        Some(Awaited {
            members: format!("{names} (not managed by the operator)"),
            remedy: Some(remedy),
        })
    }
}

impl UnmanagedMember {
    fn name(&self) -> String {
        format!("{PREFIX}{:x}", self.id)
    }
}

/// The parsed annotation [`crate::APPROVAL`], a list of lost members such as `kv-0001,kv-0002,foreign-8e9e05c5`.
pub(crate) struct Approval {
    /// The names of the managed members in it, joined by commas, or `None` without the annotation. Unlike `None`, an
    /// empty string approves a recovery in which only unmanaged voters are lost.
    pub(crate) managed: Option<String>,
    /// The unmanaged members that it declares lost.
    unmanaged: BTreeSet<u64>,
    /// The entries with an `@`, each of which gives up the data of a survivor.
    pub(crate) survivors: Vec<String>,
}

impl Approval {
    pub(crate) fn of(desired: &Desired) -> Self {
        let names = || desired.approved.iter().flat_map(|all| all.split(',')).map(str::trim);
        let managed: Vec<&str> = names()
            .filter(|name| parse_unmanaged_id(name).is_none() && !name.contains('@'))
            .collect();
        let is_annotated = desired.approved.is_some();
        Self {
            managed: is_annotated.then(|| managed.join(",")),
            unmanaged: names().filter_map(parse_unmanaged_id).collect(),
            survivors: names().filter(|name| name.contains('@')).map(str::to_owned).collect(),
        }
    }
}

fn parse_unmanaged_id(name: &str) -> Option<u64> {
    u64::from_str_radix(name.strip_prefix(PREFIX)?, 16).ok()
}
