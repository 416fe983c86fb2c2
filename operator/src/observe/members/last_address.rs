//! Whether a member whose pod is gone still answers.
//!
//! A node renews its Lease even if its container runtime hangs. A pod that is deleted there by
//! force is gone from the API server, but its etcd runs on. It serves its clients and may have the
//! quorum. So the operator calls the member at its last address before its data counts as lost. An
//! answer for this etcd cluster, or one that names no cluster, counts as the member's.

use std::collections::BTreeSet;

use etcd::{ClusterId, MemberId};
use futures::future::join_all;

use crate::certificates::connections::{ANSWER_TIMEOUT, EtcdConnections};
use crate::observe::etcd::host_port;
use crate::observe::state::ClusterState;
use crate::record::restore;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastAddress {
    pub(crate) number: u32,
    /// The IP with the port.
    pub address: String,
    /// The name in the member's certificate.
    pub host: String,
    pub(crate) id: Option<MemberId>,
}

impl LastAddress {
    /// The known last addresses of these members, without those that another pod has now.
    pub fn find(
        current: &ClusterState,
        numbers: &BTreeSet<u32>,
        access: &EtcdConnections,
    ) -> Vec<Self> {
        let rows = current.cluster.status.iter().flat_map(|status| &status.member_statuses);
        let is_taken = |ip: &str| {
            let ips =
                current.pods.values().filter_map(|pod| pod.status.as_ref()?.pod_ip.as_deref());
            ips.into_iter().any(|taken| taken == ip)
        };
        let last = |row: &api::resources::status::MemberStatus| {
            let number =
                current.name.number(&row.name).filter(|number| numbers.contains(number))?;
            let ip = row.address.as_deref().filter(|ip| !is_taken(ip))?;
            let address = host_port(ip, api::names::ports::CLIENT);
            let host = current.name.host_by(number, &access.reach);
            let id = row.id.as_deref().and_then(restore::number).map(MemberId);
            Some(Self { number, address, host, id })
        };
        rows.filter_map(last).collect()
    }

    /// Whether a member of this etcd cluster answers there. Returns within a few seconds.
    async fn answers(&self, known: Option<ClusterId>, access: &EtcdConnections) -> bool {
        match Box::pin(access.ask(&self.address, &self.host, ANSWER_TIMEOUT)).await.into_status() {
            Ok(status) => {
                let is_ours = known.is_none_or(|known| status.cluster_id == known);
                is_ours && self.id.is_none_or(|id| id == status.member_id)
            }
            // The member serves authenticated users only, so it does not say who it is.
            Err(error) => matches!(error, etcd::Error::AuthRequired(_)),
        }
    }
}

pub async fn answering(
    all: &[LastAddress],
    known: Option<ClusterId>,
    access: &EtcdConnections,
) -> BTreeSet<u32> {
    let asked =
        all.iter().map(|one| async { one.answers(known, access).await.then_some(one.number) });
    join_all(asked).await.into_iter().flatten().collect()
}
