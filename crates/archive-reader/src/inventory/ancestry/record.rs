//! Computes the ancestry that a new backup records. A later restore uses it to choose among the clusters of one name.
//!
//! The [`Ancestry`] also has each source's counter of changes to users and roles. If a source later stores a higher
//! count, this cluster lacks those changes.
//!
//! The inputs are the [`Provenance`], in which the operator tells how the Cluster got its data and what the user has
//! chosen, and a [`Branch`] for each cluster of the name, which sums up its stored data.

use api::sidecar_protocol::provenance::{Data, Others, Provenance, Start};
use archive::formats::manifest::Ancestry;

use super::branch::{Branch, reaches};

/// The revision of an etcd that has no keys yet.
const NEVER_WRITTEN: u64 = 1;

/// What is known when a Cluster is backed up.
#[derive(Clone, Copy, Debug)]
pub struct AncestryWriter<'a> {
    /// The Cluster's UID.
    pub uid: &'a str,
    /// The revision of the new backup.
    pub revision: u64,
    /// How the Cluster got its data, and which data the user has given up.
    pub provenance: &'a Provenance,
    /// What the stores hold under the name. The cluster that was backed up last comes first, whatever its revision.
    /// Clusters that only the copy has follow those of the first store.
    pub stored: &'a [Branch],
}

/// Whether `ancestry` has all choices that the user has made since the cluster's start. A provisional ancestry never
/// counts, because a store did not answer when it was computed.
pub fn is_recorded(provenance: &Provenance, ancestry: &Ancestry) -> bool {
    let is_ancestor = |data: &Data| reaches(ancestry.ancestors.get(&data.uid), data.revision);
    let is_declined = |data: &Data| reaches(ancestry.declined.get(&data.uid), data.revision);
    !ancestry.is_provisional
        && provenance.restored_in_place.iter().all(is_ancestor)
        && provenance.declined.iter().all(is_declined)
        && (ancestry.ignored_later_data || !provenance.ignores_later_data)
}

