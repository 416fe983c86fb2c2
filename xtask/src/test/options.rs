//! The flags of `cargo xtask test`.

use clap::ValueEnum;
use xtask_start::machine::{Machine, Need};

#[derive(clap::Args)]
#[allow(clippy::struct_excessive_bools, reason = "these are flags")]
pub(crate) struct Options {
    /// Only the fast tests of the packages that differ from the branch main. It installs nothing and needs no root
    #[arg(long, group = "which")]
    pub(super) fast: bool,
    /// Only the tests that the difference from the branch main can affect, uncommitted files included
    #[arg(long, group = "which")]
    pub(super) changed: bool,
    /// Every test, in parts that each take at most 30 minutes. It continues after a part that fails
    #[arg(long, group = "which")]
    pub(super) all: bool,
    /// Only these parts of --all
    #[arg(long, group = "which", value_name = "PART", value_delimiter = ',')]
    pub(super) stage: Vec<Part>,
    /// With --all: leave out the parts that have already run on exactly these files
    #[arg(long, requires = "all", conflicts_with_all = ["fast", "changed", "stage"])]
    pub(super) resume: bool,
    /// With --all, for a small disk: delete Go's caches and the folder `target` as soon as they are no longer needed
    #[arg(long, requires = "all", conflicts_with_all = ["fast", "changed", "stage", "keep"])]
    pub(super) free_disk: bool,
    /// Leave the local Kubernetes up
    #[arg(long, conflicts_with = "fast")]
    pub(super) keep: bool,
    /// Fail at once if this machine cannot run every test, instead of leaving some out
    #[arg(long)]
    strict: bool,
}

impl Options {
    /// Fails if a flag asks for something that the machine does not allow.
    pub(super) fn check(&self, machine: &Machine) -> Result<(), String> {
        if self.all {
            machine.require("--all", &Need::ALL)?;
        }
        // `--stage` leaves out nothing that it selects.
        if self.strict && self.stage.is_empty() {
            machine.require("--strict", &Need::ALL)?;
        }
        if self.keep {
            machine.require("--keep", &[Need::Kubernetes])?;
        }
        for part in &self.stage {
            machine.require(&format!("--stage {}", part.name()), &part.needs())?;
        }
        Ok(())
    }
}

/// The parts, in the order in which `--all` runs them. Each builds what it needs if that is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Part {
    /// Format, lints, licences and generated files
    Checks,
    /// Plain `cargo test`, without root or other programs, with all cases of the properties
    CargoTest,
    /// The tests with etcd and stores, including the long ones
    Servers,
    /// The planner's model with its larger worlds
    Model,
    /// Azure Blob Storage, with its emulator
    Azurite,
    /// The previous release's own tests of its commands, against today's binaries
    Scripts,
    /// Compile the newest Kubernetes, every version of etcd, and etcd's robustness test
    Programs,
    /// Compile and pack the image as for a release
    Image,
    /// CI's scenarios on the oldest Kubernetes that we promise
    Oldest,
    /// Scenarios on a Kubernetes with IPv6 alone
    Ipv6,
    /// A sixth of all scenarios, on the newest Kubernetes
    #[value(name = "scenarios-1")]
    Scenarios1,
    #[value(name = "scenarios-2")]
    Scenarios2,
    #[value(name = "scenarios-3")]
    Scenarios3,
    #[value(name = "scenarios-4")]
    Scenarios4,
    #[value(name = "scenarios-5")]
    Scenarios5,
    #[value(name = "scenarios-6")]
    Scenarios6,
    /// Real applications after a restore: Kubernetes, kubeadm, Patroni and Helm
    Applications,
    /// etcd's own robustness test, while nodes fail and the operator changes the cluster
    Robustness,
    /// New seeds of the random tester on Kubernetes
    Random,
    /// The image for arm64, by its Containerfile
    Arm64,
}

impl Part {
    fn needs(self) -> Vec<Need> {
        match self {
            Self::CargoTest | Self::Model => Vec::new(),
            Self::Programs => vec![Need::Go],
            Self::Checks | Self::Azurite => vec![Need::Go, Need::Node],
            Self::Servers | Self::Scripts => {
                Need::ALL.into_iter().filter(|need| *need != Need::Kubernetes).collect()
            }
            _ => vec![Need::Kubernetes],
        }
    }

    pub(super) fn name(self) -> String {
        self.to_possible_value().map_or_default(|value| value.get_name().to_owned())
    }
}
