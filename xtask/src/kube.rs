//! `cargo xtask kube`: commands for the local Kubernetes.

use std::ffi::OsString;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::process::ExitCode;

use ::tests::localkube::programs::{Etcd, Kubernetes};
use ::tests::localkube::{self, LocalKube, Node, layout::MOST_NODES};
use ::tests::progress::Progress;
use ::tests::scenario::XTASK;
use anyhow::{Context, Result};
use clap::Subcommand;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Start it, and build and install what is missing; does nothing if it is up
    Up {
        /// How many nodes
        #[arg(long, default_value_t = MOST_NODES, value_parser = clap::value_parser!(u8).range(1..=3))]
        nodes: u8,
        /// Give pods, services and nodes IPv6 addresses alone
        #[arg(long)]
        ipv6: bool,
        /// Run the newest Kubernetes that we test, which is compiled once, and not the oldest
        #[arg(long)]
        newest: bool,
    },
    /// Stop it and remove every trace, also those of a killed run
    Down,
    /// Show what runs and where the kubeconfig is
    Status,
    /// Run a command in it, with KUBECONFIG set and kubectl, etcdctl and etcdutl on PATH
    Exec {
        /// The command and its arguments
        #[arg(last = true, required = true)]
        command: Vec<OsString>,
    },
    /// Disconnect a node from the network
    Cut {
        /// n1, n2 or n3
        node: Node,
    },
    /// Connect a node to the network again
    Mend {
        /// n1, n2 or n3
        node: Node,
    },
    /// Stop a node as if its power failed
    KillNode {
        /// n1, n2 or n3
        node: Node,
    },
    /// Start a stopped node
    StartNode {
        /// n1, n2 or n3
        node: Node,
    },
    /// Run the provisioner of volumes, which is a daemon of the local Kubernetes
    #[command(hide = true)]
    Provision,
    /// Import the project's images again after `cargo xtask images`
    Load,
}

impl Command {
    pub(crate) async fn run(self) -> Result<ExitCode> {
        let progress = Progress::new();
        match self {
            Self::Up { nodes, ipv6, newest } => {
                localkube::layout::use_ipv6(ipv6);
                if newest {
                    localkube::up_with(Kubernetes::Newest, nodes, Etcd::Scenarios, &progress)
                        .await?;
                } else {
                    localkube::up(nodes, Etcd::Scenarios, &progress).await?;
                }
                show(&LocalKube::attach()?).await?;
            }
            Self::Down => localkube::down(&progress).await?,
            Self::Status => return status().await,
            Self::Exec { command } => return exec(&command),
            Self::Cut { node } => LocalKube::attach()?.cut(node).await?,
            Self::Mend { node } => LocalKube::attach()?.mend(node).await?,
            Self::KillNode { node } => LocalKube::attach()?.kill_node(node).await?,
            Self::StartNode { node } => LocalKube::attach()?.start_node(node).await?,
            Self::Provision => {
                let client =
                    kube::Client::try_default().await.context("connecting to Kubernetes")?;
                localkube::provisioner::run(client).await;
            }
            Self::Load => localkube::load(&progress).await?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// The exit code is 1 if no local Kubernetes is up, for scripts.
async fn status() -> Result<ExitCode> {
    match LocalKube::attach() {
        Ok(kube) => show(&kube).await.map(|()| ExitCode::SUCCESS),
        Err(error) => {
            println!("{error}");
            Ok(ExitCode::FAILURE)
        }
    }
}

/// Replaces this process by the command, so that input, output, signals and exit code are the command's.
fn exec(command: &[OsString]) -> Result<ExitCode> {
    let (program, args) = command.split_first().context("name a command after --")?;
    let mut inside = LocalKube::attach()?.inside(program, args);
    inside.env(XTASK, std::env::current_exe().context("finding this program")?);
    let error = inside.exec();
    Err(error).context("`ip` could not be started; is iproute2 installed?")
}

async fn show(kube: &LocalKube) -> Result<()> {
    let status = kube.status().await?;
    let (checkout, kubeconfig) = (kube.checkout().display(), kube.kubeconfig());
    let mut lines = vec![
        format!("checkout    {checkout}"),
        format!("kubeconfig  {}", kubeconfig.display()),
        format!("control     {}", all_states(&status.control_plane)),
    ];
    lines.extend(status.nodes.iter().map(|row| {
        let parts = all_states(&[("power", row.runs), ("cable", row.is_connected)]);
        format!("{:<10}  {}, {parts}, {}", row.node.to_string(), row.condition, row.node.address())
    }));
    let pods = status.pods.iter().map(|(phase, count)| format!("{count} {phase}"));
    lines.push(format!("pods        {}", pods.collect::<Vec<_>>().join(", ")));
    lines.push("look at it  cargo xtask kube exec -- kubectl get pods -A\n".to_owned());
    // `println!` would panic when a reader such as `head` ends early.
    std::io::stdout().write_all(lines.join("\n").as_bytes()).context("writing the status")
}

fn all_states(parts: &[(&str, bool)]) -> String {
    parts.iter().map(|(name, is_fine)| state(name, *is_fine)).collect::<Vec<_>>().join(", ")
}

fn state(name: &str, is_fine: bool) -> String {
    format!("{name} {}", if is_fine { "ok" } else { "OFF" })
}
