//! `cargo xtask bench undo`: the time and memory of `put-back --deleted`, and what its rules for Kubernetes objects cost
//! other keys.

mod objects;

use std::path::{Path, PathBuf};
use std::time::Duration;

use ::tests::progress::Progress;
use anyhow::{Result, ensure};

use super::backup::Programs;
use super::backup::cost::Cost;
use super::by_hand;
use super::figure::{Figure, Figures};
use super::keys::{self, MOST_MIB, Setup};
use super::log::follow::Follow;

const UNDO: &[&str] = &["put-back", "--deleted", "namespace/shop", "--yes"];
const PREVIEW: &[&str] = &["put-back", "--at=latest", "--prefix=/", "--settle=false"];
const WRITE: &[&str] =
    &["put-back", "--at=latest", "--prefix=/", "--settle=false", "--yes", "--allow-other-cluster"];

#[derive(clap::Args)]
pub(crate) struct Options {
    /// The objects in the large database. The small one has 7.5 % of them, which makes 100 MB by default
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(10_000..))]
    objects: u32,
    /// An older etcd-backup-sidecar, to compare put-back of a tenth as many objects, and of as many other keys
    #[arg(long, value_name = "BINARY")]
    older: Option<PathBuf>,
    /// Only the comparison with --older
    #[arg(long, requires = "older")]
    only_older: bool,
    /// How often each time is taken; the median is printed. The large database and the objects of one type are
    /// measured once
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=20))]
    runs: u8,
    /// Measure the programs that were built last, and build none
    #[arg(long)]
    as_built: bool,
    /// Print JSON and not a table
    #[arg(long)]
    json: bool,
}

/// The costs of undoing a deletion, and of `keys` on the same backup.
struct Undone {
    put_back: Vec<Cost>,
    keys: Vec<Cost>,
    megabytes: f64,
}

pub(super) async fn run(options: &Options) -> Result<()> {
    let progress = Progress::new();
    let programs = Programs::get(options.as_built, &progress).await?;
    let (objects, runs) = (options.objects, options.runs);
    let mut figures = Vec::new();
    if !options.only_older {
        figures = two_sizes(&programs, objects, runs, &progress).await?;
    }
    let work = Box::pin(unrelated_objects(&programs, options.older.as_deref(), objects / 10));
    figures.extend(progress.step("objects of one type", Duration::from_mins(2), work).await?);
    if let Some(older) = &options.older {
        let work = Box::pin(other_keys(&programs, older, objects / 10, runs));
        figures.extend(progress.step("other keys", Duration::from_mins(1), work).await?);
    }
    let figures = Figures { runs, figures };
    if options.json {
        println!("{}", serde_json::to_string_pretty(&figures)?);
    } else {
        println!("{figures}");
    }
    Ok(())
}

async fn two_sizes(
    programs: &Programs,
    objects: u32,
    runs: u8,
    progress: &Progress,
) -> Result<Vec<Figure>> {
    let work = Box::pin(undo(programs, objects / 40 * 3, objects / 1000, runs));
    let small = progress.step("the small database", Duration::from_mins(1), work).await?;
    let work = Box::pin(undo(programs, objects, objects / 10, 1));
    let large = progress.step("the large database", Duration::from_mins(3), work).await?;

    let time = |name, goal, undone: &Undone| {
        let figure = Figure::new(name, "s", goal, keys::seconds(&undone.put_back));
        figure.beside("keys", keys::seconds(&undone.keys))
    };
    let memory = Figure::new("  peak memory", "MiB", Some(MOST_MIB), keys::peaks(&large.put_back));
    Ok(vec![
        time("small database, with the check", Some(30.0), &small),
        Figure::new("  its size", "MB", None, vec![small.megabytes]),
        time("a tenth of the large database", None, &large),
        Figure::new("  its size", "MB", None, vec![large.megabytes]),
        memory.beside("keys", keys::peaks(&large.keys)),
    ])
}

