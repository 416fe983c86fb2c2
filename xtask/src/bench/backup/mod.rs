//! `cargo xtask bench backup`: measures a backup beside its stages and beside the usual tools, in the same run
//! with the same database and S3 server.

mod cgroup;
pub(super) mod cost;
pub(super) mod data;
mod idle;
mod latency;
mod measure;
pub(super) mod objects;
pub(super) mod programs;

pub(super) use programs::Programs;

use ::tests::progress::Progress;
use anyhow::Result;

use super::figure::Figures;
use objects::{Form, Objects};

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Sizes of the database in MB
    #[arg(long, value_delimiter = ',', default_values_t = [1100])]
    megabytes: Vec<u64>,
    /// The encoding of the Kubernetes objects in the database
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = [Form::Protobuf, Form::Json])]
    objects: Vec<Form>,
    /// Additional rates of reading in MB/s at which puts are measured; that of `serve` always is
    #[arg(long, value_delimiter = ',')]
    rates: Vec<u32>,
    /// Only one of the two
    #[arg(long, value_enum)]
    only: Option<Part>,
    /// Measure the programs that were built last, and build none
    #[arg(long)]
    as_built: bool,
    /// Print JSON and not a table
    #[arg(long)]
    json: bool,
}

/// The two parts of the benchmark.
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    /// What a backup costs, beside its stages and the usual tools
    Whole,
    /// How backups slow down puts
    Puts,
}

pub(super) async fn run(options: &Options) -> Result<()> {
    let progress = Progress::new();
    let programs = Programs::get(options.as_built, &progress).await?;
    let objects = Objects::make(&progress).await?;
    let sizes = options
        .objects
        .iter()
        .flat_map(|&form| options.megabytes.iter().map(move |&mb| (form, mb)));
    for (form, megabytes) in sizes {
        let title = format!("{megabytes} MB of Kubernetes objects as {form}");
        progress.say(&format!("        {title}"));
        let filling = Filling { objects: &objects, form, megabytes };
        let figures = Box::pin(measure::all(&filling, options, &programs, &progress)).await?;
        let figures = Figures { runs: measure::RUNS, figures };
        if options.json {
            println!("{}", serde_json::to_string_pretty(&figures)?);
        } else {
            println!("{title}\n{figures}");
        }
    }
    Ok(())
}

/// The content of a database.
struct Filling<'a> {
    objects: &'a Objects,
    form: Form,
    megabytes: u64,
}
