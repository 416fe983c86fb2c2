//! Asks etcd to resend the last changes of the change log, and compares them with the log.
//!
//! A [`Position`] has a hash of all changes up to its revision, so etcd has made the same changes if they lead from one
//! of the log's positions to its end.
//!
//! After a compaction at revision N, etcd can still be read at N and watched from N. That is *the compacted revision*.

use std::time::Duration;

use archive::formats::log::{Change, Position, Row};
use etcd::{Error, MemberClient, Revision, Watch, WatchEnd};
use tokio::time::timeout;

const FIRST_LIMIT: Duration = Duration::from_secs(5);
const LONGEST_LIMIT: Duration = Duration::from_secs(160);

/// How long a watch may take for a revision that etcd is known to have. A busy etcd needs minutes for the deletion of a
/// million keys, and starts over with each new watch. So the limit doubles each time it is exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DeliveryLimit(Duration);

impl Default for DeliveryLimit {
    fn default() -> Self {
        Self(FIRST_LIMIT)
    }
}

impl DeliveryLimit {
    pub(crate) fn duration(self) -> Duration {
        self.0
    }

    /// Raises the limit for the next watch, and returns the timeout that ends this one.
    pub(crate) fn exceeded(&mut self, what: String) -> WatchEnd {
        self.0 = LONGEST_LIMIT.min(self.0 * 2);
        Error::Timeout(what).into()
    }

    /// Waits for past revisions. They get twice the limit, because etcd has to read them from its database.
    async fn next_resent(&mut self, watch: &mut Watch) -> Result<Vec<Revision>, WatchEnd> {
        let resent = timeout(self.0 * 2, watch.next()).await;
        resent.map_err(|_| self.exceeded("etcd did not resend the end of the log".to_owned()))?
    }
}

/// Changes that etcd has resent, and that match the log. The log's writer continues with their watch.
pub(crate) struct Matched {
    /// The position before the first of them.
    pub(crate) before: Position,
    /// The position after each revision, with the size of its changes.
    pub(crate) revisions: Vec<(Position, usize)>,
    /// Revisions after the log's end that arrived with them.
    pub(crate) ahead: Vec<Revision>,
    /// Delivers the revisions after `ahead`.
    pub(crate) watch: Watch,
}

/// The last changes of a change log.
#[derive(Clone, Copy)]
pub(crate) struct LoggedChanges<'a> {
    /// The position before the first change to compare. It equals `end` if the log's run has no change yet.
    pub(crate) before: Position,
    pub(crate) end: Position,
    /// Later starting points, in case etcd has compacted `before`.
    pub(crate) positions: &'a [Position],
    /// Whether to compare the last revision even if it is the compacted one. With an old etcd, that can show a false
    /// difference (see [`resends_compacted_deletions`]). The log's writer accepts that, because it would begin a new
    /// run anyway.
    pub(crate) compares_compacted_end: bool,
}

