//! Measures a recovery on the local Kubernetes: from the loss of a majority to the first acknowledged write,
//! with backups and a change log in a bucket.

use std::time::{Duration, Instant, UNIX_EPOCH};

use ::tests::progress::Progress;
use anyhow::{Context, Result, bail, ensure};
use api::resources::Cluster;
use etcd::{Endpoint, MemberClient, Timeouts};
use k8s_openapi::api::core::v1::Pod;
use kube::api::LogParams;
use kube::{Api, Client, ResourceExt};

use super::in_place;
use super::prepared::{CLUSTER, INTERVAL, LIMIT, back_up, client_url, prepare};
use crate::bench::baseline;
use crate::bench::figure::{Figure, Figures, median};
use crate::bench::kubernetes::deploy_operator;
use crate::cluster::{Namespace, S3Server, at_once, is_cluster_ready, leader, manifests, within};
use crate::interrupt::unless_interrupted;

const NAMESPACE: &str = "bench-restore-recovery";
/// The default sizes in MB. A tiny database shows the waits of a recovery best.
pub(super) const LOST: u64 = 1;
const IN_PLACE: u64 = 100;

/// A put without an answer is repeated, perhaps to another member.
const SHORT_TIMEOUTS: Timeouts = Timeouts {
    connect: Duration::from_millis(500),
    read: Duration::from_millis(500),
    change: Duration::from_secs(1),
    kv: Duration::from_millis(500),
};

/// The lost members.
#[derive(Clone, Copy)]
pub(super) enum Loss {
    /// All members: the newest backup is restored.
    All,
    /// All but the leader, whose data is saved and restored.
    AllButOne,
}

impl Loss {
    fn lost(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::AllButOne => "two",
        }
    }

    /// Seconds until the first put, with 100 MB.
    fn goal(self) -> f64 {
        match self {
            Self::All => 10.0,
            Self::AllButOne => 14.0,
        }
    }

    fn in_words(self) -> &'static str {
        match self {
            Self::All => "all three members lost: the first put",
            Self::AllButOne => "two of three members lost: the first put",
        }
    }
}

/// Measures losses, restores in place or both inside the local Kubernetes, and prints.
pub(super) async fn run(
    megabytes: Option<u64>,
    runs: u8,
    (losses, restores): (bool, bool),
    json: bool,
) -> Result<()> {
    let progress = Progress::new();
    let (client, operator, was_there) = deploy_operator(&progress).await?;
    let measuring = async {
        let mut tables = Vec::new();
        if losses {
            let size = megabytes.unwrap_or(LOST);
            tables.push((size, Box::pin(measure(&client, size, runs, &progress)).await?));
        }
        if restores {
            let size = megabytes.unwrap_or(IN_PLACE);
            tables.push((size, Box::pin(in_place::measure(&client, size, runs, &progress)).await?));
        }
        Ok(tables)
    };
    let measured = unless_interrupted(Box::pin(measuring)).await;
    for name in [NAMESPACE, in_place::NAMESPACE] {
        Namespace::existing(&client, name).delete().await?;
    }
    if !was_there {
        operator.delete(&manifests("operator")).await?;
    }
    for (size, figures) in measured? {
        let figures = Figures { runs, figures };
        if json {
            println!("{}", serde_json::to_string_pretty(&figures)?);
        } else {
            println!("{size} MB, on Kubernetes\n{figures}");
        }
    }
    Ok(())
}

/// One cluster has both kinds of loss by turns. Each recovery replaces all of its members and gives them new names, so
/// no round gains from the one before.
async fn measure(
    client: &Client,
    megabytes: u64,
    runs: u8,
    progress: &Progress,
) -> Result<Vec<Figure>> {
    let namespace = Namespace::create(client, NAMESPACE).await?;
    // The server ends with the measurement.
    let store = S3Server::start_locally(&namespace).await?;
    let preparing = Box::pin(prepare(&namespace, &store, megabytes));
    let expected = Duration::from_secs(15 + megabytes / 10);
    let prepared = progress.step("a cluster with a backup", expected, preparing).await?;
    let mut drills = prepared.status.iter().flat_map(|it| &it.drills);
    let drill = drills.find_map(|row| row.restore_seconds).context("no drill has succeeded")?;
    let (mut all, mut two) = (Vec::new(), Vec::new());
    for run in 1..=runs {
        for (loss, times) in [(Loss::All, &mut all), (Loss::AllButOne, &mut two)] {
            let settling = Box::pin(settle(&namespace, format!("run-{run}-{}", loss.lost())));
            let ready = progress.step("three members", Duration::from_secs(10), settling).await?;
            times.push(Box::pin(one(&namespace, ready, loss, progress)).await?);
        }
    }
    namespace.delete().await?;
    let empty_etcd = Box::pin(baseline::static_pods(client, 1)).await?;
    Ok(figures(&all, &two, drill, empty_etcd))
}

