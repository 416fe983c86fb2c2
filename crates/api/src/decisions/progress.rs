//! Decides whether etcd has gone back. Within one history, the revision and the raft index only grow.

#![allow(missing_docs, reason = "a comment would repeat the name")]

/// How far an etcd was at one time. Leave out the raft index when comparing across cluster IDs, because a restore resets it.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    revision: u64,
    raft_index: Option<u64>,
}

/// The counter that has gone back. Its text continues a sentence such as "the newest backup has".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{counter} {before}, but etcd has {now}")]
pub struct Regression {
    counter: &'static str,
    before: u64,
    now: u64,
}

impl Progress {
    pub fn new(revision: u64, raft_index: u64) -> Self {
        Self { revision, raft_index: Some(raft_index) }
    }

    pub fn at(revision: impl TryInto<u64>) -> Self {
        Self { revision: revision.try_into().unwrap_or_default(), raft_index: None }
    }

    /// `earlier` must have been read first, or it may be ahead for no other reason.
    pub fn gone_back_from(self, earlier: Self) -> Option<Regression> {
        let lower =
            |counter, now, before| (now < before).then_some(Regression { counter, before, now });
        lower("revision", self.revision, earlier.revision)
            .or_else(|| lower("raft index", self.raft_index?, earlier.raft_index?))
    }
}
