//! What a Cluster began from, and what its user has given up. A cluster supersedes only that data.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Keeps the manifest small. A cluster that is left out is not superseded, so the user is asked about it.
const MAX_CLUSTERS: usize = 1000;

/// The manifest's field `ancestry`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Ancestry {
    /// The revision that the cluster began with. Up to there, it has nothing but its ancestors' data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_revision: Option<u64>,
    /// The clusters whose writes it has.
    pub ancestors: Revisions,
    /// The revisions of their users and roles, which etcd counts apart from those of the keys.
    pub auth_revisions: Revisions,
    /// The clusters whose writes the user has given up.
    pub declined: Revisions,
    /// Whether the annotation `ignore-later-data` was applied. It declines only what was stored at that time.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ignored_later_data: bool,
    /// A store has not answered, so the lists are incomplete. The next backup tries again.
    #[serde(rename = "provisional", skip_serializing_if = "std::ops::Not::not")]
    pub is_provisional: bool,
}

/// A last revision for each of several clusters, by UID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Revisions(BTreeMap<String, u64>);

impl Ancestry {
    /// The revision up to which the data of this cluster is either included or declined.
    pub fn settled_up_to(&self, uid: &str) -> Option<u64> {
        self.ancestors.get(uid).max(self.declined.get(uid))
    }
}

impl Revisions {
    /// The revision of one cluster.
    pub fn get(&self, uid: &str) -> Option<u64> {
        self.0.get(uid).copied()
    }

    /// Each UID with its revision.
    pub fn entries(&self) -> impl Iterator<Item = (&str, u64)> {
        self.0.iter().map(|(uid, revision)| (uid.as_str(), *revision))
    }

    /// Adds a cluster, or raises its revision.
    pub fn raise(&mut self, uid: &str, revision: u64) {
        if self.0.len() < MAX_CLUSTERS || self.0.contains_key(uid) {
            let known = self.0.entry(uid.to_owned()).or_default();
            *known = revision.max(*known);
        }
    }

    /// Does the same for each cluster in `other`.
    pub fn merge(&mut self, other: &Self) {
        for (uid, revision) in other.entries() {
            self.raise(uid, revision);
        }
    }
}