impl AncestryWriter<'_> {
    /// The record of the new backup. `previous` is the Cluster's last record that is not provisional, if it has one.
    pub fn record(&self, previous: Option<Ancestry>) -> Ancestry {
        let mut ancestry = previous.unwrap_or_else(|| self.at_start());
        for source in &self.provenance.restored_in_place {
            let is_already_recorded = reaches(ancestry.ancestors.get(&source.uid), source.revision);
            if !is_already_recorded {
                // `inherit` omits a source without writes, but `is_recorded` and the check above need this entry.
                ancestry.ancestors.raise(&source.uid, source.revision);
                self.inherit(&mut ancestry, source);
                // The user has chosen this revision, and so gives up the source's later writes.
                self.decline(&mut ancestry, |branch| branch.uid == source.uid);
            }
        }
        for data in &self.provenance.declined {
            ancestry.declined.raise(&data.uid, data.revision);
        }
        // The annotation `ignore-later-data` declines all other clusters, but only once: not what they store
        // afterwards.
        if self.provenance.ignores_later_data && !ancestry.ignored_later_data {
            self.decline(&mut ancestry, |_| true);
            ancestry.ignored_later_data = true;
        }
        ancestry
    }

    /// The ancestry for the Cluster's first backup, from how the Cluster got its first data.
    fn at_start(&self) -> Ancestry {
        let mut ancestry = Ancestry::default();
        match &self.provenance.start {
            // Without a `first_revision`, readers assume that clients have written to the cluster.
            Start::Unknown => {}
            Start::Empty => ancestry.first_revision = Some(NEVER_WRITTEN),
            Start::Restored { source, first_revision, is_rollback } => {
                ancestry.first_revision = Some(*first_revision);
                self.inherit(&mut ancestry, source);
                // In a rollback the user has asked for an earlier moment, and so gives up the source's later writes.
                if *is_rollback {
                    self.decline(&mut ancestry, |branch| branch.uid == source.uid);
                }
            }
            // The Cluster runs on the volumes of the cluster `uid` and continues its revisions, so it counts as having
            // that cluster's writes up to the new backup's revision, even if the volumes lacked some. The operator's
            // warning `LaterData` finds those by comparing the store with the revision at the takeover instead.
            Start::TakenOver { uid } => {
                self.inherit(&mut ancestry, &Data { uid: uid.clone(), revision: self.revision });
            }
            // `spec.adopt` took the data from a running etcd at `revision`, and that data replaces all that is stored.
            // The other clusters are declined at least up to `revision`, because the old cluster may store its last
            // writes only in its final backup.
            Start::Moved { revision } => {
                for branch in self.stored.iter().filter(|branch| branch.uid != self.uid) {
                    ancestry.declined.raise(&branch.uid, branch.revision.max(*revision));
                }
            }
        }
        self.decline(&mut ancestry, |branch| self.is_declined_at_start(branch));
        ancestry
    }

    /// Whether the user gave up the data of `branch` by choosing how this Cluster starts.
    fn is_declined_at_start(&self, branch: &Branch) -> bool {
        let source = match &self.provenance.start {
            Start::Restored { source, .. } => Some(source),
            _ => None,
        };
        // Whoever restores a cluster wants all of its data. `at_start` handles the exception, a rollback.
        let is_source = source.is_some_and(|source| source.uid == branch.uid);
        match self.provenance.others {
            Others::Undecided => false,
            Others::Declined => !is_source,
            // A spec may stay in Git and be applied again. It must not decline the writes of a cluster that the same
            // spec has created before. The operator sets this value only for a restore, so there is a `source`.
            Others::DeclinedBySpec => {
                !is_source && source.is_some_and(|source| !self.may_have_begun_with(branch, source))
            }
        }
    }

    /// Whether `branch` may have been restored from `source` too: it has all ancestors that such a restore gives, at
    /// the same revisions, or its ancestry is unknown.
    fn may_have_begun_with(&self, branch: &Branch, source: &Data) -> bool {
        let Some(theirs) = &branch.ancestry else { return true };
        let mut ours = Ancestry::default();
        self.inherit(&mut ours, source);
        ours.ancestors.entries().all(|(uid, revision)| theirs.ancestors.get(uid) == Some(revision))
    }

    /// Adds `source` as an ancestor, together with the source's ancestors and the clusters that it has declined.
    fn inherit(&self, ancestry: &mut Ancestry, source: &Data) {
        let branch = self.stored.iter().find(|branch| branch.uid == source.uid);
        // A source that no client had written to adds nothing to its ancestors' data, and is omitted.
        if branch.is_none_or(|branch| branch.has_writes_by(source.revision)) {
            ancestry.ancestors.raise(&source.uid, source.revision);
        }
        let Some(branch) = branch else { return };
        if let Some(theirs) = &branch.ancestry {
            // Only a source with an ancestry is sure to have a readable manifest, which `auth_revision` comes from. Any
            // other source gets no entry, so its users are never compared.
            ancestry.auth_revisions.raise(&branch.uid, branch.auth_revision);
            ancestry.auth_revisions.merge(&theirs.auth_revisions);
            ancestry.ancestors.merge(&theirs.ancestors);
            ancestry.declined.merge(&theirs.declined);
            return;
        }
        // The source has no ancestry, as with backups of an earlier release. That release's rule applies: a cluster has
        // the data of all older clusters with lower revisions.
        let older = self.stored.iter().skip_while(|other| *other != branch).skip(1);
        for other in older.filter(|other| other.revision < source.revision) {
            ancestry.ancestors.raise(&other.uid, other.revision);
            if let Some(theirs) = &other.ancestry {
                ancestry.declined.merge(&theirs.declined);
            }
        }
    }

    /// Declines what the other clusters that match have stored so far. It skips those that this Cluster `supersedes`:
    /// choosing it over them already loses nothing that the user wants.
    fn decline(&self, ancestry: &mut Ancestry, matches: impl Fn(&Branch) -> bool) {
        let this_cluster = Branch::new(self.uid, self.revision, Some(ancestry.clone()));
        for branch in self.stored {
            if branch.uid != this_cluster.uid && matches(branch) && !this_cluster.supersedes(branch)
            {
                ancestry.declined.raise(&branch.uid, branch.revision);
            }
        }
    }
}
