//! Flags and environment variables as the user wrote them. [`config::Config`] has the checked values.

use clap::{CommandFactory, Parser, builder::BoolishValueParser};
use telemetry::LogFormat;

const HELP: &str = include_str!("../help.txt");

/// Manages the membership of etcd clusters on Kubernetes.
///
/// Creates, scales, heals and deletes the etcd clusters that Cluster objects describe. All its state is in
/// Kubernetes and in etcd, so it can be stopped at any time. Several replicas may run; only the one that holds the
/// Lease manages clusters.
#[derive(Debug, Parser)]
#[command(name = "etcd-operator", version)]
pub struct Args {
    /// Manage only the clusters of this namespace. Without it, the operator manages all namespaces, which needs a
    /// `ClusterRole`.
    #[arg(long, env = "WATCH_NAMESPACE")]
    pub namespace: Option<String>,

    /// With --namespace, also watch nodes. This needs a `ClusterRole` for nodes and their Leases, and lets the operator
    /// recover a lost quorum without your approval.
    #[arg(long, env = "WATCH_NODES", requires = "namespace", value_parser = BoolishValueParser::new())]
    pub watch_nodes: bool,

    /// Namespace of the Lease for leader election.
    #[arg(long, env = "POD_NAMESPACE")]
    pub lease_namespace: String,

    /// Name of this replica, for the Lease and for Events.
    #[arg(long, env = "POD_NAME")]
    pub pod_name: String,

    /// Image with etcd-restore-init, which checks the data of every member before etcd starts. Default: the image of
    /// the operator's own pod.
    #[arg(long, env = "INIT_IMAGE", default_value = "", value_name = "IMAGE")]
    pub init_image: String,

    /// Image with etcd-backup-sidecar, which takes the backups of a cluster. Default: the image of the operator's own
    /// pod.
    #[arg(long, env = "SIDECAR_IMAGE", default_value = "", value_name = "IMAGE")]
    pub sidecar_image: String,

    /// Secret in the operator's namespace with an AWS credentials file under the key credentials, for clusters with
    /// `s3: {}`.
    #[arg(long, env = "BACKUP_AWS_SECRET", default_value = "", value_name = "SECRET")]
    pub backup_aws_secret: String,

    /// `ConfigMap` in the operator's namespace with an AWS configuration file under the key config, for clusters with
    /// `s3: {}`.
    #[arg(long, env = "BACKUP_AWS_CONFIG", default_value = "", value_name = "CONFIGMAP")]
    pub backup_aws_config: String,

    /// Bucket for clusters with `s3: {}`.
    #[arg(long, env = "BACKUP_S3_BUCKET", default_value = "", value_name = "BUCKET")]
    pub backup_s3_bucket: String,

    /// Provisioner of backup volumes, such as kubernetes.io/gce-pd. Volumes without a storage class in the spec get the
    /// class etcd-backup-NAME, where NAME is the last part of this value. If empty, they get the default class; with
    /// `none`, they are refused.
    #[arg(long, env = "PV_PROVISIONER", default_value = "", value_name = "PROVISIONER")]
    pub pv_provisioner: String,

    /// Shift each cluster's cron schedule by a constant delay of up to this time, such as 30m, so that backups do not all
    /// start in the same second. The delay is at most half the schedule's period. Changing this restarts the backup sidecars.
    #[arg(long, env = "BACKUP_SPREAD", default_value = "", value_name = "DURATION")]
    pub backup_spread: String,

    /// HTTP proxy through which backup sidecars and restore readers reach buckets, such as
    /// `http://proxy.example:3128`. etcd and local credential endpoints never use it. Changing this restarts those pods.
    #[arg(
        long,
        env = "STORE_PROXY",
        default_value = "",
        value_name = "URL",
        hide_env_values = true
    )]
    pub store_proxy: String,

    /// Domains, IP addresses and CIDR ranges that do not use --store-proxy, separated by commas. A domain includes its
    /// subdomains.
    #[arg(long, env = "STORE_PROXY_EXCEPTIONS", default_value = "", value_name = "LIST")]
    pub store_proxy_exceptions: String,

    /// The CA certificate of a proxy that inspects TLS, as PEM text. Every store trusts it in addition to its other CAs.
    #[arg(long, env = "STORE_PROXY_CA", value_name = "PEM", allow_hyphen_values = true)]
    pub store_proxy_ca: Option<String>,

    /// How many restore drills may run at the same time, in all clusters together.
    #[arg(long, env = "CONCURRENT_DRILLS", default_value = "2", value_name = "N")]
    pub concurrent_drills: std::num::NonZeroUsize,

    /// Let the etcdutl in etcd's image write the data directory in all restores and drills. That takes longer and twice
    /// the disk space. It is a way out if a release of etcd does not start on what etcd-restore-init writes.
    #[arg(long, env = "RESTORE_WITH_ETCDUTL", value_parser = BoolishValueParser::new())]
    pub restore_with_etcdutl: bool,

    /// DNS domain of the Kubernetes cluster, for the names in certificates. Default: the domain in the search list of
    /// /etc/resolv.conf, or else cluster.local.
    #[arg(long, env = "CLUSTER_DOMAIN", default_value = "", value_name = "DOMAIN")]
    pub cluster_domain: String,

    /// Lifetime of the member and client certificates that the operator issues with TLS.auto. A certificate is renewed
    /// when a third of this time is left.
    #[arg(long, env = "TLS_CERTIFICATE_LIFE", default_value = "8760h", value_name = "DURATION")]
    pub tls_certificate_life: String,

    /// Lifetime of the CAs that sign these certificates.
    #[arg(long, env = "TLS_AUTHORITY_LIFE", default_value = "87600h", value_name = "DURATION")]
    pub tls_authority_life: String,

    /// Address of /healthz, /readyz and /metrics. Default: port 8080 on all IPv4 and IPv6 addresses.
    #[arg(long, value_name = "ADDRESS")]
    pub listen: Option<String>,

    /// Log format: text or json.
    #[arg(long, env = "LOG_FORMAT", default_value = "text", value_name = "text|json")]
    pub log_format: LogFormat,

    /// Log level: error, warn, info, debug or trace, or a filter such as `info,etcd_operator=debug`.
    #[arg(long, env = "LOG_LEVEL", default_value = "info")]
    pub log_level: String,
}

impl Args {
    pub(crate) fn of_process() -> Self {
        help::parse(Self::command, HELP, std::env::args_os())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_fits_on_a_screen_and_its_examples_parse() {
        assert_eq!(help::faults(&Args::command(), HELP), [""; 0]);
    }
}
