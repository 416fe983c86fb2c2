//! Pods and volumes of the `StatefulSet` that a new, empty cluster replaces.
//!
//! A chart that is only rendered, as by Argo CD, cannot look for them. The `StatefulSet` itself may already be pruned.

use api::names::annotations::{REPLACES_STATEFULSET, START_EMPTY};
use api::names::labels;
use api::names::reason::Reason;
use api::resources::status::Problem;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};

use crate::error::Error;
use crate::k8s::objects::Namespaced;
use crate::k8s::with_timeout;
use crate::observe::state::ClusterState;
use crate::spec::Effective;
use crate::spec::confirmation::is_confirmed;
use crate::spec::question::{blocking, choice};

/// Objects in one answer of the API server.
const PAGE: u32 = 200;

/// Why no empty first member is created, and the question that lets it start.
pub async fn problem(
    client: &Client,
    current: &ClusterState,
    cluster: &Effective,
) -> Result<Option<Problem>, Error> {
    let has_source = cluster.desired.from_backup || cluster.desired.adopts.is_some();
    let has_begun = current.observed.has_served() || !current.pods.is_empty();
    if has_source || has_begun || is_confirmed(&current.cluster, START_EMPTY) {
        return Ok(None);
    }
    Ok(find(client, current).await?.map(|found| {
        let problem = format!(
            "{found}, so this cluster does not start empty: migrate that data with spec.adopt (docs/move.md), or start \
             without it"
        );
        let gives_up = "the data of that StatefulSet, and any backups of an earlier cluster of this name";
        let empty = choice(START_EMPTY, cluster.uid.clone(), "the cluster starts without data".into(), gives_up.into());
        blocking(&current.cluster, Reason::NameClash, problem, vec![empty])
    }))
}

/// Names the `StatefulSet` and one of its objects.
async fn find(client: &Client, current: &ClusterState) -> Result<Option<String>, Error> {
    let Some(set) = current.cluster.annotations().get(REPLACES_STATEFULSET) else {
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
