//! `cargo xtask`: the commands for this repository. Each is a module.
//!
//! The benchmarks are compiled only for `cargo xtask bench` and for the unit tests.

#![cfg_attr(
    not(any(test, feature = "bench")),
    allow(
        dead_code,
        unused_imports,
        reason = "the build with the benchmarks finds what is unused"
    )
)]

mod arm64_image;
#[cfg(any(test, feature = "bench"))]
mod bench;
mod cluster;
mod demo;
mod fuzz;
mod images;
mod interrupt;
mod kube;
mod kube_schema;
#[cfg(test)]
mod links;
mod manifests;
#[cfg(test)]
mod manual_size;
mod names;
mod page;
mod previous_release;
#[cfg(test)]
mod runbook;
mod servers;
mod soak;
mod test;
mod version;

use std::process::ExitCode;

use ::tests::progress::Progress;
use clap::Parser;
// Only its features matter.
use getrandom as _;

/// Work on the etcd operator: its local Kubernetes, images, tests.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
enum Task {
    /// A real Kubernetes on this machine, for tests and for trying things out
    #[command(subcommand)]
    Kube(kube::Command),
    /// Build the project's programs and pack them into container images
    Images {
        /// Compile them as the tests are: in a minute and not in ten, larger, and with fault points
        #[arg(long)]
        dev: bool,
        /// Build the image for arm64 from its Containerfile, run its programs with qemu, and delete it
        #[arg(long, conflicts_with = "dev")]
        try_arm64: bool,
    },
    /// Lose data and get it back: on a real Kubernetes if this machine can run one, and otherwise without
    Demo(demo::Options),
    /// Measure how fast clusters start and heal and what the operator costs, beside the goals
    #[cfg(any(test, feature = "bench"))]
    #[command(subcommand)]
    Bench(bench::Bench),
    /// Measure how fast clusters start and heal and what the operator costs, beside the goals
    #[cfg(not(any(test, feature = "bench")))]
    Bench,
    Soak(soak::Options),
    Fuzz(fuzz::Options),
    /// Run CI's checks and tests, as far as this machine allows
    Test(test::Options),
    /// Write the generated files: the CRDs, install.yaml, the Helm charts' templates and the reference pages
    #[command(alias = "crds")]
    Manifests {
        /// Change nothing; fail if a file is not what would be written
        #[arg(long)]
        check: bool,
    },
    /// Set the project's version in the crates, the lock files, the CRDs, the charts, install.yaml and the manual
    SetVersion {
        /// Three numbers, such as 1.2.3
        version: String,
    },
    /// Store the names that the reference shows, so that CI notices if a later release drops one
    RecordRelease,
    /// Generate the schema of Kubernetes' built-in kinds, from the version in tests/programs/kubernetes
    KubeSchema,
    /// Write the vendored files of the history page, and check the types, lints and unit tests of its scripts
    Page {
        /// Change nothing; fail if a vendored file is not what would be written
        #[arg(long)]
        check: bool,
    },
}

#[tokio::main]
async fn main() -> ExitCode {
    let result = match Task::parse() {
        Task::Kube(command) => Box::pin(command.run()).await,
        Task::Images { try_arm64: true, .. } => Box::pin(arm64_image::check()).await.map(done),
        Task::Images { dev, .. } => {
            let profile = if dev { images::Profile::Dev } else { images::Profile::Release };
            Box::pin(images::make(profile)).await.map(done)
        }
        Task::Demo(options) => Box::pin(demo::run(options)).await,
        #[cfg(any(test, feature = "bench"))]
        Task::Bench(bench) => Box::pin(bench.run()).await,
        #[cfg(not(any(test, feature = "bench")))]
        Task::Bench => {
            Err(anyhow::anyhow!("this build has no benchmarks; run `cargo xtask bench`"))
        }
        Task::Soak(options) => Box::pin(soak::run(options)).await,
        Task::Fuzz(options) => Box::pin(fuzz::run(options)).await,
        Task::Test(options) => Box::pin(test::run(options)).await,
        Task::Manifests { check } => manifests::run_all(check).await.map(done),
        Task::SetVersion { version } => version::run(&version).map(done),
        Task::RecordRelease => names::record().map(done),
        Task::KubeSchema => Box::pin(kube_schema::run()).await.map(done),
        Task::Page { check } => Box::pin(page::run(check, &Progress::new())).await.map(done),
    };
    result.unwrap_or_else(|error| {
        eprintln!("error: {error:#}");
        ExitCode::FAILURE
    })
}

fn done((): ()) -> ExitCode {
    ExitCode::SUCCESS
}
