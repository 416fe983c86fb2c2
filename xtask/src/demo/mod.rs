//! `cargo xtask demo`: shows on a real Kubernetes what the operator does.
//!
//! ```text
//! outside                            inside the local Kubernetes
//! images, Kubernetes ──── starts ──> operator, S3 server, clusters, faults, reading back
//! table        <──── its rows ─────┘
//! ```
//!
//! With `--context` everything runs outside, on a Kubernetes of the user's. A machine that cannot run the local
//! Kubernetes gets the demo in `xtask/small-demo`.

mod context;
mod demo_cluster;
mod lifecycle;
mod local;
mod loss;
mod mistake;
mod parts;
mod report;
mod setup;
mod stored_backups;
mod worst_day;

use std::process::ExitCode;

use anyhow::{Error, Result, bail};
use testbed::s3::VERSION;
use xtask_start::small_demo;

use report::Report;
use setup::Backups;

const DESCRIPTION: &str = "\
What it shows, on a real Kubernetes, while a client writes all the time:
  1. A cluster of three comes up and is backed up to an S3 server every few seconds. Its
     leader is killed, it grows to five while the operator is killed, it shrinks to three.
     Every key is read back.
  2. A prefix is deleted by mistake. `kubectl etcd history` shows when, `put-back` brings the
     keys back, and `restore` rolls the whole cluster back in place.
  3. All members are killed with their data. The operator restores the newest backup and the
     changes since then by itself. Every key is compared: value, mod and create revision,
     version, lease. What is missing of the last seconds is counted.
  4. Two of three are killed with their data. What the survivor holds is stored first; the
     cluster comes back with the last acknowledged write.
  5. Another cluster has TLS, and its backups are encrypted, copied to a second bucket and
     proven by drills. Its whole namespace is deleted. The command that `kubectl etcd status`
     has printed brings it back from the copy, and a client's old certificate still works. The
     demo skips the three minutes after which a silent cluster counts as stopped.
It ends with a table of what was done, how long each step took and what came out, and removes
what it made. The exit code is 0 only if every step came out as it should.

The local Kubernetes needs root on Debian 12. Any other Linux gets the demo of --no-kubernetes:
a real etcd on loopback is backed up, a deleted prefix is put back, and a destroyed data
directory is restored and compared. It prints each command, so it is also a tutorial. It takes
etcd from PATH if that version is supported, and otherwise builds it with Go.

Examples:
  Without Kubernetes or root, and with the history page at the end
    cargo xtask demo --no-kubernetes --keep
  On this machine: builds what is missing, and takes about 4 minutes after that
    cargo xtask demo
  The same, and leaves it all up for you to look at
    cargo xtask demo --keep
  With encrypted clusters
    cargo xtask demo --tls
  On a Kubernetes that you have. It makes the namespaces etcd-operator, etcd-demo-shop and
  etcd-demo, with an S3 server in the last, and deletes them again
    cargo xtask demo --context kind-kind \\
      --operator-image registry.example/etcd-operator:dev";

#[derive(clap::Args)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag of its own on the command line")]
#[command(after_long_help = DESCRIPTION, after_help = "--help says what it shows, with examples")]
pub(crate) struct Options {
    /// Leave everything running at the end and print how to look at it
    #[arg(long)]
    keep: bool,
    /// Run a small demo with etcd and our binaries on loopback. It needs no root
    #[arg(long, conflicts_with_all = ["no_backups", "tls", "context", "s3_image", "inside"])]
    no_kubernetes: bool,
    /// Leave out backups and all steps that need one
    #[arg(long)]
    no_backups: bool,
    /// Use TLS, with certificates that the operator creates (TLS.auto)
    #[arg(long)]
    tls: bool,
    /// Use the Kubernetes of this kubeconfig context instead of the local one; kubectl must be installed
    #[arg(long, value_name = "NAME", requires = "operator_image")]
    context: Option<String>,
    /// Image of the operator, where the nodes of that Kubernetes can pull it
    #[arg(long, value_name = "IMAGE", requires = "context")]
    operator_image: Option<String>,
    /// Another image for etcd-restore-init
    #[arg(long, value_name = "IMAGE", requires = "context")]
    init_image: Option<String>,
    /// Another image for etcd-backup-sidecar
    #[arg(long, value_name = "IMAGE", requires = "context")]
    sidecar_image: Option<String>,
    /// Run the S3 server as a pod of this image, which has the program weed; absent: beside the local
    /// Kubernetes, or chrislusf/seaweedfs on any other
    #[arg(long, value_name = "IMAGE", conflicts_with = "no_backups")]
    s3_image: Option<String>,
    /// The part that runs inside the local Kubernetes; prints its steps as JSON
    #[arg(long, hide = true, conflicts_with = "context")]
    inside: bool,
}

