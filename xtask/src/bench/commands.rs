//! `cargo xtask bench commands`: times each command on each shape of data in [`shape::AXES`], at a usual size and at ten
//! times that, beside a comparator.

mod fill;
mod jobs;
mod log;
mod plugin;
mod shape;
mod site;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::PathBuf;

use ::tests::progress::Progress;
use anyhow::{Result, ensure};
use clap::ValueEnum;
use clap::builder::PossibleValuesParser;

use self::shape::{AXES, Axis, Job, Shape};
use self::site::Site;
use super::cost::Cost;
use super::figure::median;
use super::kubernetes::on_the_local_kubernetes;
use super::programs::Programs;
use crate::page;

/// Ten times the input may cost this many times the time.
const GROWTH: f64 = 12.0;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Only these axes, separated by commas
    #[arg(long, value_delimiter = ',', value_parser = PossibleValuesParser::new(AXES.map(|it| it.name)))]
    axes: Vec<String>,
    /// Only these commands, separated by commas
    #[arg(long, value_delimiter = ',')]
    only: Vec<Job>,
    /// The size along each axis, in percent of the usual one
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(5..=400))]
    percent: u32,
    /// How often each is timed; the median is printed
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=20))]
    runs: u8,
    /// Measure the binaries in this folder, such as an earlier release, and build none
    #[arg(long, value_name = "FOLDER")]
    binaries: Option<PathBuf>,
    /// Measure the programs that were built last, and build none
    #[arg(long)]
    as_built: bool,
    /// The part that runs inside the local Kubernetes
    #[arg(long, hide = true)]
    inside: bool,
}

impl Options {
    /// The arguments with which one axis is measured inside the local Kubernetes.
    fn inside(&self, axis: &Axis, jobs: &[Job]) -> Vec<String> {
        let Self { percent, runs, .. } = self;
        let flags = format!(
            "commands --inside --as-built --percent={percent} --runs={runs} --axes={}",
            axis.name
        );
        let names = jobs.iter().filter_map(ValueEnum::to_possible_value);
        let only = names.map(|it| format!("--only={}", it.get_name()));
        flags.split(' ').map(str::to_owned).chain(only).collect()
    }
}

/// One job at one size.
struct Measured {
    cost: Cost,
    requests: Option<u32>,
    comparator_seconds: f64,
}

pub(super) async fn run(options: &Options) -> Result<()> {
    let progress = Progress::new();
    let mut programs =
        Programs::get(options.as_built || options.binaries.is_some(), &progress).await?;
    if let Some(folder) = &options.binaries {
        (programs.sidecar, programs.restore_init) =
            (folder.join("etcd-backup-sidecar"), folder.join("etcd-restore-init"));
    }
    if !options.inside {
        page::install_packages(&progress).await?;
        page::install_browser(&progress).await?;
        println!(
            "| Axis | Command | Usual s | Tenfold s | Growth | CPU s | MiB | TMPDIR MiB | Requests | Comparator | s | Ratio | Missed |"
        );
        println!("{}|", "|---".repeat(13));
    }
    let mut failures = 0;
    for axis in AXES
        .iter()
        .filter(|it| options.axes.is_empty() || options.axes.iter().any(|name| name == it.name))
    {
        let jobs: Vec<_> = axis
            .jobs
            .iter()
            .copied()
            .filter(|it| options.only.is_empty() || options.only.contains(it))
            .collect();
        if jobs.is_empty() {
            continue;
        }
        if axis.usual.is_on_kubernetes && !options.inside {
            on_the_local_kubernetes(options.inside(axis, &jobs), true, &progress).await?;
            continue;
        }
        let [usual, large] = [1, 10].map(|factor| {
            let mut shape = axis.usual;
            let size = (axis.size)(&mut shape);
            *size = (*size * options.percent).div_ceil(100) * factor;
            shape
        });
        let at_usual = Box::pin(measure(&programs, usual, &jobs, options.runs)).await?;
        let at_large = Box::pin(measure(&programs, large, &jobs, options.runs)).await?;
        for ((job, usual), measured) in jobs.into_iter().zip(at_usual).zip(at_large) {
            match usual.and_then(|usual| Ok((usual, measured?))) {
                Ok((usual, measured)) => println!("{}", row(axis, job, large, &usual, &measured)),
                Err(error) => {
                    failures += 1;
                    eprintln!("error: {job:?} along {}: {error:#}", axis.name);
                }
            }
        }
    }
    ensure!(failures == 0, "{failures} commands have failed");
    Ok(())
}

/// A job that fails does not stop the others.
async fn measure(
    programs: &Programs,
    shape: Shape,
    jobs: &[Job],
    runs: u8,
) -> Result<Vec<Result<Measured>>> {
    let site = Box::pin(Site::start(programs, shape)).await?;
    let (mut comparators, mut all, mut numbers) = (BTreeMap::new(), Vec::new(), 0..);
    for &job in jobs {
        let (comparator, _) = job.goal(&shape);
        let measuring = async {
            if let Entry::Vacant(entry) = comparators.entry(comparator) {
                let mut seconds = Vec::new();
                for _ in 0..runs {
                    seconds.push(Box::pin(site.compare(comparator)).await?);
                }
                entry.insert(median(&seconds));
            }
            let mut costs = Vec::new();
            for number in numbers.by_ref().take(runs.into()) {
                let cost = Box::pin(site.measure(job, number)).await?;
                costs.push((cost, site.bucket.as_ref().map(|(_, link)| link.take_requests())));
            }
            costs.sort_by(|(one, _), (other, _)| one.seconds.total_cmp(&other.seconds));
            let (cost, requests) = costs.swap_remove(costs.len() / 2);
            Ok(Measured {
                cost,
                requests,
                comparator_seconds: comparators.get(&comparator).copied().unwrap_or_default(),
            })
        };
        all.push(Box::pin(measuring).await);
    }
    if let Some(plugin) = site.plugin {
        plugin.stop().await?;
    }
    Ok(all)
}

/// All columns but the first time are for the tenfold size.
fn row(axis: &Axis, job: Job, mut shape: Shape, usual: &Measured, large: &Measured) -> String {
    let ((comparator, goal), Cost { seconds, cpu_seconds, peak_mib, temporary_mib }) =
        (job.goal(&shape), large.cost);
    let (growth, ratio) = (seconds / usual.cost.seconds, seconds / large.comparator_seconds);
    let missed = [
        (growth > GROWTH).then(|| "growth".to_owned()),
        (ratio > goal).then(|| format!("ratio {goal}")),
    ];
    let cells = [
        format!("{} {}", (axis.size)(&mut shape), axis.name),
        format!("{job:?}"),
        format!("{:.2}", usual.cost.seconds),
        format!("{seconds:.2}"),
        format!("{growth:.1}"),
        format!("{cpu_seconds:.1}"),
        format!("{peak_mib:.0}"),
        format!("{temporary_mib:.0}"),
        large.requests.map_or_default(|count| count.to_string()),
        format!("{comparator:?}"),
        format!("{:.2}", large.comparator_seconds),
        format!("{ratio:.2}"),
        missed.into_iter().flatten().collect::<Vec<_>>().join(", "),
    ];
    format!("| {} |", cells.join(" | ").replace("NaN", ""))
}
