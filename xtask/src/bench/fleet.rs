//! `cargo xtask bench fleet`: the release build of the operator with a real API server and many simulated clusters, in a
//! network namespace of its own.
//!
//! The operator creates the clusters. Then it is restarted and measured: at its start, at rest, while the API server
//! restarts, and after losses.

mod clusters;
mod faults;
mod measure;
mod operator;
mod options;
mod report;
mod rig;

use std::process::Stdio;
use std::time::Duration;

use ::tests::command::command;
use ::tests::localkube::{packages, programs};
use ::tests::progress::Progress;
use anyhow::{Context, Result, ensure};

use super::programs::build;
use crate::interrupt::unless_interrupted;
pub(crate) use options::Options;

const LIMIT: Duration = Duration::from_hours(3);

pub(super) async fn run(options: &Options) -> Result<()> {
    let progress = Progress::new();
    if options.inside {
        let report = unless_interrupted(Box::pin(measure::all(options, &progress))).await?;
        if options.json {
            println!("{}", serde_json::to_string_pretty(&report)?);
        } else if options.only_churn {
            print!("{}", report.churn);
        } else if options.only_rest {
            println!("{}", report.at_rest());
        } else {
            print!("{report}");
        }
        return Ok(());
    }
    packages::install(&["iproute2"], &progress).await?;
    programs::build(programs::Etcd::Default, &progress).await?;
    if !options.as_built {
        progress.step("compile the programs", Duration::from_mins(4), build()).await?;
    }
    // With a PID namespace, no server outlives the benchmark.
    let mut inside = command("unshare");
    inside.args(["--net", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    inside.arg(std::env::current_exe()?).args(std::env::args_os().skip(1)).arg("--inside");
    let mut child = inside
        .stdout(Stdio::inherit())
        .stderr(Stdio::inherit())
        .spawn()
        .context("starting unshare")?;
    let ended =
        tokio::time::timeout(LIMIT, child.wait()).await.context("the benchmark did not end")??;
    ensure!(ended.success(), "the benchmark failed; see the error above. It needs root");
    Ok(())
}
