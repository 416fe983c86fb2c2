//! Connects to the running etcd that the keys are written to.

use anyhow::ensure;
use etcd::{MemberClient, Window};

use crate::members::EtcdConnection;
use crate::members::choice::{self, Purpose};
use crate::members::source::ReachableMember;

pub(super) struct Destination {
    members: EtcdConnection,
    /// The member that was chosen when the command started, with its status at that time.
    pub member: Box<ReachableMember>,
}

impl Destination {
    pub async fn connect(members: EtcdConnection) -> anyhow::Result<Self> {
        let member = Box::new(Box::pin(healthy_voter(&members)).await?);
        Ok(Self { members, member })
    }

    pub fn cluster_id(&self) -> u64 {
        self.member.status.cluster_id.0
    }

    /// Logs in again, because etcd expires an unused auth token after a few minutes.
    pub async fn reconnect(&self) -> anyhow::Result<MemberClient> {
        let ReachableMember { client, url, status, .. } = healthy_voter(&self.members).await?;
        ensure!(
            status.cluster_id.0 == self.cluster_id(),
            "{url} now belongs to a different etcd cluster; nothing was written"
        );
        Ok(client)
    }
}

async fn healthy_voter(members: &EtcdConnection) -> anyhow::Result<ReachableMember> {
    let found = members.find(None, Window::Large).await?;
    Ok(choice::choose(&found, Purpose::Regular, None)?.clone())
}
