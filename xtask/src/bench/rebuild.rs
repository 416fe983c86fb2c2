//! `cargo xtask bench rebuild`: what `export` costs, and how soon it brings back a cluster that was lost with its
//! namespace.

mod export;
mod first_write;
mod from_git;

use ::tests::progress::Progress;
use anyhow::Result;

use super::figure::{Figure, Figures};
use super::kubernetes::on_the_local_kubernetes;
use super::programs::Programs;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Size in MB of the database that is lost on the local Kubernetes
    #[arg(long, default_value_t = 100)]
    megabytes: u64,
    /// Backups in the store that `export` and `list` read
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    backups: u32,
    /// How often each figure is taken; the median is printed
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=20))]
    runs: u8,
    /// Only one part
    #[arg(long, value_enum)]
    only: Option<Part>,
    /// Measure the programs that were built last, and build none
    #[arg(long)]
    as_built: bool,
    /// Print JSON and not a table
    #[arg(long)]
    json: bool,
    /// The part that runs inside the local Kubernetes
    #[arg(long, hide = true)]
    inside: bool,
}

/// The parts of the benchmark.
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    /// `export` beside `list`, without Kubernetes
    Export,
    /// From the command, and from Git, to the first write, on the local Kubernetes
    FirstWrite,
}

pub(super) async fn run(options: &Options) -> Result<()> {
    let progress = Progress::new();
    let Options { megabytes, backups, runs, .. } = *options;
    if options.inside {
        let figures = Box::pin(first_write::measure(megabytes, runs, &progress)).await?;
        return print(options, &format!("{megabytes} MB, on Kubernetes"), figures);
    }
    if options.only != Some(Part::FirstWrite) {
        let programs = Programs::get(options.as_built, &progress).await?;
        let figures = Box::pin(export::measure(&programs, backups, runs)).await?;
        print(options, &format!("{backups} backups in a folder"), figures)?;
    }
    if options.only == Some(Part::Export) {
        return Ok(());
    }
    let mut args = vec!["rebuild".to_owned(), "--inside".to_owned()];
    args.extend([format!("--runs={runs}"), format!("--megabytes={megabytes}")]);
    args.extend(options.json.then(|| "--json".to_owned()));
    on_the_local_kubernetes(args, options.as_built, &progress).await
}

fn print(options: &Options, title: &str, figures: Vec<Figure>) -> Result<()> {
    let figures = Figures { runs: options.runs, figures };
    if options.json {
        println!("{}", serde_json::to_string_pretty(&figures)?);
    } else {
        println!("{title}\n{figures}");
    }
    Ok(())
}
