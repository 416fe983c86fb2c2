//! Measures what the operator costs while nothing changes: memory, processor time, requests to the API server. The
//! measurement needs ten clusters, so it also reports how long they take when they are created at once.
//!
//! The API server counts the requests: `FlowSchema`s match those of the operator's service account, and the
//! metrics say how many were dispatched for each schema.

use std::time::{Duration, Instant};

use ::tests::progress::Progress;
use ::tests::scenario::dispatched_requests;
use anyhow::{Result, ensure};
use futures::future::try_join_all;
use k8s_openapi::api::flowcontrol::v1::FlowSchema;
use kube::api::{DeleteParams, Patch, PatchParams};
use kube::{Api, Client};
use serde_json::{Value, json};

use super::figure::Figure;
use super::operator::{Scrape, leader_metrics, raw};
use crate::cluster::{Namespace, Operator, is_cluster_ready, within};

pub(super) const NAMESPACE: &str = "bench-rest";
const LIMIT: Duration = Duration::from_mins(10);
/// Time until the operator has handled the last event of the start.
const SETTLE: Duration = Duration::from_secs(20);
/// Watches are renewed after five minutes, all at about the same time. A shorter window would have none of
/// these requests, or all.
const WINDOW: Duration = Duration::from_mins(5);
const MANY: u8 = 10;
/// The number of clusters of one member that fit on two processors.
const MOST: u8 = 60;

/// The `FlowSchema`s for the operator's requests.
const FLOWS: [&str; 3] = ["bench-operator-lease", "bench-operator-write", "bench-operator-read"];

/// The cost of some idle clusters.
struct Cost {
    /// Seconds from the first apply until all clusters were ready.
    created: f64,
    memory: f64,
    processor: f64,
    lease: f64,
    writes: f64,
    reads: f64,
}

/// Measures with one cluster of three members, with ten such clusters, and with sixty of one member.
pub(super) async fn measure(
    client: &Client,
    operator: &Operator,
    progress: &Progress,
) -> Result<Vec<Figure>> {
    let flows: Api<FlowSchema> = Api::all(client.clone());
    create_flow_schemas(&flows).await?;
    let costs = async {
        let one = at_rest(client, operator, 1, 3, progress);
        let one = progress.step("one cluster at rest", Duration::from_mins(6), one).await?;
        let many = at_rest(client, operator, MANY, 3, progress);
        let many = progress.step("ten clusters at rest", Duration::from_mins(7), many).await?;
        let most = at_rest(client, operator, MOST, 1, progress);
        let most = progress.step("sixty clusters at rest", Duration::from_mins(8), most).await?;
        Ok(figures(&one, &many, &most))
    };
    let costs = costs.await;
    for flow in FLOWS {
        let now = DeleteParams::default();
        within("deleting a flow schema", flows.delete(flow, &now)).await?;
    }
    costs
}

async fn at_rest(
    client: &Client,
    operator: &Operator,
    clusters: u8,
    size: i32,
    progress: &Progress,
) -> Result<Cost> {
    let namespace = Namespace::create(client, NAMESPACE).await?;
    let created = create(&namespace, clusters, size).await?;
    progress.say(&format!("        clusters: {clusters}, all ready after {created:.1} s"));
    tokio::time::sleep(SETTLE).await;
    let before = counters(client, operator).await?;
    tokio::time::sleep(WINDOW).await;
    let after = counters(client, operator).await?;
    ensure!(
        before.operator.replica == after.operator.replica,
        "another replica of the operator took over while it was measured; leave the operator alone"
    );
    let per_minute =
        |what: fn(&Counters) -> f64| (what(&after) - what(&before)) * 60.0 / WINDOW.as_secs_f64();
    namespace.delete().await?;
    Ok(Cost {
        created,
        memory: after.operator.memory / 1e6,
        processor: per_minute(|counters| counters.operator.processor) / 60.0 * 100.0,
        lease: per_minute(|counters| counters.requests[0]),
        writes: per_minute(|counters| counters.requests[1]),
        reads: per_minute(|counters| counters.requests[2]),
    })
}

