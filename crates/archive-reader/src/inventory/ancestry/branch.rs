//! Compares two clusters that have had one name: would a restore of one lose wanted writes of the other?
//!
//! A [`Branch`] sums up the archive of one cluster, whose backups record its [`Ancestry`].

use std::{collections::BTreeSet, sync::Arc};

use archive::formats::{layout::ArchivePath, manifest::Ancestry};
use archive::listing::inventory::Usability;

use crate::inventory::backup::Backup;
use crate::inventory::items::{Inventory, last_trusted_piece};

/// The stored data of one of the clusters that have had a name.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Branch {
    /// The cluster's UID.
    pub uid: String,
    /// The last revision in its backups and its change log.
    pub revision: u64,
    /// The revision of the users and roles in its newest readable backup. 0 without authentication.
    pub auth_revision: u64,
    /// What the cluster began from. `None` if its backups do not record that, or cannot be read.
    pub ancestry: Option<Ancestry>,
}

impl Branch {
    pub(crate) fn new(uid: &str, revision: u64, ancestry: Option<Ancestry>) -> Self {
        Self { uid: uid.to_owned(), revision, auth_revision: 0, ancestry }
    }

    /// One branch for each archive in `backups`. Both the backups and the result are newest first: within an archive by
    /// revision, and between archives by the order that the manifests record, or else by time. `stores` supplies the
    /// change logs.
    ///
    /// Unsigned data, which is unencrypted although keys are in use, does not count: anybody could have written it.
    pub fn all<'a>(
        backups: impl IntoIterator<Item = &'a Arc<Backup>>,
        stores: &[&Inventory],
    ) -> Vec<Self> {
        let trusted: Vec<_> = backups
            .into_iter()
            .filter(|backup| backup.usability() != Usability::Unsigned)
            .collect();
        let branch_of = |archive: &ArchivePath| {
            let of_archive = || trusted.iter().filter(|backup| backup.archive == *archive);
            let backed_up = of_archive().map(|backup| backup.id.revision());
            let pieces =
                stores.iter().filter_map(|store| last_trusted_piece(store.runs_of(archive)));
            let records = of_archive().filter_map(|backup| backup.ancestry.as_ref());
            let newest = of_archive().find(|backup| backup.has_manifest());
            Self {
                auth_revision: newest.and_then(|backup| backup.auth_revision).unwrap_or_default(),
                uid: archive.uid().to_owned(),
                revision: backed_up.chain(pieces.map(|piece| piece.last)).max().unwrap_or_default(),
                // The newest complete record, or else the newest provisional one. A provisional record was written
                // while a store did not answer, without the earlier records, so it may lack what an older one has.
                ancestry: records.min_by_key(|record| record.is_provisional).cloned(),
            }
        };
        let mut seen = BTreeSet::new();
        let archives = trusted.iter().map(|backup| &backup.archive);
        archives.filter(|archive| seen.insert(*archive)).map(branch_of).collect()
    }

    /// Whether `other` is known to hold data that this branch neither has nor has declined. That is unknown, and so
    /// false, if this branch has no ancestry, or if `other` has none and is not named in this branch's.
    pub fn lacks(&self, other: &Self) -> bool {
        let Some(ancestry) = &self.ancestry else { return false };
        let is_comparable =
            other.ancestry.is_some() || ancestry.settled_up_to(&other.uid).is_some();
        is_comparable && other.uid != self.uid && !self.supersedes(other)
    }

    /// Whether choosing this branch over `other` loses nothing that the user still wants.
    pub fn supersedes(&self, other: &Self) -> bool {
        // The user has given up `other` as a whole, including its users and its own choices, so this comes first.
        if self.declines(other) {
            return true;
        }
        if self.lacks_users_of(other) || self.undoes_a_choice_of(other) {
            return false;
        }
        if self.has_or_declines(&other.uid, other.revision) {
            return true;
        }
        if other.has_writes_by(other.revision) {
            return false;
        }
        // No client wrote to `other`, so it consists only of its ancestors' data, which this branch must cover.
        let Some(theirs) = &other.ancestry else { return false };
        theirs.ancestors.entries().all(|(uid, revision)| self.has_or_declines(uid, revision))
    }

    /// Whether this branch's user has given up all that `other` has stored.
    pub(super) fn declines(&self, other: &Self) -> bool {
        self.declines_up_to(&other.uid, other.revision)
    }

    pub(super) fn declines_up_to(&self, uid: &str, revision: u64) -> bool {
        self.ancestry.as_ref().is_some_and(|it| reaches(it.declined.get(uid), revision))
    }

    /// Whether this branch has data that the user of `other` has declined.
    fn undoes_a_choice_of(&self, other: &Self) -> bool {
        let Some(theirs) = &other.ancestry else { return false };
        theirs.declined.entries().any(|(uid, revision)| self.brings_back(uid, revision))
    }

    /// Whether clients may have written to this cluster by this revision.
    pub(super) fn has_writes_by(&self, revision: u64) -> bool {
        // Up to `first_revision`, the cluster has only its ancestors' data. If that is not recorded, assume writes.
        let began_at = self.ancestry.as_ref().and_then(|ancestry| ancestry.first_revision);
        began_at.is_none_or(|began_at| revision > began_at)
    }

    /// Whether `other` has changed its users or roles since this branch began from it. Such changes do not raise the
    /// revision of etcd's keys, so they need their own check.
    fn lacks_users_of(&self, other: &Self) -> bool {
        let Some(ancestry) = &self.ancestry else { return false };
        // The `auth_revision` of `other` that this branch began with, if that is recorded.
        let inherited = ancestry.auth_revisions.get(&other.uid);
        inherited.is_some_and(|revision| other.auth_revision > revision)
    }

    /// Whether the writes of the cluster `uid` up to `revision` are all either in this branch or declined by it.
    fn has_or_declines(&self, uid: &str, revision: u64) -> bool {
        if uid == self.uid {
            return revision <= self.revision;
        }
        self.ancestry
            .as_ref()
            .is_some_and(|ancestry| reaches(ancestry.settled_up_to(uid), revision))
    }

    /// Whether restoring this branch would undo another branch's choice to decline the cluster `uid` up to `revision`.
    /// It would if this branch is that cluster or descends from it, and has neither made nor inherited the same choice.
    fn brings_back(&self, uid: &str, revision: u64) -> bool {
        let Some(ancestry) = &self.ancestry else { return uid == self.uid };
        let has_its_data = uid == self.uid || ancestry.ancestors.get(uid).is_some();
        has_its_data && !reaches(ancestry.declined.get(uid), revision)
    }
}

/// Whether a list of an ancestry has an entry for a cluster, and that entry is at least `revision`.
pub(super) fn reaches(entry: Option<u64>, revision: u64) -> bool {
    entry.is_some_and(|listed| listed >= revision)
}
