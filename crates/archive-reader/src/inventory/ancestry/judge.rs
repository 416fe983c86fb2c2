//! Answers which of the clusters that have had one name has the data, and whose data the user has declined.

use std::collections::BTreeSet;
use std::sync::Arc;

use archive::choosing::moment::Moment;
use archive::formats::layout::ArchivePath;

use super::branch::Branch;
use crate::base::cluster_name::has_same_name;
use crate::inventory::backup::Backup;
use crate::inventory::catalog::Catalog;
use crate::inventory::items::Inventory;

/// The branches of one name. Declined branches are never chosen, cast no doubt, and their own choices do not count.
#[derive(Debug)]
pub struct Judge {
    /// Newest first.
    pub(crate) undeclined: Vec<Branch>,
    declined: Vec<Branch>,
}

/// The branch from which a lost cluster is restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BranchChoice<'a> {
    /// The newest branch records no ancestry, so only revisions can be compared. [`api::decisions::selection::Selector`] does that.
    Unrecorded,
    /// This one lacks nothing.
    Complete(&'a Branch),
    /// Each of these lacks some data, so the user must choose.
    Conflict(Vec<&'a Branch>),
}

impl Judge {
    /// `backups` are of one name, newest first. `stores` supply the change logs.
    pub fn of<'a>(
        backups: impl IntoIterator<Item = &'a Arc<Backup>>,
        stores: &[&Inventory],
    ) -> Self {
        Self::new(Branch::all(backups, stores))
    }

    pub(super) fn new(branches: Vec<Branch>) -> Self {
        let mut open: Vec<_> = branches.iter().collect();
        let mut kept = BTreeSet::new();
        while let Some(next) = next_undeclined(&open) {
            kept.insert(next.uid.clone());
            open.retain(|other| other.uid != next.uid && !next.declines(other));
        }
        let (undeclined, declined) = branches.into_iter().partition(|it| kept.contains(&it.uid));
        Self { undeclined, declined }
    }

    /// Chooses the branch that lacks nothing of the others. If several qualify, the newest wins, because it has the
    /// latest etcd users and Cluster spec.
    pub(crate) fn choice(&self) -> BranchChoice<'_> {
        let all = || self.undeclined.iter();
        // A cluster of an earlier release records no ancestry. Its final backup can make it the newest branch after
        // another one has replaced it, and `Unrecorded` would then bring its data back.
        let is_replaced = |branch: &Branch| {
            branch.ancestry.is_none()
                && all().any(|other| other.uid != branch.uid && other.supersedes(branch))
        };
        if all().find(|it| !is_replaced(it)).is_none_or(|newest| newest.ancestry.is_none()) {
            return BranchChoice::Unrecorded;
        }
        let is_complete =
            |branch: &&Branch| branch.ancestry.is_some() && !all().any(|other| branch.lacks(other));
        if let Some(complete) = all().find(is_complete) {
            return BranchChoice::Complete(complete);
        }
        // The user need not consider a branch if another one is strictly better.
        let is_outdated = |branch: &Branch| {
            all().any(|other| other.supersedes(branch) && !branch.supersedes(other))
        };
        BranchChoice::Conflict(all().filter(|branch| !is_outdated(branch)).collect())
    }

    /// The other branches that keep `ifNoBackup` from restoring `own`: it would restore one of them, or wait for the
    /// user's choice.
    pub(crate) fn rivals(&self, own: &Branch) -> Vec<&Branch> {
        let choice = self.choice();
        let is_rival = |other: &&Branch| {
            // `other` can win without having more data: a rehearsed rebuild that no client wrote to lacks nothing
            // either, and is newer. Restoring it would bring back its own etcd version and users.
            let is_chosen = choice == BranchChoice::Complete(other);
            // If both branches have an ancestry, `lacks` already covers this. Otherwise a rebuild restores `other` if
            // it is the newest, and waits for the user's choice if it is older but has a higher revision.
            let is_ahead = other.revision > own.revision && !own.supersedes(other);
            other.uid != own.uid
                && (own.lacks(other) || other.declines(own) || is_chosen || is_ahead)
        };
        let mut rivals: Vec<_> = self.undeclined.iter().filter(is_rival).collect();
        if !rivals.is_empty() {
            // Declining a rival revives what it has declined, so the user is told of that at once.
            let is_revived = |other: &&Branch| !own.declines(other) && is_rival(other);
            rivals.extend(self.declined.iter().filter(is_revived));
        }
        rivals
    }

    /// Whether the user has given up the cluster `uid`, of which there is data up to `revision`.
    pub fn is_declined(&self, uid: &str, revision: u64) -> bool {
        self.decliners(uid, revision).next().is_some()
    }

    /// Whether the cluster `uid` has all the wanted data that the cluster `other` has stored, and neither is declined.
    pub fn supersedes(&self, uid: &str, other: &str) -> bool {
        let find = |uid| self.undeclined.iter().find(|branch| branch.uid == uid);
        uid != other && find(uid).zip(find(other)).is_some_and(|(own, other)| own.supersedes(other))
    }

    fn decliners(&self, uid: &str, revision: u64) -> impl Iterator<Item = &Branch> {
        let is_kept = self.undeclined.iter().any(|branch| branch.uid == uid);
        self.undeclined.iter().filter(move |it| !is_kept && it.declines_up_to(uid, revision))
    }

    /// Leaves out the declined backups. A revision, or a time before the declining cluster was backed up, can still
    /// mean them: a rollback declines the very cluster that it was restored from.
    pub(crate) fn without_declined(&self, catalog: &Catalog, moment: Moment) -> Catalog {
        let by_then = catalog.backups.iter().filter(|backup| match moment {
            Moment::Latest => true,
            Moment::Time(time) => backup.id.start() <= time,
            Moment::Revision(_) => false,
        });
        let existing: BTreeSet<_> = by_then.map(|backup| backup.archive.uid()).collect();
        let mut rest = catalog.clone();
        rest.backups.retain(|backup| {
            let mut decliners = self.decliners(backup.archive.uid(), backup.id.revision());
            !decliners.any(|decliner| existing.contains(decliner.uid.as_str()))
        });
        rest
    }
}

/// A branch that none of the others has declined. Of two that have declined each other, one that lacks nothing is
/// preferred, and then the newer.
fn next_undeclined<'a>(open: &[&'a Branch]) -> Option<&'a Branch> {
    let stands = |it: &&Branch| open.iter().all(|other| !other.declines(it) || it.declines(other));
    let standing = || open.iter().copied().filter(stands);
    let complete = standing().find(|it| !open.iter().any(|other| it.lacks(other)));
    complete.or_else(|| standing().next()).or_else(|| open.first().copied())
}

impl Inventory {
    /// Judges the archives that have the same name as `archive`.
    pub(crate) fn judge(&self, archive: &ArchivePath) -> Judge {
        let backups = self.catalog.backups.iter();
        Judge::of(backups.filter(|backup| has_same_name(&backup.archive, archive)), &[self])
    }

    /// The backups in `selected`, which are of one name, that a command may use. A declined cluster stays only if it is
    /// selected without the one that has declined it, as with `--uid`.
    pub(crate) fn undeclined(&self, selected: &Catalog, moment: Moment) -> Catalog {
        let Some(backup) = selected.backups.first() else { return Catalog::default() };
        self.judge(&backup.archive).without_declined(selected, moment)
    }
}
