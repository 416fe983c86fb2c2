//! Reads the pods and the Lease of an operator.

use anyhow::Result;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};

use super::names::{NAME, OPERATORS};
use super::pod::is_ready;
use super::wait::{Poll, TIMEOUT, request, until};

/// The replicas of the operator that runs in one namespace.
pub(super) struct Replicas {
    pods: Api<Pod>,
    leases: Api<Lease>,
}

impl Replicas {
    pub(super) fn of(client: &Client, namespace: &str) -> Self {
        Self {
            pods: Api::namespaced(client.clone(), namespace),
            leases: Api::namespaced(client.clone(), namespace),
        }
    }

    /// Pods that are being deleted are among them.
    pub(super) async fn pods(&self) -> Result<Vec<Pod>> {
        Ok(request(self.pods.list(&ListParams::default().labels(OPERATORS))).await?.items)
    }

    /// Waits for a ready replica that holds the Lease, and returns its pod.
    pub(super) async fn leader(&self) -> Result<Pod> {
        until("an operator that leads", TIMEOUT, async || {
            let holder = self.lease_holder().await?;
            let pods = self.pods().await?;
            let found = pods.iter().find(|pod| pod.name_any() == holder && is_ready(pod));
            let seen = || Poll::Pending(format!("holder {holder:?}, pods {}", summary(&pods)));
            Ok(found.map_or_else(seen, |pod| Poll::Ready(pod.clone())))
        })
        .await
    }

    /// Empty if the Lease has no holder, or if there is no Lease.
    pub(super) async fn lease_holder(&self) -> Result<String> {
        let spec = request(self.leases.get_opt(NAME)).await?.and_then(|lease| lease.spec);
        Ok(spec.and_then(|spec| spec.holder_identity).unwrap_or_default())
    }
}

/// The pods and their readiness in one line, for the error of a failed scenario.
pub(super) fn summary(pods: &[Pod]) -> String {
    let state = |pod: &Pod| {
        format!("{} {}", pod.name_any(), if is_ready(pod) { "ready" } else { "not ready" })
    };
    pods.iter().map(state).collect::<Vec<_>>().join(", ")
}
