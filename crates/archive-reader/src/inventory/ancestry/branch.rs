//! Which cluster supersedes which.

use std::{collections::BTreeSet, sync::Arc};

use archive::{internal::Ancestry, inventory::Usability, layout::ArchivePath};

use crate::inventory::backup::Backup;
use crate::inventory::items::{Inventory, last_piece};

/// The stored data of one of the clusters that have had a name.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Branch {
    /// The cluster's UID.
    pub uid: String,
    /// The last revision in its backups and its change log.
    pub revision: u64,
    /// The revision of the users and roles in its newest readable backup. 0 without authentication.
    pub auth_revision: u64,
    /// `None` if its backups do not record that, or cannot be read.
    pub ancestry: Option<Ancestry>,
}

/// Which branch a rebuild gets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BranchChoice<'a> {
    /// The newest branch records no ancestry, so revisions and clocks decide.
    Unrecorded,
    /// This one lacks nothing.
    Complete(&'a Branch),
    /// Each of these lacks some data, so the user must choose.
    Conflict(Vec<&'a Branch>),
}

impl Branch {
    pub(crate) fn new(uid: &str, revision: u64, ancestry: Option<Ancestry>) -> Self {
        Self { uid: uid.to_owned(), revision, auth_revision: 0, ancestry }
    }

    /// The branches of `backups`, which are newest first, in that order. `stores` has their change logs.
    ///
    /// Unsigned data does not count, because anybody could have written it.
    pub fn all<'a>(
        backups: impl IntoIterator<Item = &'a Arc<Backup>>,
        stores: &[&Inventory],
    ) -> Vec<Self> {
        let signed: Vec<_> = backups
            .into_iter()
            .filter(|backup| backup.usability() != Usability::Unsigned)
            .collect();
        let branch_of = |archive: &ArchivePath| {
            let own = || signed.iter().filter(|backup| backup.archive == *archive);
            let backed_up = own().map(|backup| backup.id.revision());
            let pieces =
                stores.iter().filter_map(|store| last_piece(store.runs_of(archive), false));
            let records = own().filter_map(|backup| backup.ancestry.as_ref());
            let newest = own().find(|backup| backup.has_manifest());
            Self {
                auth_revision: newest.and_then(|backup| backup.auth_revision).unwrap_or_default(),
                uid: archive.uid().to_owned(),
                revision: backed_up.chain(pieces.map(|piece| piece.last)).max().unwrap_or_default(),
                ancestry: records.min_by_key(|record| record.is_provisional).cloned(),
            }
        };
        let mut seen = BTreeSet::new();
        let archives = signed.iter().map(|backup| &backup.archive);
        archives.filter(|archive| seen.insert(*archive)).map(branch_of).collect()
    }

    /// Chooses among branches that are newest first. If several have the same data, the newest one has the latest users
    /// and spec.
    pub fn choose(branches: &[Self]) -> BranchChoice<'_> {
        if branches.first().is_none_or(|newest| newest.ancestry.is_none()) {
            return BranchChoice::Unrecorded;
        }
        let mut recorded = branches.iter().filter(|branch| branch.ancestry.is_some());
        if let Some(complete) = recorded.find(|branch| !branches.iter().any(|it| branch.lacks(it)))
        {
            return BranchChoice::Complete(complete);
        }
        let is_outdated = |branch: &Self| {
            branches.iter().any(|other| other.supersedes(branch) && !branch.supersedes(other))
        };
        BranchChoice::Conflict(branches.iter().filter(|branch| !is_outdated(branch)).collect())
    }

    /// Whether `other` is known to hold data that this branch neither has nor has declined. Nothing is known of a branch
    /// that no record covers.
    pub fn lacks(&self, other: &Self) -> bool {
        let Some(ancestry) = &self.ancestry else { return false };
        let is_covered = other.ancestry.is_some() || ancestry.settled_up_to(&other.uid).is_some();
        is_covered && other.uid != self.uid && !self.supersedes(other)
    }

    /// Whether choosing this branch over `other` loses nothing that the user still wants.
    pub fn supersedes(&self, other: &Self) -> bool {
        if self.lacks_users_of(other) {
            return false;
        }
        if self.has_settled(&other.uid, other.revision) {
            return true;
        }
        // A cluster that nobody wrote to consists of its ancestors' data, and of the user's choice against other data.
        let Some(theirs) = other.ancestry.as_ref().filter(|_| !other.has_writes_by(other.revision))
        else {
            return false;
        };
        theirs.ancestors.entries().all(|(uid, revision)| self.has_settled(uid, revision))
            && !theirs.declined.entries().any(|(uid, revision)| self.brings_back(uid, revision))
    }

    /// Whether clients may have written to this cluster by this revision.
    pub(super) fn has_writes_by(&self, revision: u64) -> bool {
        Some(revision) > self.ancestry.as_ref().and_then(|ancestry| ancestry.first_revision)
    }

    /// Whether `other` has changed its users or roles since this branch began from it.
    fn lacks_users_of(&self, other: &Self) -> bool {
        let Some(ancestry) = &self.ancestry else { return false };
        let inherited = ancestry.auth_revisions.get(&other.uid);
        let is_declined = ancestry.declined.get(&other.uid) >= Some(other.revision);
        !is_declined && inherited.is_some_and(|revision| other.auth_revision > revision)
    }

    fn has_settled(&self, uid: &str, revision: u64) -> bool {
        if uid == self.uid {
            return revision <= self.revision;
        }
        self.ancestry.as_ref().and_then(|ancestry| ancestry.settled_up_to(uid)) >= Some(revision)
    }

    /// Whether this branch has data that was declined up to this revision for another branch.
    fn brings_back(&self, uid: &str, revision: u64) -> bool {
        uid == self.uid
            || self.ancestry.as_ref().is_some_and(|ancestry| {
                ancestry.ancestors.get(uid).is_some() && ancestry.declined.get(uid) < Some(revision)
            })
    }
}
