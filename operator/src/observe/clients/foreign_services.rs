//! Services of other owners that select both the members and other pods.
//!
//! Members have the label `app: etcd`, which is the whole selector of many Services of other etcd clusters. Such a
//! Service spreads its clients' writes over two databases. The watches see only objects with the operator's labels, so
//! the Services of the namespace are listed from time to time.

use std::collections::BTreeMap;

use api::names::reason::Reason;
use api::names::{labels, ports};
use api::resources::spec::AdoptMode;
use api::resources::status::Problem;
use fault::Timer;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Pod, Service, ServicePort};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};

use crate::error::Error;
use crate::k8s::objects::Objects;
use crate::k8s::watches::ReadFrom;
use crate::k8s::with_timeout;
use crate::observe::old_cluster::old_members;
use crate::observe::state::ClusterState;
use crate::pace::Pace;

/// The time between two lists for a cluster that runs, and while the user may be correcting a Service.
const AT_REST: SignedDuration = SignedDuration::from_mins(1);
const SOON: SignedDuration = SignedDuration::from_secs(5);
/// How many of the other pods are read, and how many the message names.
const PODS_READ: u32 = 20;
const PODS_NAMED: usize = 3;

#[derive(Default)]
pub struct ForeignServices(Option<(Timestamp, Option<Clash>)>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Clash {
    service: String,
    selector: String,
    pods: Vec<String>,
}

impl ForeignServices {
    /// The problem, which blocks a cluster that has never served. A join has none, since old and new members are one
    /// etcd cluster.
    pub async fn problem(
        &mut self,
        client: &Client,
        current: &ClusterState,
        from: ReadFrom,
        now: Timestamp,
    ) -> Result<Option<Problem>, Error> {
        let is_new = !current.observed.has_served();
        let joins = current.cluster.spec.adoption().is_some_and(|it| it.mode == AdoptMode::Join);
        if old_members::are_asked(&current.cluster) || joins && is_new {
            return Ok(None);
        }
        let at_rest = Timer::ServiceList.length(Pace::now().stretch(AT_REST));
        let is_recent = self.0.as_ref().is_some_and(|(at, clash)| {
            now.duration_since(*at) < if is_new || clash.is_some() { SOON } else { at_rest }
        });
        if !is_recent || is_new && from == ReadFrom::Fresh {
            let clash = match find(client, &MemberLabels::of(current)).await {
                Ok(clash) => clash,
                Err(error) if is_new => return Err(error),
                // A cluster with data is healed also while the Services cannot be listed.
                Err(_) => self.0.take().and_then(|(_, clash)| clash),
            };
            self.0 = Some((now, clash));
        }
        Ok(self.0.as_ref().and_then(|(_, clash)| Some(clash.as_ref()?.problem(is_new))))
    }
}

impl Clash {
    fn problem(&self, is_new: bool) -> Problem {
        let (service, selector, pods) = (&self.service, &self.selector, self.pods.join(", "));
        let message = if is_new {
            format!(
                "the cluster is not started, because Service {service} (selector {selector}) would send its clients \
                 both to this cluster and to other pods ({pods}): add a label to its selector that only the intended \
                 pods have"
            )
        } else {
            format!(
                "Service {service} (selector {selector}) sends its clients both to this cluster and to other pods \
                 ({pods}), so writes may land in the wrong database: add a label to its selector that only the \
                 intended pods have"
            )
        };
        Problem::new(Reason::ServiceClash, message).blocking(is_new)
    }
}

/// The labels that all members of a cluster have.
struct MemberLabels {
    namespace: String,
    cluster: String,
    labels: BTreeMap<String, String>,
}

impl MemberLabels {
    fn of(current: &ClusterState) -> Self {
        let (cluster, name) = (&current.cluster, &current.name);
        let mut all = cluster.spec.pod.as_ref().map_or_default(|pod| pod.labels.clone());
        all.extend(labels::of_member(&name.name, &cluster.uid().unwrap_or_default(), ""));
        all.remove(labels::NODE);
        Self { namespace: name.namespace.clone(), cluster: name.name.clone(), labels: all }
    }

    /// The selector of a Service that leads clients to the members.
    fn selected_by(&self, service: &Service) -> Option<String> {
        let spec =
            service.spec.as_ref().filter(|it| it.type_.as_deref() != Some("ExternalName"))?;
        let selector = spec.selector.as_ref().filter(|selector| !selector.is_empty())?;
        let matches = selector.iter().all(|(key, value)| self.labels.get(key) == Some(value));
        // One Service often scrapes the metrics of all clusters in a namespace.
        let ports = spec.ports.as_deref().unwrap_or_default();
        let is_for_metrics = !ports.is_empty() && ports.iter().all(is_metrics);
        let pairs = selector.iter().map(|(key, value)| format!("{key}={value}"));
        (matches && !is_for_metrics).then(|| pairs.collect::<Vec<_>>().join(","))
    }
}

fn is_metrics(port: &ServicePort) -> bool {
    match port.target_port.as_ref().unwrap_or(&IntOrString::Int(port.port)) {
        IntOrString::Int(number) => *number == i32::from(ports::METRICS),
        IntOrString::String(name) => name == ports::METRICS_NAME,
    }
}

async fn find(client: &Client, members: &MemberLabels) -> Result<Option<Clash>, Error> {
    let services = Objects::<Service>::new(client, &members.namespace);
    let foreign = format!("!{}", labels::CLUSTER_UID);
    for service in services.list(&foreign, "listing the Services of the namespace").await? {
        let Some(selector) = members.selected_by(&service) else { continue };
        let pods = other_pods(client, members, &selector).await?;
        if !pods.is_empty() {
            return Ok(Some(Clash { service: service.name_any(), selector, pods }));
        }
    }
    Ok(None)
}

/// Names of some pods that have these labels, may serve, and belong to no cluster of this name.
async fn other_pods(
    client: &Client,
    members: &MemberLabels,
    selector: &str,
) -> Result<Vec<String>, Error> {
    let params = ListParams::default()
        .labels(&format!("{selector},{}!={}", labels::CLUSTER, members.cluster))
        .fields("status.phase!=Succeeded,status.phase!=Failed")
        .limit(PODS_READ);
    let pods: Api<Pod> = Api::namespaced(client.clone(), &members.namespace);
    let pods = with_timeout("listing the pods of a Service", pods.list_metadata(&params)).await?;
    let staying = pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    Ok(staying.take(PODS_NAMED).map(ResourceExt::name_any).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn selector(spec: &Value) -> Option<String> {
        let mut labels = labels::of_member("kv", "u-1", "");
        labels.insert("team".into(), "shop".into());
        let members = MemberLabels { namespace: "shop".into(), cluster: "kv".into(), labels };
        members.selected_by(&serde_json::from_value(json!({"spec": spec})).unwrap())
    }

    #[test]
    fn a_service_leads_to_the_members_if_they_have_every_label_of_its_selector() {
        let of = |labels: Value| selector(&json!({"selector": labels, "ports": [{"port": 2379}]}));
        assert_eq!(of(json!({"app": "etcd"})).unwrap(), "app=etcd");
        assert!(
            of(json!({"app.kubernetes.io/name": "etcd", "app.kubernetes.io/instance": "kv"}))
                .is_some()
        );
        assert!(of(json!({"team": "shop"})).is_some(), "a label of spec.pod");
        assert_eq!(of(json!({"app": "etcd", "release": "old"})), None);
        assert_eq!(of(json!({})), None);
    }

    #[test]
    fn a_service_for_metrics_alone_takes_no_writes() {
        let with = |ports: Value| selector(&json!({"selector": {"app": "etcd"}, "ports": ports}));
        assert_eq!(with(json!([{"port": 2381}, {"port": 80, "targetPort": "metrics"}])), None);
        assert!(with(json!([{"port": 2381}, {"port": 2379}])).is_some());
        assert!(with(json!([{"port": 2381, "targetPort": 2379}])).is_some());
        assert!(with(json!([])).is_some(), "a headless Service needs no port");
    }
}
