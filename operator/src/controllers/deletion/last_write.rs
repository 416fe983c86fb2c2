//! Shows that a final backup holds every acknowledged write, so that the members' volumes may be deleted.
//!
//! etcd is frozen before the backup and stays so. If the volumes are kept after all, the Cluster that takes them over
//! ends the freeze ([`crate::apply::volume_lifetime`]).

use api::resources::Cluster;
use api::sidecar_protocol::StoredBackup;
use etcd::MemberClient;
use planner::names::ClusterName;

use crate::apply::volume_lifetime::note_freeze;
use crate::controllers::context::Context;
use crate::controllers::deletion::{adoption, volumes};
use crate::error::Error;
use crate::observe::record;

/// A frozen etcd, and how far its data went when this was read.
pub struct LastWrite {
    member: MemberClient,
    revisions: (i64, u64),
}

impl LastWrite {
    /// Freezes etcd. `None` if no volume depends on the backup, or if no quorum of this cluster answers.
    pub async fn freeze(
        cluster: &Cluster,
        name: &ClusterName,
        ctx: &Context,
    ) -> Result<Option<Self>, Error> {
        let claims = volumes::read(cluster, ctx).await?;
        if claims.is_empty() || volumes::are_kept(cluster, &ctx.client).await? {
            return Ok(None);
        }
        let list = Box::pin(adoption::ask(cluster, name, ctx)).await?.list;
        let known = record::cluster_id(cluster);
        let Some((_, member)) = list.filter(|(list, _)| Some(list.cluster_id) == known) else {
            return Ok(None);
        };
        note_freeze(&ctx.client, &claims, true).await?;
        let revisions = frozen_at(&member).await;
        let revisions = revisions.map_err(Error::etcd("freezing etcd"))?;
        Ok(Some(Self { member, revisions }))
    }

    /// A part of the order's ID, so that no backup that was begun before the last change fulfills the order.
    pub fn id(&self) -> String {
        format!("-{}-{}", self.revisions.0, self.revisions.1)
    }

    /// Whether this backup, which was ordered with [`Self::id`], has everything. The sidecar may have read a member that
    /// lagged, and a frozen etcd still accepts changes of users and roles.
    pub async fn is_in(&self, backup: &StoredBackup) -> bool {
        backup.revision >= self.revisions.0
            && frozen_at(&self.member).await.is_ok_and(|now| now == self.revisions)
    }
}

/// The revisions of the keys and of the users. A member that has applied the freeze has all earlier writes.
async fn frozen_at(member: &MemberClient) -> Result<(i64, u64), etcd::Error> {
    member.freeze().await?;
    Ok((member.status().await?.revision, member.auth_state().await?.revision))
}

#[cfg(test)]
mod tests {
    use etcd::User;
    use testbed::programs::Version;

    use super::*;
    use crate::controllers::deletion::tests::stored;

    #[tokio::test]
    #[ignore = "needs etcd"]
    async fn only_a_backup_with_the_last_write_and_the_last_user_has_everything_on_real_etcd() {
        let etcd = Box::pin(testbed::cluster::Cluster::start(Version::V3_6, 1)).await;
        let member = etcd.client(0).await;
        let revision = member.put(b"pears", b"12").await.unwrap();
        let backup =
            |revision| StoredBackup { revision, ..serde_json::from_value(stored("b")).unwrap() };
        let last = LastWrite { revisions: frozen_at(&member).await.unwrap(), member };
        assert!(last.member.put(b"pears", b"13").await.is_err());
        assert!(last.is_in(&backup(revision)).await);
        assert!(!last.is_in(&backup(revision - 1)).await);
        last.member.set_user(&User::new("till", "quince")).await.unwrap();
        assert!(!last.is_in(&backup(revision)).await);
    }
}
