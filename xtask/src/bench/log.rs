//! `cargo xtask bench log`: measures how soon a change is in a bucket, what that costs etcd's writers, and how fast a
//! change log is restored, beside an etcd that takes the same writes.

pub(super) mod follow;
pub(super) mod load;
mod measure;
mod options;
pub(super) mod outage;

use ::tests::progress::Progress;
use anyhow::Result;

use super::figure::{Figure, Figures};
use super::programs::Programs;
use measure::Measured;
pub(crate) use options::Options;

pub(super) async fn run(options: &Options) -> Result<()> {
    let progress = Progress::new();
    let programs = Programs::get(options.as_built, &progress).await?;
    let mut all = Vec::new();
    for _ in 0..options.runs {
        all.push(Box::pin(measure::run(options, &programs, &progress)).await?);
    }
    let figures = Figures { runs: options.runs, figures: figures(&all, options.revisions.into()) };
    if options.json {
        println!("{}", serde_json::to_string_pretty(&figures)?);
    } else {
        println!("{figures}");
    }
    Ok(())
}

fn figures(all: &[Measured], revisions: f64) -> Vec<Figure> {
    type Value<'a> = &'a dyn Fn(&Measured) -> f64;
    let of = |value: Value<'_>| all.iter().map(value).collect::<Vec<f64>>();
    let figure = |name, unit, goal, value: Value<'_>| Figure::new(name, unit, goal, of(value));
    let age = |name, value: Value<'_>| figure(name, "s", Some(2.0), value);
    let reached = |value: Value<'_>| figure("  puts that etcd took", "/s", None, value);
    let puts = |name, value: Value<'_>| {
        figure(name, "ms", None, value).beside("no log", of(&|it| it.unlogged))
    };
    let each = |seconds: f64| seconds * 100_000.0 / revisions;
    vec![
        age("1,000 puts/s: acknowledged to stored, p99", &|it| it.slow.age),
        age("the same during a backup", &|it| it.slow_backup.age),
        age("5,000 puts/s: acknowledged to stored, p99", &|it| it.fast.age),
        reached(&|it| it.fast.rate),
        age("the same during a backup", &|it| it.fast_backup.age),
        reached(&|it| it.fast_backup.rate),
        puts("1,000 puts/s: put, p99 (goal 1.1 ×)", &|it| it.slow.latency),
        puts("the same with a slow store", &|it| it.slow_store),
        puts("the same with the store away", &|it| it.away),
        puts("the same when the store is back", &|it| it.back),
        puts("the same with the sidecar stopped", &|it| it.stopped),
        figure("peak memory of the sidecar, store away", "MiB", Some(64.0), &|it| it.mib),
        figure("restore of backup and log (goal 0.2 ×)", "s", None, &|it| it.restore)
            .beside("as many puts into etcd, in any order", of(&|it| it.replay)),
        figure("  for 100,000 revisions", "s", Some(1.0), &|it| each(it.restore)),
        figure("  the same less the backup alone", "s", None, &|it| each(it.restore - it.plain)),
    ]
}