impl LoggedChanges<'_> {
    /// Compares the changes that etcd has not compacted. `None` if they differ, so that etcd has another history. Fails
    /// with [`WatchEnd::Compacted`] if none are left to compare.
    pub(crate) async fn compare(
        self,
        client: &MemberClient,
        limit: &mut DeliveryLimit,
    ) -> Result<Option<Matched>, WatchEnd> {
        let comparing_all = async {
            if self.before != self.end {
                self.ensure_not_compacted(client, limit).await?;
            }
            let watch = client.watch(self.before.revision.saturating_add(1)).await?;
            self.compare_after(self.before, watch, limit).await
        };
        let mut compared = Box::pin(comparing_all).await;
        // etcd may compact again during a comparison. Each attempt starts later, so the loop ends.
        let mut last_tried = 0;
        while let Err(WatchEnd::Compacted { oldest: compacted }) = compared
            && last_tried < compacted
            && compacted <= self.end.revision
        {
            last_tried = compacted;
            compared = Box::pin(self.compare_since_compaction(compacted, client, limit)).await;
        }
        compared
    }

    /// Like [`Self::compare`], once the `compacted` revision is known.
    async fn compare_since_compaction(
        self,
        compacted: u64,
        client: &MemberClient,
        limit: &mut DeliveryLimit,
    ) -> Result<Option<Matched>, WatchEnd> {
        // etcd may not resend the deletions of the compacted revision, so skip it unless it is the last.
        let is_last = compacted == self.end.revision;
        if is_last && !self.compares_compacted_end {
            return Err(WatchEnd::Compacted { oldest: compacted });
        }
        let start = if is_last { compacted.saturating_sub(1) } else { compacted };
        // Not every revision has a position, so take the first one from `start` on.
        let usable = start..self.end.revision;
        let before = self.positions.iter().find(|at| usable.contains(&at.revision));
        let before = *before.ok_or(WatchEnd::Compacted { oldest: compacted })?;
        let watch = client.watch(before.revision.saturating_add(1)).await?;
        match self.compare_after(before, watch, limit).await {
            // If etcd omits all changes of the compacted revision, it sends the next one or nothing.
            Err(WatchEnd::Missing { .. } | WatchEnd::Failed(Error::Timeout(_))) if is_last => {
                Err(WatchEnd::Compacted { oldest: compacted })
            }
            compared => compared,
        }
    }

    /// Reads `watch`, which starts after `before`, up to the log's end. `None` if it arrives at another hash.
    async fn compare_after(
        self,
        before: Position,
        mut watch: Watch,
        limit: &mut DeliveryLimit,
    ) -> Result<Option<Matched>, WatchEnd> {
        let (mut at, mut revisions, mut ahead) = (before, Vec::new(), Vec::new());
        while at.revision < self.end.revision {
            for revision in limit.next_resent(&mut watch).await? {
                if revision.revision > self.end.revision {
                    ahead.push(revision);
                    continue;
                }
                let expected = at.revision.saturating_add(1);
                let missing = WatchEnd::Missing { expected, came: revision.revision };
                at = at.after(&change(&revision)).ok_or(missing)?;
                revisions.push((at, stored_size(&revision)));
            }
        }
        Ok((at == self.end).then_some(Matched { before, revisions, ahead, watch }))
    }

    /// Fails with [`WatchEnd::Compacted`] if etcd has compacted a revision after `before`.
    ///
    /// A watch alone would not show that: it may start at the compacted revision itself, and early releases of etcd 3.5
    /// then omit that revision's deletions. Other errors of the read are left to the caller's watch.
    async fn ensure_not_compacted(
        self,
        client: &MemberClient,
        limit: &mut DeliveryLimit,
    ) -> Result<(), WatchEnd> {
        let any_key = [0];
        let read = client.get_at(&any_key, self.before.revision.cast_signed()).await;
        if !matches!(read, Err(Error::Compacted)) {
            return Ok(());
        }
        // This watch is expected to fail with `Compacted`. Only that error names the compacted revision. If the watch
        // succeeds after all, the caller compares as usual.
        let mut refused = client.watch(self.before.revision).await?;
        limit.next_resent(&mut refused).await.map(drop)
    }
}

/// Whether a watch of this etcd version that starts at the compacted revision also delivers its deletions.
pub(super) fn resends_compacted_deletions(version: &str) -> bool {
    let patch = version.strip_prefix("3.5.").and_then(|patch| patch.parse::<u32>().ok());
    patch.is_none_or(|patch| patch >= 18)
}

/// Converts a revision to the log's form, without copying its values.
pub(crate) fn change(revision: &Revision) -> Change {
    let rows = revision.changes.iter();
    let rows = rows.map(|change| Row { deletes: change.deletes, value: change.stored.clone() });
    Change { revision: revision.revision, rows: rows.collect(), more: false }
}

/// The bytes of a revision's keys and values.
pub(crate) fn stored_size(revision: &Revision) -> usize {
    revision.changes.iter().map(|change| change.stored.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_early_releases_of_3_5_omit_compacted_deletions() {
        let versions = ["3.5.11", "3.5.17", "3.5.18", "3.6.0"];
        assert_eq!(versions.map(resends_compacted_deletions), [false, false, true, true]);
    }

    #[test]
    fn the_time_for_a_revision_doubles_up_to_a_limit() {
        let mut limit = DeliveryLimit::default();
        let next = |_| {
            drop(limit.exceeded(String::new()));
            limit.duration().as_secs()
        };
        assert_eq!((0..6).map(next).collect::<Vec<_>>(), [10, 20, 40, 80, 160, 160]);
    }
}
