//! Measures the longest time without a put while a cluster of three gets volumes, another class and TLS. The baseline
//! is a rollout of the same cluster before it has volumes.

use std::time::Duration;

use ::tests::localkube::layout::STORAGE_CLASS;
use ::tests::progress::Progress;
use ::tests::scenario::storage_class::{second_class, storage_of};
use ::tests::scenario::{Poll, uids, until};
use anyhow::Result;
use etcd::{MemberClient, Tls};
use kube::Client;
use serde_json::{Value, json};

use super::figure::Figure;
use super::lifecycle::{CLUSTER, LIMIT, SETTLES};
use super::members::{Members, certificates};
use crate::cluster::{Connect, Namespace, Writer, check, is_cluster_ready, is_ready};

const GOAL: f64 = 1.5;

/// A change of one field of the spec, which gives every member a new pod.
struct Change {
    name: &'static str,
    field: &'static str,
    value: Value,
    /// The longest time without a put in each run, in seconds.
    gaps: Vec<f64>,
}

/// Looks the members up for each connection, because all their addresses change.
#[derive(Clone)]
struct ReadyMembers {
    namespace: Namespace,
    tls: Option<Tls>,
}

impl Connect for ReadyMembers {
    async fn connect(&self) -> Result<MemberClient> {
        let mut pods = Box::pin(self.namespace.member_pods(CLUSTER)).await?;
        pods.retain(is_ready);
        let members = Members::new(&self.namespace, CLUSTER, &pods, self.tls.clone())?;
        members.connect().await
    }

    fn salt(&self) -> &'static str {
        ""
    }
}

fn namespace(run: u8) -> String {
    format!("bench-changes-{run}")
}

pub(super) fn namespaces(runs: u8) -> impl Iterator<Item = String> {
    (1..=runs).map(namespace)
}

pub(super) async fn measure(client: &Client, runs: u8, progress: &Progress) -> Result<Vec<Figure>> {
    let class = second_class(client).await?;
    let mut changes = [
        ("pause in a rollout without volumes", "etcd", json!({"quotaBackendBytes": "256Mi"})),
        ("pause while adding volumes", "storage", storage_of(STORAGE_CLASS)),
        ("pause while changing their class", "storage", storage_of(class)),
        ("pause for plainClients: Allow", "TLS", json!({"auto": {}, "plainClients": "Allow"})),
        ("pause for plainClients: Refuse", "TLS", json!({"auto": {}, "plainClients": "Refuse"})),
    ]
    .map(|(name, field, value)| Change { name, field, value, gaps: Vec::new() });
    for run in 1..=runs {
        let namespace = Namespace::create(client, &namespace(run)).await?;
        let measured = Box::pin(measure_in(&namespace, &mut changes, progress)).await;
        namespace.delete().await?;
        measured?;
    }
    let [baseline, others @ ..] = &changes;
    let mut figures = vec![Figure::new(baseline.name, "s", None, baseline.gaps.clone())];
    figures.extend(others.iter().map(|it| Figure::ratio(it.name, GOAL, &it.gaps, &baseline.gaps)));
    Ok(figures)
}

async fn measure_in(
    namespace: &Namespace,
    changes: &mut [Change],
    progress: &Progress,
) -> Result<()> {
    let mut spec = serde_json::Map::new();
    spec.insert("size".into(), json!(3));
    namespace.apply_spec(CLUSTER, &json!(spec)).await?;
    namespace.until(CLUSTER, LIMIT, |_| {}, is_cluster_ready).await?;
    let mut keys = 0;
    for change in changes {
        // The certificate exists once `Allow` is done, which is when users move their clients.
        let tls = certificates(namespace, CLUSTER).await?;
        let members = ReadyMembers { namespace: namespace.clone(), tls };
        let writer = Writer::start_at(members.clone(), keys);
        writer.wait_for_puts(1, LIMIT).await?;
        tokio::time::sleep(SETTLES).await;
        writer.stats();
        spec.insert(change.field.into(), change.value.clone());
        let rolling = Box::pin(roll_out(namespace, json!(spec)));
        progress.step(change.name, Duration::from_secs(40), rolling).await?;
        writer.wait_for_puts(1, LIMIT).await?;
        let stats = writer.stop().await?;
        keys = stats.acknowledged;
        // A change that loses writes does not count.
        Box::pin(check(&members, keys)).await?;
        let gap = stats.longest_gap.as_secs_f64();
        progress.say(&format!("        longest time without a put {gap:.2} s"));
        change.gaps.push(gap);
    }
    Ok(())
}

async fn roll_out(namespace: &Namespace, spec: Value) -> Result<()> {
    let old = uids(&namespace.member_pods(CLUSTER).await?);
    namespace.apply_spec(CLUSTER, &spec).await?;
    until("new pods for all members", LIMIT, async || {
        let present = uids(&namespace.member_pods(CLUSTER).await?);
        let left = present.iter().filter(|uid| old.contains(uid)).count();
        Ok(Poll::ready_if(left == 0, || format!("{left} old pods")))
    })
    .await?;
    namespace.until(CLUSTER, LIMIT, |_| {}, is_cluster_ready).await.map(drop)
}