/// Creates all clusters at once. Returns the seconds until the last was ready.
async fn create(namespace: &Namespace, clusters: u8, size: i32) -> Result<f64> {
    // No name is used twice, since DNS caches addresses.
    let names: Vec<String> = (0..clusters).map(|one| format!("rest-{clusters}-{one}")).collect();
    let start = Instant::now();
    try_join_all(names.iter().map(|name| namespace.apply(name, size))).await?;
    for name in &names {
        namespace.until(name, LIMIT, |_| {}, is_cluster_ready).await?;
    }
    Ok(start.elapsed().as_secs_f64())
}

/// The operator's metrics and the API server's counters at one moment.
struct Counters {
    operator: Scrape,
    requests: [f64; 3],
}

async fn counters(client: &Client, operator: &Operator) -> Result<Counters> {
    let scrape = leader_metrics(client, operator).await?;
    let metrics = raw(client, "", "metrics").await?;
    Ok(Counters {
        operator: scrape,
        requests: FLOWS.map(|flow| dispatched_requests(&metrics, flow)),
    })
}

/// The first schema that matches counts: the operator's Lease, then writes, then everything else.
async fn create_flow_schemas(flows: &Api<FlowSchema>) -> Result<()> {
    let any = json!(["*"]);
    let change = json!(["create", "update", "patch", "delete", "deletecollection"]);
    let (leases, own) = (json!(["coordination.k8s.io"]), json!(["etcd-operator"]));
    let rules = [(&leases, &any, &own), (&any, &change, &any), (&any, &any, &any)];
    for (precedence, (flow, what)) in (50..).zip(FLOWS.into_iter().zip(rules)) {
        let schema = flow_schema(flow, precedence, what);
        let params = PatchParams::apply("etcd-operator-xtask").force();
        within("creating a flow schema", flows.patch(flow, &params, &Patch::Apply(&schema)))
            .await?;
    }
    Ok(())
}

type Requests<'a> = (&'a Value, &'a Value, &'a Value);

fn flow_schema(name: &str, precedence: u8, (groups, verbs, namespaces): Requests) -> Value {
    let is_all = namespaces[0] == "*";
    // Such as /version, which each replica reads to check its connection.
    let has_others = is_all && verbs[0] == "*";
    let others = json!([{"verbs": verbs, "nonResourceURLs": ["*"]}]);
    let account = json!({"name": "etcd-operator", "namespace": "etcd-operator"});
    json!({
        "apiVersion": "flowcontrol.apiserver.k8s.io/v1",
        "kind": "FlowSchema",
        "metadata": {"name": name},
        "spec": {
            "matchingPrecedence": precedence,
            "priorityLevelConfiguration": {"name": "workload-high"},
            "rules": [{
                "subjects": [{"kind": "ServiceAccount", "serviceAccount": account}],
                "resourceRules": [{
                    "verbs": verbs,
                    "apiGroups": groups,
                    "resources": ["*"],
                    "namespaces": namespaces,
                    "clusterScope": is_all,
                }],
                "nonResourceRules": if has_others { others } else { json!([]) },
            }],
        },
    })
}

fn figures(one: &Cost, many: &Cost, most: &Cost) -> Vec<Figure> {
    let figure = |name, unit, goal, value| Figure::new(name, unit, goal, vec![value]);
    let per_cluster = |requests: f64| requests / f64::from(MANY);
    vec![
        figure("ten clusters asked for at once: all ready", "s", None, many.created),
        figure("operator's memory, 1 cluster", "MB", None, one.memory),
        figure("operator's memory, 10 clusters", "MB", None, many.memory),
        figure("operator's memory, 60 clusters of one member", "MB", None, most.memory),
        figure("processor at rest, 1 cluster", "%", None, one.processor),
        figure("processor at rest, 10 clusters", "%", None, many.processor),
        figure("processor at rest, 60 clusters of one member", "%", None, most.processor),
        figure("API reads a minute at rest, 1 cluster", "", Some(6.0), one.reads),
        figure("the same for each of 10", "", Some(6.0), per_cluster(many.reads)),
        figure("API writes a minute at rest, 1 cluster", "", Some(0.0), one.writes),
        figure("the same for each of 10", "", Some(0.0), per_cluster(many.writes)),
        figure("requests a minute for the Lease, all replicas", "", None, many.lease),
    ]
}
