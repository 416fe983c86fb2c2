//! `cargo xtask bench node-loss`: how long the change log stops when the node with a member, the sidecar and the leading
//! operator dies.

use std::time::{Duration, Instant};

use ::tests::localkube::node::FAULTY;
use ::tests::localkube::{Node, workspace};
use ::tests::progress::Progress;
use ::tests::scenario::exposed::Exposed;
use ::tests::scenario::namespaced_operator::Images;
use ::tests::scenario::{Sandbox, TIMEOUT, is_node_ready, node_of, wait_for_node, within};
use anyhow::{Context, Result};

use super::figure::{Figure, Figures};
use super::kubernetes::on_the_local_kubernetes;
use crate::images;
use crate::interrupt::unless_interrupted;

const POLL: Duration = Duration::from_millis(250);
/// The default of `changeLog.maxLoss`.
const MAX_LOSS: Duration = Duration::from_secs(2);
/// Longer than Kubernetes' default toleration of five minutes.
const LIMIT: Duration = Duration::from_mins(10);

#[derive(clap::Args)]
pub(crate) struct Options {
    /// How often it is measured; the median is printed
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=20))]
    runs: u8,
    /// Measure the programs that were built last, and build none
    #[arg(long)]
    as_built: bool,
    /// The part that runs inside the local Kubernetes
    #[arg(long, hide = true)]
    inside: bool,
}

/// The seconds until the log was current again, for each run.
#[derive(Default)]
struct Gaps {
    since_death: Vec<f64>,
    since_unreachable: Vec<f64>,
}

pub(super) async fn run(options: &Options) -> Result<()> {
    if options.inside {
        return Box::pin(print_figures(options)).await;
    }
    let args =
        vec!["node-loss".to_owned(), "--inside".to_owned(), format!("--runs={}", options.runs)];
    on_the_local_kubernetes(args, options.as_built, &Progress::new()).await
}

async fn print_figures(options: &Options) -> Result<()> {
    let mut gaps = Gaps::default();
    for _ in 0..options.runs {
        Box::pin(measure(&mut gaps)).await?;
    }
    let marked = "log is current, from the node's being unreachable";
    let figures = vec![
        Figure::new(marked, "s", Some(20.0), gaps.since_unreachable),
        Figure::new("log is current, from the node's death", "s", None, gaps.since_death),
    ];
    println!("{}", Figures { runs: options.runs, figures });
    Ok(())
}

async fn measure(gaps: &mut Gaps) -> Result<()> {
    let node: Node = FAULTY.parse()?;
    Sandbox::run("bench-node-loss", async |sandbox| {
        let images = Images::tagged(images::TAG);
        let site = Box::pin(Exposed::start(sandbox, &workspace(), &images, |_| {})).await?;
        let writer = site.cluster.writer();
        writer.wait_for_puts(100).await?;
        Box::pin(site.log_catches_up(TIMEOUT)).await?;
        let killing = Box::pin(kill_and_wait(sandbox, &site, node, gaps));
        let measured = unless_interrupted(within("a current log", LIMIT, killing)).await;
        sandbox.kube.start_node(node).await?;
        wait_for_node(&sandbox.client, node).await?;
        measured??;
        Box::pin(writer.finish()).await.map(drop)
    })
    .await
}

async fn kill_and_wait(
    sandbox: &Sandbox,
    site: &Exposed,
    node: Node,
    gaps: &mut Gaps,
) -> Result<()> {
    let pods = Box::pin(site.cluster.ready(3)).await?.pods;
    let survivor = pods.iter().find(|pod| node_of(pod).is_ok_and(|its| its != node));
    let etcd = site.cluster.connect(survivor.context("no other member")?).await?;
    let died = Instant::now();
    sandbox.kube.kill_node(node).await?;
    while is_node_ready(&sandbox.client, node).await? {
        tokio::time::sleep(POLL).await;
    }
    let unreachable = Instant::now();
    // The log is current once it has a revision that was etcd's newest at most `maxLoss` ago.
    let mut recent: Vec<(Instant, i64)> = Vec::new();
    loop {
        recent.push((Instant::now(), etcd.status().await?.revision));
        let logged = site.bucket.logged_revision().await?;
        recent.retain(|(time, _)| time.elapsed() <= MAX_LOSS);
        if recent.iter().any(|(_, revision)| logged >= *revision) {
            break;
        }
        tokio::time::sleep(POLL).await;
    }
    sandbox
        .say(&format!("current {:.1?} after the node became unreachable", unreachable.elapsed()));
    gaps.since_death.push(died.elapsed().as_secs_f64());
    gaps.since_unreachable.push(unreachable.elapsed().as_secs_f64());
    Ok(())
}
