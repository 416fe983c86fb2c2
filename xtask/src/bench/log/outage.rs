//! `cargo xtask bench outage`: the change log in a distant bucket without conditional writes, before and after an outage.
//! Each kind of outage has its own sidecar and proxy, and all run at the same time.

use std::path::Path;
use std::time::Duration;

use ::tests::command::command;
use ::tests::progress::Progress;
use anyhow::{Context, Result};
use testbed::{cluster::Cluster, programs::Version, s3};
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use super::follow::Follow;
use super::load::{Load, Put, p99};
use crate::bench::figure::{Figure, Figures};
use crate::bench::link::{Failure, Link};
use crate::bench::programs::Programs;
use crate::servers;

const BUCKET: &str = "bench";
/// Puts a second. Every piece has changes at this rate.
const RATE: u32 = 20;
const DELAY: Duration = Duration::from_millis(150);
const MAX_LOSS: Duration = Duration::from_secs(2);
/// Clients write for this long before the outage, and after it.
const BEFORE: Duration = Duration::from_secs(15);
const AFTER: Duration = Duration::from_secs(40);
const GOAL: Duration = Duration::from_secs(20);
const FAILURES: [(Failure, &str); 3] = [
    (Failure::Closed, "current after an outage with closed connections"),
    (Failure::Unavailable, "current after an outage with status 503"),
    (Failure::Hanging, "current after an outage without answers"),
];

#[derive(clap::Args)]
pub(crate) struct Options {
    /// How long the outage lasts
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u8).range(1..=120))]
    seconds: u8,
    /// Measure the programs that were built last, and build none
    #[arg(long)]
    as_built: bool,
    /// Print JSON and not a table
    #[arg(long)]
    json: bool,
}

/// Seconds.
struct Measured {
    /// From acknowledged to stored before the outage, 99th percentile.
    age: f64,
    /// From the end of the outage until a put is stored within [`MAX_LOSS`] again, or else until all puts are stored.
    current: f64,
    /// The age of the oldest put that the store lacks at [`GOAL`].
    behind: f64,
}

pub(in crate::bench) async fn run(options: &Options) -> Result<()> {
    let progress = Progress::new();
    let programs = Programs::get(options.as_built, &progress).await?;
    let outage = Duration::from_secs(options.seconds.into());
    let work = Box::pin(measure(&programs, outage));
    let all = progress.step("write through an outage", BEFORE + outage + AFTER * 2, work).await?;
    let figures = Figures { runs: 1, figures: figures(&all) };
    if options.json {
        println!("{}", serde_json::to_string_pretty(&figures)?);
    } else {
        println!("{figures}");
    }
    Ok(())
}

/// Returns the result for each of [`FAILURES`].
async fn measure(programs: &Programs, outage: Duration) -> Result<Vec<Measured>> {
    let starting = Box::pin(async {
        let s3 = s3::Server::start().await;
        s3.create_bucket(BUCKET).await;
        (s3, Box::pin(Cluster::start_with(Version::V3_6, 1, &["--log-level=error"])).await)
    });
    let (s3, etcd) = servers::started(starting).await?;
    let url = &etcd.members.first().context("no member")?.place.client_url;
    let queues = tempfile::tempdir()?;
    let (mut links, mut starting) = (Vec::new(), Vec::new());
    for (failure, _) in FAILURES {
        let link = Link::start(&s3.endpoint(), DELAY, failure).await?;
        let mut follow = follow_through(&link, &programs.sidecar, links.len());
        follow.envs(s3.environment()).envs(programs.environment.clone());
        follow.env("ETCDCTL_ENDPOINTS", url).env("TMPDIR", queues.path());
        starting.push(Follow::start(follow));
        links.push(link);
    }
    let follows = futures::future::try_join_all(starting).await?;

    let set_down = |is_down| {
        for link in &links {
            link.set_down(is_down);
        }
        Instant::now()
    };
    let failing = async {
        sleep(BEFORE).await;
        let start = set_down(true);
        sleep(outage).await;
        anyhow::Ok((start, set_down(false)))
    };
    let total = RATE * u32::try_from((BEFORE + outage + AFTER).as_secs())?;
    let mut load = Load::connect(url).await?;
    let (puts, (start, end)) = tokio::try_join!(load.run(RATE, |count| count < total), failing)?;
    let mut all = Vec::new();
    for mut follow in follows {
        all.push(measured(&puts, follow.ages(&puts).await?, start, end));
    }
    Ok(all)
}

fn follow_through(link: &Link, binary: &Path, number: usize) -> Command {
    let store =
        format!("s3://{BUCKET}/{number}?endpoint={}&conditionalWrites=false", link.endpoint);
    let mut follow = command(binary);
    follow.args(["follow", "--cluster", "kv", "--store", &store]);
    follow.arg(format!("--max-loss={}s", MAX_LOSS.as_secs()));
    follow
}

/// The outage has lasted from `start` to `end`.
fn measured(puts: &[Put], ages: Vec<Duration>, start: Instant, end: Instant) -> Measured {
    let ages: Vec<_> = puts.iter().map(|put| put.acknowledged).zip(ages).collect();
    let stored = |&(acknowledged, age): &(Instant, Duration)| acknowledged + age;
    let before = ages.iter().filter(|put| stored(put) < start).map(|(_, age)| *age);
    let timely = ages.iter().find(|(acknowledged, age)| *acknowledged > end && *age <= MAX_LOSS);
    let missing = ages.iter().find(|put| stored(put) > end + GOAL);
    Measured {
        age: p99(before.collect()),
        current: timely.or(ages.last()).map_or(f64::NAN, |put| (stored(put) - end).as_secs_f64()),
        behind: missing.map_or(0.0, |(acknowledged, _)| (end + GOAL - *acknowledged).as_secs_f64()),
    }
}

fn figures(all: &[Measured]) -> Vec<Figure> {
    let figure = |name, goal: Duration, index: usize, value: fn(&Measured) -> f64| {
        let values = all.get(index).map(value).into_iter().collect();
        Figure::new(name, "s", Some(goal.as_secs_f64()), values)
    };
    let mut figures = vec![figure("acknowledged to stored, p99", MAX_LOSS, 0, |it| it.age)];
    for (index, (_, name)) in FAILURES.into_iter().enumerate() {
        figures.push(figure(name, GOAL, index, |it| it.current));
        figures.push(figure("  behind 20 s after it", MAX_LOSS, index, |it| it.behind));
    }
    figures
}
