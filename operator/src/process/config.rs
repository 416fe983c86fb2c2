//! The checked configuration.

use std::net::SocketAddr;

use anyhow::{Context, ensure};
use jiff::SignedDuration;

use crate::certificates::issued::Validity;
use crate::process::args::Args;
use crate::process::{backup_flags, image_release};
use crate::spec::backup_defaults::BackupDefaults;
use crate::spec::certificate_names;

/// The checked flags and environment variables.
#[derive(Clone, Debug)]
pub struct Config {
    /// The only namespace whose clusters are managed; `None` for all.
    pub namespace: Option<String>,
    /// Whether the operator watches nodes.
    pub watches_nodes: bool,
    /// Namespace of the Lease.
    pub lease_namespace: String,
    /// Name of this replica.
    pub pod_name: String,
    /// Image of the init container `guard`. Empty until the operator knows its own image
    /// ([`crate::process::own_image`]).
    pub init_image: String,
    /// DNS domain of this Kubernetes.
    pub cluster_domain: String,
    /// How long the members' certificates are valid.
    pub lives: Validity,
    /// Defaults for the backups of all clusters.
    pub backup: BackupDefaults,
    /// How many restore drills may run at the same time.
    pub concurrent_drills: usize,
    /// Whether etcdutl writes restored data directories.
    pub restores_with_etcdutl: bool,
    /// Address of probes and metrics; `None` for all addresses.
    pub listen: Option<SocketAddr>,
}

impl Config {
    /// Checks the arguments.
    pub fn check(args: &Args) -> anyhow::Result<Self> {
        let address = |listen: &String| {
            let bad = || format!("--listen {listen} is not an address such as [::]:8080");
            listen.parse().with_context(bad)
        };
        let listen = args.listen.as_ref().map(address).transpose()?;
        for (flag, value) in
            [("--lease-namespace", &args.lease_namespace), ("--pod-name", &args.pod_name)]
        {
            ensure!(!value.is_empty(), "{flag} must not be empty");
        }
        image_release::check("INIT_IMAGE", &args.init_image)?;
        image_release::check("SIDECAR_IMAGE", &args.sidecar_image)?;
        // A manifest sets an empty variable for all namespaces.
        let namespace = args.namespace.clone().filter(|namespace| !namespace.is_empty());
        Ok(Self {
            watches_nodes: args.watch_nodes || namespace.is_none(),
            namespace,
            lease_namespace: args.lease_namespace.clone(),
            pod_name: args.pod_name.clone(),
            init_image: args.init_image.clone(),
            cluster_domain: cluster_domain(&args.cluster_domain),
            lives: Validity {
                leaf: life("--tls-certificate-life", &args.tls_certificate_life)?,
                ca: life("--tls-authority-life", &args.tls_authority_life)?,
            },
            backup: backup_flags::check(args)?,
            concurrent_drills: args.concurrent_drills.get(),
            restores_with_etcdutl: args.restore_with_etcdutl,
            listen,
        })
    }
}

/// The domain from the flag, or else from the pod's DNS configuration.
fn cluster_domain(text: &str) -> String {
    let found = || {
        certificate_names::domain(&std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default())
    };
    let text = Some(text.to_owned()).filter(|text| !text.is_empty());
    text.or_else(found).unwrap_or_else(|| "cluster.local".to_owned())
}

fn life(flag: &str, text: &str) -> anyhow::Result<SignedDuration> {
    let life: SignedDuration =
        text.parse().with_context(|| format!("{flag} {text} is not a duration such as 8760h"))?;
    ensure!(life >= SignedDuration::from_secs(30), "{flag} must be at least 30s");
    Ok(life)
}