/// Waits until the cluster is whole, and has a backup of its own.
async fn settle(namespace: &Namespace, backup: String) -> Result<Cluster> {
    namespace.until(CLUSTER, LIMIT, |_| {}, is_cluster_ready).await?;
    back_up(namespace, &backup).await?;
    namespace.until(CLUSTER, LIMIT, |_| {}, is_cluster_ready).await
}

/// `drill` is the restore time that a drill has published before the losses.
fn figures(all: &[Times], two: &[Times], drill: f64, empty_etcd: f64) -> Vec<Figure> {
    let first_puts = |of: &[Times]| -> Vec<f64> { of.iter().map(|it| it.first_put).collect() };
    let of_loss = |loss: Loss, of| {
        Figure::new(loss.in_words(), "s", Some(loss.goal()), first_puts(of))
            .beside(baseline::STATIC_PODS, vec![empty_etcd])
    };
    let worst = first_puts(two).into_iter().fold(0.0, f64::max);
    let ratio = worst / median(&first_puts(all));
    let restores = all.iter().map(|it| it.restore).collect();
    vec![
        of_loss(Loss::All, all),
        of_loss(Loss::AllButOne, two),
        Figure::new(
            "the worst with two lost, relative to the median with all",
            "×",
            Some(1.6),
            vec![ratio],
        ),
        Figure::new("the restore time that a drill published", "s", None, vec![drill])
            .beside("the recovery, from its restore to the first put", restores),
    ]
}

/// In seconds.
pub(super) struct Times {
    /// From the loss to the first put.
    pub(super) first_put: f64,
    /// From the start of the restore's container to the first put.
    restore: f64,
}

pub(super) async fn one(
    namespace: &Namespace,
    ready: Cluster,
    loss: Loss,
    progress: &Progress,
) -> Result<Times> {
    let leader = leader(&ready)?;
    let there = namespace.member_pods(CLUSTER).await?;
    let victims: Vec<String> = there
        .iter()
        .map(ResourceExt::name_any)
        .filter(|name| matches!(loss, Loss::All) || *name != leader)
        .collect();
    let start = Instant::now();
    let pods: Api<Pod> = namespace.all();
    for name in &victims {
        within("killing a member", pods.delete(name, &at_once())).await?;
    }
    let on_message = |message: &str| {
        progress.say(&format!("        {:5.1} s  {message}", start.elapsed().as_secs_f64()));
    };
    let before = ready.status.and_then(|status| status.cluster_id).context("no cluster ID")?;
    let came_back = async {
        first_put(namespace, &before).await?;
        let (first_put, now) = (
            start.elapsed().as_secs_f64(),
            jiff::Timestamp::try_from(UNIX_EPOCH + UNIX_EPOCH.elapsed()?)?,
        );
        let restore = now.duration_since(restore_start(namespace).await?).as_secs_f64();
        Ok(Times { first_put, restore })
    };
    let following = namespace.until(CLUSTER, LIMIT, on_message, |_| false);
    let waiting = async {
        tokio::select! {
            seconds = came_back => seconds,
            ended = following => ended.and_then(|_| bail!("the watch ended")),
        }
    };
    progress.step(loss.in_words(), Duration::from_secs(12), Box::pin(waiting)).await
}

/// The time of the first line that the restore has printed. The pod's status has only whole seconds.
async fn restore_start(namespace: &Namespace) -> Result<jiff::Timestamp> {
    let first = namespace.member_pods(CLUSTER).await?.into_iter().find(|pod| {
        pod.spec
            .iter()
            .flat_map(|spec| spec.init_containers.iter().flatten())
            .any(|it| it.name == "restore")
    });
    let (pods, name): (Api<Pod>, _) =
        (namespace.all(), first.context("no member was restored")?.name_any());
    let params =
        LogParams { container: Some("restore".into()), timestamps: true, ..LogParams::default() };
    let log = within("reading the log of the restore", pods.logs(&name, &params)).await?;
    Ok(log.split(' ').next().unwrap_or_default().parse()?)
}

/// Waits until a put through the client Service is acknowledged.
async fn first_put(namespace: &Namespace, lost: &str) -> Result<()> {
    let url = client_url(namespace).await?;
    let putting = async {
        while Box::pin(put(url.clone(), lost)).await.is_err() {
            tokio::time::sleep(INTERVAL).await;
        }
    };
    tokio::time::timeout(LIMIT, putting).await.context("no put was acknowledged in time")
}

/// A member that is ending may still answer for the lost cluster, which does not count.
async fn put(url: String, lost: &str) -> Result<()> {
    let client =
        MemberClient::connect(&Endpoint { url, server_name: None }, &SHORT_TIMEOUTS).await?;
    ensure!(
        client.status().await?.cluster_id.to_string() != lost,
        "the member is of the lost cluster"
    );
    client.put(b"bench/after-the-loss", b"1").await?;
    Ok(())
}
