//! `cargo xtask bench restore`: how long a cluster on the local Kubernetes does not serve after it has lost a majority,
//! or while it is restored in place.

mod in_place;
mod prepared;
mod recovery;

use ::tests::progress::Progress;
use anyhow::Result;

use super::kubernetes::on_the_local_kubernetes;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Size in MB of the database that is lost [default: 1 for recoveries, 100 for restores in place]
    #[arg(long)]
    lost_megabytes: Option<u64>,
    /// How often each is restored; the median is printed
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
    /// After a loss
    Recovery,
    /// In place, and `kubectl etcd status`
    InPlace,
}

/// Measures each and prints.
pub(super) async fn run(options: &Options) -> Result<()> {
    if options.inside {
        let is_wanted = |part| options.only.is_none_or(|only| only == part);
        let parts = (is_wanted(Part::Recovery), is_wanted(Part::InPlace));
        let recovery = recovery::run(options.lost_megabytes, options.runs, parts, options.json);
        return Box::pin(recovery).await;
    }
    let mut args = vec!["restore".to_owned(), "--inside".to_owned()];
    args.extend(["--runs".to_owned(), options.runs.to_string()]);
    args.extend(options.lost_megabytes.map(|size| format!("--lost-megabytes={size}")));
    args.extend(options.only.map(|part| match part {
        Part::Recovery => "--only=recovery".to_owned(),
        Part::InPlace => "--only=in-place".to_owned(),
    }));
    args.extend(options.json.then(|| "--json".to_owned()));
    on_the_local_kubernetes(args, options.as_built, &Progress::new()).await
}
