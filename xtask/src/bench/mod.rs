//! `cargo xtask bench`: prints measurements beside their goals. Nothing is asserted, since a slow machine is no
//! failure.
//!
//! Clusters are measured inside the local Kubernetes, beside a baseline from the same run.

mod baseline;
mod by_hand;
mod commands;
mod cost;
mod data;
mod figure;
mod fleet;
mod inside;
mod kubernetes;
mod lifecycle;
mod link;
mod log;
mod members;
mod moving;
mod node_loss;
mod programs;
mod protection;
mod restore;
mod shared_memory;
mod smallest;
mod standalone;
mod status;
mod upgrade;

use std::process::ExitCode;

use ::tests::progress::Progress;
use anyhow::Result;
use clap::Subcommand;

use kubernetes::on_the_local_kubernetes;

#[derive(Subcommand)]
pub(crate) enum Bench {
    /// How fast clusters start, heal and move
    Operator(Options),
    /// Every command on many shapes of data, each at two sizes, beside the usual tools
    Commands(commands::Options),
    /// How soon changes are stored, and what the change log costs etcd's writers
    Log(log::Options),
    /// How soon the change log catches up after an outage of a distant store
    Outage(log::outage::Options),
    /// How soon `serve --standalone` protects an etcd, also after a restore, and its memory, beside `follow`
    Standalone(standalone::Options),
    /// How long a cluster does not serve during a recovery, or a restore in place
    Restore(restore::Options),
    /// What encryption costs, `copy` beside rclone, and a sidecar with keys, a copy and a drill
    Protection(protection::Options),
    /// What one operator needs for many clusters, which are simulated, and how soon it acts on a loss
    Fleet(fleet::Options),
    /// How long `kubectl etcd status -A` takes for many Clusters, beside `kubectl get`
    Status(status::Options),
    /// How long the change log stops when the sidecar's node dies
    NodeLoss(node_loss::Options),
    /// Every benchmark at its smallest size, to see that it still runs
    Smallest(smallest::Options),
}

#[derive(clap::Args)]
pub(crate) struct Options {
    /// How often each timing is taken; the median is printed
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=20))]
    runs: u8,
    /// Only this part
    #[arg(long, ignore_case = true)]
    only: Option<inside::Part>,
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

impl Bench {
    pub(crate) async fn run(self) -> Result<ExitCode> {
        if self.uses_shared_memory() {
            shared_memory::require()?;
        }
        match self {
            Self::Operator(options) => Box::pin(run_operator(&options)).await?,
            Self::Commands(options) => Box::pin(commands::run(&options)).await?,
            Self::Outage(options) => Box::pin(log::outage::run(&options)).await?,
            Self::Log(options) => Box::pin(log::run(&options)).await?,
            Self::Standalone(options) => Box::pin(standalone::run(&options)).await?,
            Self::Restore(options) => Box::pin(restore::run(&options)).await?,
            Self::Protection(options) => Box::pin(protection::run(&options)).await?,
            Self::Fleet(options) => Box::pin(fleet::run(&options)).await?,
            Self::Status(options) => Box::pin(status::run(&options)).await?,
            Self::NodeLoss(options) => Box::pin(node_loss::run(&options)).await?,
            Self::Smallest(options) => Box::pin(smallest::run(&options)).await?,
        }
        Ok(ExitCode::SUCCESS)
    }

    fn uses_shared_memory(&self) -> bool {
        matches!(
            self,
            Self::Commands(_)
                | Self::Log(_)
                | Self::Standalone(_)
                | Self::Fleet(_)
                | Self::Smallest(_)
        )
    }
}

async fn run_operator(options: &Options) -> Result<()> {
    if options.inside {
        return Box::pin(inside::run(options.runs, options.only, options.json)).await;
    }
    let mut args = vec!["operator".to_owned(), "--inside".to_owned()];
    args.extend(["--runs".to_owned(), options.runs.to_string()]);
    args.extend(options.only.map(|part| format!("--only={part:?}")));
    args.extend(options.json.then(|| "--json".to_owned()));
    on_the_local_kubernetes(args, options.as_built, &Progress::new()).await
}
