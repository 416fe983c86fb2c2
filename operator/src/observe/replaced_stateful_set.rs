//! Pods and volumes of the `StatefulSet` that a new, empty cluster replaces.
//!
//! A chart that is only rendered, as by Argo CD, cannot look for them. The `StatefulSet` itself may already be pruned.

use api::names::condition::{self, reason};
use api::names::{annotations, labels};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};

use crate::error::Error;
use crate::k8s::events::ClusterEvent;
use crate::k8s::objects::Namespaced;
use crate::k8s::with_timeout;
use crate::observe::state::ClusterState;
use crate::spec::{SpecProblem, ValidatedCluster};

/// Objects in one answer of the API server.
const PAGE: u32 = 200;

/// Why no first member is created, if the user has asked to wait.
pub async fn problem(
    client: &Client,
    current: &ClusterState,
    cluster: &ValidatedCluster,
) -> Result<Option<SpecProblem>, Error> {
    let key = annotations::IF_STATEFULSET_EXISTS;
    let waits = current.cluster.annotations().get(key).is_some_and(|value| value == "Wait");
    let has_source = cluster.desired.from_backup || cluster.desired.adopts.is_some();
    if !waits || has_source || current.observed.has_served() || !current.pods.is_empty() {
        return Ok(None);
    }
    Ok(find(client, current).await?.map(|found| SpecProblem {
        condition: condition::DEGRADED,
        reason: reason::NAME_CLASH,
        message: format!(
            "{found}, so this cluster does not start empty; to move that data, set spec.adopt (docs/move.md); to start \
             without it, delete the StatefulSet and its PersistentVolumeClaims, or remove the annotation {key}"
        ),
        blocks: true,
    }))
}

/// The warning for a cluster whose first member is about to start empty.
pub async fn warning(
    client: &Client,
    current: &ClusterState,
) -> Result<Option<ClusterEvent>, Error> {
    Ok(find(client, current).await?.map(|found| ClusterEvent {
        warning: true,
        reason: "StartedEmpty",
        note: format!(
            "this cluster starts empty, although {found}; if you need that data, keep its volumes, delete this Cluster, \
             and follow docs/move.md"
        ),
        pod: None,
    }))
}

/// Names the `StatefulSet` and one of its objects.
async fn find(client: &Client, current: &ClusterState) -> Result<Option<String>, Error> {
    let Some(set) = current.cluster.annotations().get(annotations::REPLACES_STATEFULSET) else {
        return Ok(None);
    };
    let namespace = &current.name.namespace;
    let mut found = first::<Pod>(client, namespace, |name| is_pod_of(set, name)).await?;
    if found.is_none() {
        let is_its = |name: &str| is_claim_of(set, name);
        found = first::<PersistentVolumeClaim>(client, namespace, is_its).await?;
    }
    Ok(found.map(|object| format!("StatefulSet {set} may hold data in {object}")))
}

/// The kind and name of the first matching object. The caches hold only the operator's own objects.
async fn first<K: Namespaced>(
    client: &Client,
    namespace: &str,
    matches: impl Fn(&str) -> bool,
) -> Result<Option<String>, Error> {
    let api: Api<K> = Api::namespaced(client.clone(), namespace);
    let of_others = format!("{}!={}", labels::MANAGED_BY, labels::MANAGED_BY_OPERATOR);
    let mut params = ListParams::default().labels(&of_others).limit(PAGE);
    loop {
        let what = "looking for the StatefulSet that the cluster replaces";
        let page = Box::pin(with_timeout(what, api.list_metadata(&params))).await?;
        let mut names = page.items.into_iter().filter_map(|object| object.metadata.name);
        if let Some(name) = names.find(|name| matches(name)) {
            return Ok(Some(format!("{} {name}", K::kind(&()))));
        }
        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            return Ok(None);
        }
    }
}

fn is_pod_of(set: &str, name: &str) -> bool {
    without_ordinal(name) == Some(set)
}

fn is_claim_of(set: &str, name: &str) -> bool {
    let template = without_ordinal(name).and_then(|stem| stem.strip_suffix(set));
    template.is_some_and(|template| template.ends_with('-'))
}

/// Unlike the number of a member, an ordinal has no leading zeros.
fn without_ordinal(name: &str) -> Option<&str> {
    let (stem, ordinal) = name.rsplit_once('-')?;
    (ordinal.parse::<u32>().ok()?.to_string() == ordinal).then_some(stem)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_names_that_the_stateful_set_gives_are_matched() {
        for (name, is_pod, is_claim) in [
            ("shop-etcd-0", true, false),
            ("shop-etcd-12", true, false),
            ("data-shop-etcd-2", false, true),
            ("shop-etcd-0000", false, false),
            ("data-shop-etcd-0001", false, false),
            ("data-workshop-etcd-0", false, false),
            ("shop-etcd-proxy-0", false, false),
            ("shop-etcd", false, false),
        ] {
            let found = (is_pod_of("shop-etcd", name), is_claim_of("shop-etcd", name));
            assert_eq!(found, (is_pod, is_claim), "{name}");
        }
    }
}
