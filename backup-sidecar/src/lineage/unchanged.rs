//! Compares etcd with the newest backup, to find out whether anything has changed.

use std::time::Duration;

use archive::formats::manifest::{Encryption, Manifest};
use archive::stores::Store;
use async_trait::async_trait;
use futures::future::BoxFuture;

use super::continuity::{NewBackup, has_other_keys};
use super::driver::{Source, decide};
use super::rules::Finding;
use super::rules::unchanged::{Check, Unchanged};
use crate::members::source::ReachableMember;

/// Enough for a database of 8 GB.
const HASH_TIMEOUT: Duration = Duration::from_mins(1);

/// An etcd and its newest backup.
pub(crate) struct Comparison<'a> {
    pub(crate) store: &'a dyn Store,
    pub(crate) newest: &'a Manifest,
    pub(crate) members: &'a [ReachableMember],
    /// Whether the backup's objects are still current. This is awaited only if it matters.
    pub(crate) has_current_objects: BoxFuture<'a, bool>,
}

impl Comparison<'_> {
    pub(crate) async fn is_unchanged(&mut self, rule: Unchanged) -> bool {
        let Ok(is_unchanged) = decide(rule, self).await;
        is_unchanged
    }
}

#[async_trait]
impl Source for Comparison<'_> {
    type Check = Check;
    type Error = !;

    async fn fetch(&mut self, check: Check) -> Result<Finding, !> {
        let Self { store, newest, members, .. } = *self;
        // Only the most advanced member is sure to have reached the backup's revision.
        let Some(member) = members.iter().max_by_key(|it| it.status.raft_applied_index) else {
            return Ok(Finding::Unknown);
        };
        let Manifest { auth_revision, encryption, lineage, .. } = newest;
        Ok(Finding::agrees_if(match check {
            Check::Records => {
                Encryption::is_current(encryption.valid(), &store.keys())
                    && lineage.valid().is_none_or(|it| !it.is_provisional)
            }
            Check::RaftIndex => {
                members.iter().all(|it| is_listed(it, newest))
                    && members.iter().map(position).max()
                        == Some((newest.raft_applied_index, newest.revision))
            }
            Check::Revision => members.iter().all(|it| has_stayed_at(it, newest)),
            Check::MemberCount => members.len() == newest.members.len(),
            // A manifest has the auth revision only if authentication is enabled. At revision 1, etcd never had users.
            Check::Users => {
                auth_revision.valid().is_some()
                    || member.client.auth_state().await.is_ok_and(|state| state.revision <= 1)
            }
            Check::Objects => self.has_current_objects.as_mut().await,
            Check::FirstKeys => matches!(has_other_keys(store, member, newest).await, Ok(false)),
            Check::AllKeys => {
                newest.keys_hash.is_some()
                    && hash(member, newest.revision).await == newest.keys_hash
            }
        }))
    }
}

fn position(member: &ReachableMember) -> (u64, u64) {
    (member.status.raft_applied_index, member.status.revision.unsigned_abs())
}

fn is_listed(ReachableMember { status, .. }: &ReachableMember, backup: &Manifest) -> bool {
    status.cluster_id.0 == backup.cluster.etcd_cluster_id.0
        && backup.members.iter().any(|known| known.id.0 == status.member_id.0)
}

/// A new member or an upgrade calls for a new backup, although neither changes the revision.
fn has_stayed_at(member: &ReachableMember, backup: &Manifest) -> bool {
    let (raft_index, revision) = position(member);
    is_listed(member, backup)
        && revision == backup.revision
        && raft_index >= backup.raft_applied_index
        && member.status.version == backup.source.etcd_version
}

impl NewBackup<'_> {
    /// The hash of all keys for this backup. It is only compared while etcd stays at its revision, so an etcd that has
    /// moved on is spared the pause of its writes. Call this after [`Self::records`], which finds that out.
    pub(crate) async fn hash_if_idle(&self) -> Option<u32> {
        let is_idle = self.is_idle.get() == Some(&true);
        if is_idle { hash(self.source, self.manifest.revision).await } else { None }
    }
}

/// The hash of all keys up to this revision, if the member can compute it.
async fn hash(source: &ReachableMember, revision: u64) -> Option<u32> {
    let revision = i64::try_from(revision).ok()?;
    let hash = source.client.hash_of_keys(revision, HASH_TIMEOUT).await;
    if let Err(error) = &hash {
        tracing::warn!(%error, "etcd did not return a hash of its keys, so the next scheduled backup is stored even \
                                if nothing has changed");
    }
    hash.ok().map(|keys| keys.hash)
}
