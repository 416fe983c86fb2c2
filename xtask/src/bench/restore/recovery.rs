//! Measures a recovery on the local Kubernetes: from the loss of a majority to the first acknowledged write,
//! with a database of some size in a bucket.

use std::time::{Duration, Instant, UNIX_EPOCH};

use ::tests::progress::Progress;
use anyhow::{Context, Result, bail, ensure};
use etcd::{Endpoint, MemberClient, Timeouts};
use k8s_openapi::api::core::v1::Pod;
use kube::api::LogParams;
use kube::{Api, Client, ResourceExt};

use super::in_place;
use super::prepared::{CLUSTER, INTERVAL, LIMIT, client_url, prepare};
use crate::bench::deploy_operator;
use crate::bench::figure::{Figure, Figures};
use crate::cluster::{Namespace, S3Server, at_once, leader, manifests, within};
use crate::interrupt::unless_interrupted;

/// A put without an answer is repeated, perhaps to another member.
const SHORT_TIMEOUTS: Timeouts = Timeouts {
    connect: Duration::from_millis(500),
    read: Duration::from_millis(500),
    change: Duration::from_secs(1),
    kv: Duration::from_millis(500),
};

/// The lost members.
#[derive(Clone, Copy)]
enum Loss {
    /// All members: the newest backup is restored.
    All,
    /// All but the leader, whose data is saved and restored.
    AllButOne,
}

impl Loss {
    const EACH: [Self; 2] = [Self::All, Self::AllButOne];

    /// Names of members are not used twice, since DNS caches addresses.
    fn namespace(self, run: u8) -> String {
        let what = match self {
            Self::All => "all",
            Self::AllButOne => "two",
        };
        format!("bench-restore-{what}-{run}")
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
    megabytes: u64,
    runs: u8,
    (losses, restores): (bool, bool),
    json: bool,
) -> Result<()> {
    let progress = Progress::new();
    let (client, operator, was_there) = deploy_operator(&progress).await?;
    let measuring = async {
        let mut figures = Vec::new();
        if losses {
            figures.extend(measure(&client, megabytes, runs, &progress).await?);
        }
        if restores {
            figures.extend(Box::pin(in_place::measure(&client, megabytes, runs, &progress)).await?);
        }
        Ok(figures)
    };
    let measured = unless_interrupted(Box::pin(measuring)).await;
    Namespace::existing(&client, in_place::NAMESPACE).delete().await?;
    for name in (1..=runs).flat_map(|run| Loss::EACH.map(|loss| loss.namespace(run))) {
        Namespace::existing(&client, &name).delete().await?;
    }
    if !was_there {
        operator.delete(&manifests("operator")).await?;
    }
    let figures = Figures { runs, figures: measured? };
    if json {
        println!("{}", serde_json::to_string_pretty(&figures)?);
    } else {
        println!("{megabytes} MB, on Kubernetes\n{figures}");
    }
    Ok(())
}

async fn measure(
    client: &Client,
    megabytes: u64,
    runs: u8,
    progress: &Progress,
) -> Result<Vec<Figure>> {
    let mut figures = Vec::new();
    for loss in Loss::EACH {
        let mut took = Vec::new();
        for run in 1..=runs {
            let namespace = Namespace::create(client, &loss.namespace(run)).await?;
            // The server ends with the measurement.
            let store = S3Server::start_locally(&namespace).await?;
            let one = Box::pin(one(&namespace, &store, loss, megabytes, progress)).await;
            namespace.delete().await?;
            took.push(one?);
        }
        let each = |of: fn(&Times) -> f64| took.iter().map(of).collect();
        figures.push(Figure::new(loss.in_words(), "s", Some(loss.goal()), each(|it| it.first_put)));
        if matches!(loss, Loss::All) {
            let drill = Figure::new(
                "the restore time that a drill published",
                "s",
                None,
                each(|it| it.drill),
            );
            figures.push(
                drill.beside(
                    "the recovery, from its restore to the first put",
                    each(|it| it.restore),
                ),
            );
        }
    }
    Ok(figures)
}

/// In seconds.
struct Times {
    /// From the loss to the first put.
    first_put: f64,
    /// From the start of the restore's container to the first put.
    restore: f64,
    /// What a drill has published before the loss.
    drill: f64,
}

async fn one(
    namespace: &Namespace,
    store: &S3Server,
    loss: Loss,
    megabytes: u64,
    progress: &Progress,
) -> Result<Times> {
    let preparing = Box::pin(prepare(namespace, store, megabytes));
    let expected = Duration::from_secs(15 + megabytes / 10);
    let ready = progress.step("a cluster with a backup", expected, preparing).await?;
    let leader = leader(&ready)?;
    let drill = ready.status.iter().flat_map(|it| &it.drills).find_map(|row| row.restore_seconds);
    let drill = drill.context("no drill has succeeded")?;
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
        Ok(Times { first_put, restore, drill })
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
