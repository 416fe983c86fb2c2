//! Reads the operator's metrics through the API server.

use std::time::Duration;

use ::tests::scenario::{Poll, until};
use anyhow::{Context, Result};
use kube::api::GetParams;
use kube::core::Request;
use kube::{Client, ResourceExt};

use crate::cluster::{Operator, within};

/// Time limit to find the leader. The Lease of a killed replica has to expire first.
const LIMIT: Duration = Duration::from_mins(1);

/// Metrics of one replica.
pub(super) struct Scrape {
    /// The name of the replica's pod.
    pub(super) replica: String,
    /// Resident memory in bytes.
    pub(super) memory: f64,
    /// Processor time since the start, in seconds.
    pub(super) processor: f64,
}

/// The metrics of the leader. After a start it takes some seconds until there is one.
pub(super) async fn leader_metrics(client: &Client, operator: &Operator) -> Result<Scrape> {
    until("an operator that leads", LIMIT, async || {
        for pod in operator.pods().await? {
            let replica = pod.name_any();
            // A replica that is ending does not answer.
            let Ok(text) = metrics_of(client, &replica).await else { continue };
            if value(&text, "etcd_operator_leader") == Some(1.0) {
                return Ok(Poll::Ready(scrape(replica, &text)?));
            }
        }
        Ok(Poll::Pending("no replica leads".to_owned()))
    })
    .await
}

async fn metrics_of(client: &Client, replica: &str) -> Result<String> {
    let port = api::names::ports::OPERATOR;
    let proxy = format!("/api/v1/namespaces/etcd-operator/pods/{replica}:{port}/proxy");
    raw(client, &proxy, "metrics").await
}

fn scrape(replica: String, text: &str) -> Result<Scrape> {
    let read = |name| value(text, name).with_context(|| format!("the metric {name} is missing"));
    Ok(Scrape {
        memory: read("process_resident_memory_bytes")?,
        processor: read("process_cpu_seconds_total")?,
        replica,
    })
}

/// The API server's answer to `GET folder/name`.
pub(super) async fn raw(client: &Client, folder: &str, name: &str) -> Result<String> {
    let request = Request::new(folder).get(name, &GetParams::default())?;
    within("asking for metrics", client.request_text(request)).await
}

/// The value of a metric without labels.
pub(super) fn value(text: &str, name: &str) -> Option<f64> {
    let mut lines = text.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    lines.next()?.parse().ok()
}
