//! Computes the ancestry that a new backup records.

use api::internal::provenance::{Data, Others, Provenance, Start};
use archive::internal::Ancestry;

use super::branch::Branch;

/// The revision of an etcd that has no keys yet.
const NEVER_WRITTEN: u64 = 1;

/// What is known when a Cluster is backed up.
#[derive(Clone, Copy, Debug)]
pub struct AncestryWriter<'a> {
    /// The Cluster's UID.
    pub uid: &'a str,
    /// The revision of the new backup.
    pub revision: u64,
    /// What the operator says.
    pub provenance: &'a Provenance,
    /// What the stores hold under the name, newest first.
    pub stored: &'a [Branch],
}

/// Whether `ancestry` has all choices that the user has made since the cluster's start.
pub fn is_recorded(provenance: &Provenance, ancestry: &Ancestry) -> bool {
    let is_ancestor = |data: &Data| ancestry.ancestors.get(&data.uid) >= Some(data.revision);
    let is_declined = |data: &Data| ancestry.declined.get(&data.uid) >= Some(data.revision);
    !ancestry.is_provisional
        && provenance.restored_in_place.iter().all(is_ancestor)
        && provenance.declined.iter().all(is_declined)
        && (ancestry.ignored_later_data || !provenance.ignores_later_data)
}

impl AncestryWriter<'_> {
    /// The record of the new backup. `previous` is that of the Cluster's last backup, if it has one.
    pub fn record(&self, previous: Option<Ancestry>) -> Ancestry {
        let mut ancestry = previous.unwrap_or_else(|| self.at_start());
        for source in &self.provenance.restored_in_place {
            if ancestry.ancestors.get(&source.uid) < Some(source.revision) {
                ancestry.ancestors.raise(&source.uid, source.revision);
                self.inherit(&mut ancestry, source);
                self.decline(&mut ancestry, |branch| branch.uid == source.uid);
            }
        }
        for data in &self.provenance.declined {
            ancestry.declined.raise(&data.uid, data.revision);
        }
        if self.provenance.ignores_later_data && !ancestry.ignored_later_data {
            self.decline(&mut ancestry, |_| true);
            ancestry.ignored_later_data = true;
        }
        ancestry
    }

    fn at_start(&self) -> Ancestry {
        let mut ancestry = Ancestry::default();
        match &self.provenance.start {
            Start::Unknown => {}
            Start::Empty => ancestry.first_revision = Some(NEVER_WRITTEN),
            Start::Restored { source, first_revision, is_rollback } => {
                ancestry.first_revision = Some(*first_revision);
                self.inherit(&mut ancestry, source);
                self.decline(&mut ancestry, |branch| *is_rollback && branch.uid == source.uid);
            }
            // The revisions simply continue, and the operator reports volumes that are behind the store.
            Start::TakenOver { uid } => {
                self.inherit(&mut ancestry, &Data { uid: uid.clone(), revision: self.revision });
            }
            // The old cluster may store its last writes only later, in its final backup.
            Start::Moved { revision } => {
                for branch in self.stored.iter().filter(|branch| branch.uid != self.uid) {
                    ancestry.declined.raise(&branch.uid, branch.revision.max(*revision));
                }
            }
        }
        self.decline(&mut ancestry, |branch| self.is_declined_at_start(branch));
        ancestry
    }

    fn is_declined_at_start(&self, branch: &Branch) -> bool {
        let source = match &self.provenance.start {
            Start::Restored { source, .. } => Some(source),
            _ => None,
        };
        // Whoever chooses a cluster wants all of its data, unless it is a rollback.
        let is_source = source.is_some_and(|source| source.uid == branch.uid);
        match self.provenance.others {
            Others::Undecided => false,
            Others::Declined => !is_source,
            Others::DeclinedBySpec => {
                !is_source && source.is_some_and(|source| !self.may_have_begun_with(branch, source))
            }
        }
    }

    fn may_have_begun_with(&self, branch: &Branch, source: &Data) -> bool {
        let Some(theirs) = &branch.ancestry else { return true };
        let mut ours = Ancestry::default();
        self.inherit(&mut ours, source);
        ours.ancestors.entries().all(|(uid, revision)| theirs.ancestors.get(uid) == Some(revision))
    }

    /// Adds the source, together with its own ancestors and choices.
    fn inherit(&self, ancestry: &mut Ancestry, source: &Data) {
        let branch = self.stored.iter().find(|branch| branch.uid == source.uid);
        if branch.is_none_or(|branch| branch.has_writes_by(source.revision)) {
            ancestry.ancestors.raise(&source.uid, source.revision);
        }
        let Some(branch) = branch else { return };
        if let Some(theirs) = &branch.ancestry {
            ancestry.auth_revisions.raise(&branch.uid, branch.auth_revision);
            ancestry.auth_revisions.merge(&theirs.auth_revisions);
            ancestry.ancestors.merge(&theirs.ancestors);
            ancestry.declined.merge(&theirs.declined);
            return;
        }
        // A cluster of an earlier release supersedes the older ones with lower revisions, as it did in that release.
        let older = self.stored.iter().skip_while(|other| *other != branch).skip(1);
        for other in older.filter(|other| other.revision < source.revision) {
            ancestry.ancestors.raise(&other.uid, other.revision);
        }
    }

    /// Declines what the matching branches have stored so far, unless it is superseded anyway.
    fn decline(&self, ancestry: &mut Ancestry, matches: impl Fn(&Branch) -> bool) {
        let own = Branch::new(self.uid, self.revision, Some(ancestry.clone()));
        for branch in self.stored {
            if branch.uid != own.uid && matches(branch) && !own.supersedes(branch) {
                ancestry.declined.raise(&branch.uid, branch.revision);
            }
        }
    }
}