/// The worst case for the number of transactions, while a change log is written.
async fn unrelated_objects(
    programs: &Programs,
    older: Option<&Path>,
    count: u32,
) -> Result<[Figure; 2]> {
    let measure = async |binary: &Path| {
        let setup = Setup::start(programs).await?;
        let revision = async || anyhow::Ok(setup.client.status().await?.revision.cast_unsigned());
        let mut follow =
            Follow::start(setup.command(&programs.sidecar, &setup.etcd, &["follow"])?).await?;
        objects::fill_unrelated(&setup.client, count).await?;
        objects::delete_the_shop(&setup.client).await?;
        follow.stored(revision().await?).await?;
        let earlier_warnings = follow.warnings();
        let seconds = setup.measure_on(binary, &setup.etcd, UNDO).await?.seconds;
        follow.stored(revision().await?).await?;
        let warnings = follow.warnings() - earlier_warnings;
        follow.stop().await?;
        let back = objects::of_the_shop(&setup.client).await?.len();
        ensure!(back == usize::try_from(count)?, "only {back} of {count} objects came back");
        Ok((vec![seconds], vec![f64::from(warnings)]))
    };
    let (seconds, warnings) = Box::pin(measure(&programs.sidecar)).await?;
    let time = Figure::new("objects of one type, with the check", "s", None, seconds);
    let time = if let Some(older) = older {
        time.beside("--older", Box::pin(measure(older)).await?.0)
    } else {
        time.beside("as many plain puts", vec![by_hand::puts(&keys::start().await?, count).await?])
    };
    Ok([time, Figure::new("  change log overloads and warnings", "", Some(0.0), warnings)])
}

/// Deletes a namespace with `selected` of `all` objects, and puts it back.
async fn undo(programs: &Programs, all: u32, selected: u32, runs: u8) -> Result<Undone> {
    let setup = Setup::start(programs).await?;
    objects::fill(&setup.client, all, selected).await?;
    let megabytes = f64::from(u32::try_from(setup.client.status().await?.db_size / 1_000_000)?);
    let mut undone = Undone { put_back: Vec::new(), keys: Vec::new(), megabytes };
    let before = objects::of_the_shop(&setup.client).await?.len();
    for _ in 0..runs {
        objects::delete_the_shop(&setup.client).await?;
        setup.measure(&["once"]).await?;
        undone.keys.push(setup.measure(&["keys"]).await?);
        undone.put_back.push(setup.measure(UNDO).await?);
        let after = objects::of_the_shop(&setup.client).await?.len();
        ensure!(after == before, "only {after} of {before} objects came back");
    }
    Ok(undone)
}

/// The two binaries take turns, so that a change of the machine's speed affects both.
async fn other_keys(programs: &Programs, older: &Path, keys: u32, runs: u8) -> Result<[Figure; 2]> {
    let setup = Setup::start(programs).await?;
    keys::fill(&setup.client, "/settings", keys).await?;
    setup.measure(&["once"]).await?;
    setup.client.put(b"/bench/changed", b"since the backup").await?;
    let mut seconds: [[Vec<f64>; 2]; 2] = Default::default();
    for _ in 0..runs {
        for (binary, [previews, writes]) in [&*programs.sidecar, older].iter().zip(&mut seconds) {
            previews.push(setup.measure_on(binary, &setup.etcd, PREVIEW).await?.seconds);
            writes.push(setup.measure_on(binary, &keys::start().await?, WRITE).await?.seconds);
        }
    }
    let [[previews, writes], [older_previews, older_writes]] = seconds;
    let figure = |name, ours, theirs| Figure::new(name, "s", None, ours).beside("--older", theirs);
    Ok([
        figure("other keys, preview (goal 1.05 ×)", previews, older_previews),
        figure("other keys, all written (goal 1.05 ×)", writes, older_writes),
    ])
}
