//! Whether a status is still true. It is only as current as the operator that writes it.

use std::collections::HashMap;

use api::names::annotations::LAST_REPORT;
use api::names::condition::BACKUP_HEALTHY;
use api::names::labels::{self, CLUSTER_UID, COMPONENT};
use api::names::reason::Reason;
use api::resources::Cluster;
use api::resources::status::Problem;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, ResourceExt};

use crate::kubernetes::Kubernetes;
use crate::output::span;

/// An operator reports on some cluster every 18 seconds at most, and renews its Lease every 5.
const SILENCE: SignedDuration = SignedDuration::from_secs(45);
const CHECK: &str = "check that an operator runs and watches this namespace, and read its log";

/// For each Cluster, why its status cannot be trusted. `scope` has their pods. Listing those of a fleet takes too long, so
/// for several Clusters they count only if the Lease cannot be read.
pub(super) async fn doubts(
    kubernetes: &Kubernetes,
    clusters: &[Cluster],
    scope: Api<Pod>,
) -> Vec<Option<Problem>> {
    let (mut operators, mut pods, mut all) = (HashMap::new(), None, Vec::new());
    // The API server's clock counts, because a laptop's may be wrong.
    let now = Box::pin(kubernetes.time()).await.unwrap_or_else(|_| crate::output::now());
    for cluster in clusters {
        let lease = cluster
            .status
            .as_ref()
            .and_then(|it| it.records.as_ref()?.lease.as_deref()?.split_once('/'));
        if let Some(lease) = lease.filter(|it| !operators.contains_key(it)) {
            operators.insert(lease, Box::pin(absence(kubernetes, lease, now)).await.ok());
        }
        let absence = lease.and_then(|it| operators.get(&it)?.clone());
        if pods.is_none() && (absence.is_none() || clusters.len() == 1) {
            pods = Some(Box::pin(ready_pods(kubernetes, &scope)).await);
        }
        let has_lease = absence.is_some();
        let doubt = (absence.flatten())
            .or_else(|| contradiction(cluster, pods.as_ref().and_then(Option::as_ref), has_lease))
            .or_else(|| overdue(cluster, now));
        all.push(doubt.map(|why| Problem::new(Reason::StatusOutdated, why)));
    }
    all
}

/// A working operator may still not report on this Cluster, for example if it no longer watches its namespace.
fn overdue(cluster: &Cluster, now: Timestamp) -> Option<String> {
    let status = cluster.status.as_ref().filter(|it| it.problem_of(BACKUP_HEALTHY).is_none())?;
    let next = status.backup_service_status.as_ref().filter(|it| !it.suspended)?.next.as_ref()?;
    let late = Some(now.duration_since(next.0)).filter(|late| late.as_mins() >= 15)?;
    Some(format!(
        "the next backup was due {} ago, but the status has no report on it: {CHECK}",
        span(late)
    ))
}

/// Says that no operator is working, if that is so.
async fn absence(
    kubernetes: &Kubernetes,
    (namespace, name): (&str, &str),
    now: Timestamp,
) -> anyhow::Result<Option<String>> {
    let leases =
        Api::<Lease>::namespaced(kubernetes.api_of_all::<Lease>().await?.into_client(), namespace);
    let lease = kubernetes.call("get leases", leases.get_opt(name)).await?.unwrap_or_default();
    let is_held = lease.spec.as_ref().and_then(|it| it.holder_identity.as_ref()).is_some();
    let reported = lease.annotations().get(LAST_REPORT).and_then(|it| it.parse::<Timestamp>().ok());
    let silence = reported.map(|it| now.duration_since(it));
    let since = silence
        .filter(|it| *it > SILENCE)
        .map_or_default(|it| format!(" (its last report was {} ago)", span(it)));
    Ok((!is_held || silence.is_none_or(|it| it > SILENCE)).then(|| {
        format!("the operator is not working{since}, so nothing is healed or reported: see `kubectl -n {namespace} get pods`")
    }))
}

/// The names of the ready members by their Cluster's UID, and a sidecar under the name of its component.
async fn ready_pods(
    kubernetes: &Kubernetes,
    scope: &Api<Pod>,
) -> Option<HashMap<String, Vec<String>>> {
    let ours = ListParams::default().labels(CLUSTER_UID);
    let mut ready = HashMap::<_, Vec<_>>::new();
    for pod in kubernetes.call("list pods", scope.list(&ours)).await.ok()? {
        let mut conditions = pod.status.iter().flat_map(|it| it.conditions.iter().flatten());
        if pod.metadata.deletion_timestamp.is_none()
            && conditions.any(|it| it.type_ == "Ready" && it.status == "True")
        {
            let sidecar =
                pod.labels().get(COMPONENT).filter(|it| *it == labels::COMPONENT_BACKUP).cloned();
            ready
                .entry(pod.labels().get(CLUSTER_UID)?.clone())
                .or_default()
                .push(sidecar.unwrap_or_else(|| pod.name_any()));
        }
    }
    Some(ready)
}

fn contradiction(
    cluster: &Cluster,
    ready: Option<&HashMap<String, Vec<String>>>,
    has_lease: bool,
) -> Option<String> {
    let status = cluster.status.as_ref()?;
    let Some(ready) = ready else {
        return (!has_lease).then(|| "nothing shows that the status is current: you need the right to get the operator's Lease, or to list pods".into());
    };
    let ready = cluster.uid().and_then(|uid| ready.get(&uid)).map_or_default(Vec::as_slice);
    // A working operator gives a sidecar a minute to restart.
    let has_sidecar = !has_lease
        && status.backup_service_status.is_some()
        && status.problem(Reason::SidecarUnreachable).is_none();
    let members = status.members.iter().flat_map(|it| &it.ready).map(String::as_str);
    let missing = members
        .chain(has_sidecar.then_some(labels::COMPONENT_BACKUP))
        .find(|it| !ready.iter().any(|name| name == it))?;
    Some(format!("{missing} has no ready pod, but the status does not say so: {CHECK}"))
}