impl Options {
    /// Whether to run the demo without Kubernetes. Fails if a flag needs a Kubernetes that cannot run here.
    fn is_small(&self) -> Result<bool> {
        if self.no_kubernetes || self.context.is_some() {
            return Ok(self.no_kubernetes);
        }
        small_demo::is_fallback(self.tls || self.backups() != Backups::Local).map_err(Error::msg)
    }

    fn backups(&self) -> Backups {
        let public = || format!("docker.io/chrislusf/seaweedfs:{VERSION}");
        match &self.s3_image {
            _ if self.no_backups => Backups::LeftOut,
            Some(image) => Backups::Pod { image: image.clone() },
            None if self.context.is_some() => Backups::Pod { image: public() },
            None => Backups::Local,
        }
    }
}

/// Runs the demo. The exit code is not zero if a step failed.
pub(crate) async fn run(options: Options) -> Result<ExitCode> {
    let backups = options.backups();
    if options.inside {
        return Box::pin(local::inside(options.keep, options.tls, backups)).await;
    }
    if options.is_small()? {
        let Err(error) = small_demo::exec(options.keep);
        bail!(error);
    }
    let mut report = Report::default();
    let outcome = match (&options.context, &options.operator_image) {
        (Some(context), Some(operator)) => {
            let (init, sidecar) = (options.init_image.as_deref(), options.sidecar_image.as_deref());
            let images = context::Images { operator, init, sidecar };
            Box::pin(context::show(
                context,
                &images,
                backups,
                (options.keep, options.tls),
                &mut report,
            ))
            .await
        }
        _ => Box::pin(local::show((options.keep, options.tls), &backups, &mut report)).await,
    };
    print!("{report}");
    outcome.map(|()| ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        demo: Options,
    }

    const CONTEXT: [&str; 5] = ["demo", "--context", "theirs", "--operator-image", "o:1"];

    fn backups(line: &[&str]) -> Backups {
        Line::try_parse_from(line).unwrap().demo.backups()
    }

    #[test]
    fn the_s3_server_is_a_pod_with_a_context_or_an_image() {
        let pod = |image: &str| Backups::Pod { image: image.to_owned() };
        let public = format!("docker.io/chrislusf/seaweedfs:{VERSION}");
        assert_eq!(backups(&CONTEXT), pod(&public));
        assert_eq!(backups(&[&CONTEXT[..], &["--s3-image", "mirror:1"]].concat()), pod("mirror:1"));
        assert_eq!(backups(&["demo", "--s3-image", "mirror:1"]), pod("mirror:1"));
        assert_eq!(backups(&["demo"]), Backups::Local);
    }

    #[test]
    fn backups_are_left_out_only_where_that_is_asked_for() {
        assert_eq!(backups(&["demo", "--no-backups"]), Backups::LeftOut);
        assert_eq!(backups(&[&CONTEXT[..], &["--no-backups"]].concat()), Backups::LeftOut);
        let both = ["demo", "--no-backups", "--s3-image", "mirror:1"];
        assert!(Line::try_parse_from(both).is_err());
    }

    #[test]
    fn images_of_the_project_need_a_context() {
        assert!(Line::try_parse_from(["demo", "--operator-image", "mirror:1"]).is_err());
    }
}
