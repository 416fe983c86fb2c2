//! The command line of `guard` before it is checked; [`super::config::Config`] is the checked form.

use std::path::PathBuf;

use clap::ValueEnum;

#[derive(Debug, clap::Args)]
pub(crate) struct GuardArgs {
    /// etcd's data directory; the guard only reads it. If the pod's annotations name its owner, that is recorded in
    /// `DIR.owner`
    #[arg(long, value_name = "DIR", default_value = "/var/etcd/data")]
    pub data_dir: PathBuf,

    /// This member's name
    #[arg(long, value_name = "MEMBER")]
    pub name: String,

    /// The peer URL that this member announces to the others
    #[arg(long, value_name = "URL")]
    pub peer_url: String,

    /// How this member joins the cluster
    #[arg(long, value_enum)]
    pub role: Role,

    /// Members from which a joining member reads the member list: `http://IP:2380`, or https if --peer-url has it.
    /// Separate several with commas, or repeat the flag
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub ask: Vec<String>,

    /// A host name for the same purpose, used when no address of --ask answers. It is not resolved
    /// earlier, because the cluster's DNS caches a missing name for 30 s
    #[arg(long, value_name = "HOST:PORT")]
    pub ask_service: Option<String>,

    /// The peer URL of a member that this operator does not manage, or whose scheme differs from that of --peer-url;
    /// repeat the flag for several. Its host is resolved, and its certificate must be valid for that host
    #[arg(long, value_name = "URL")]
    pub ask_member: Vec<String>,

    #[command(flatten)]
    pub certificates: CertificateArgs,

    /// The pod's annotations, written by a downward-API volume
    #[arg(long, value_name = "FILE")]
    pub annotations: PathBuf,

    /// Copy this binary and the trusted CA certificates into this folder for the other containers, as `install` does,
    /// unless the data is not this member's
    #[arg(long, value_name = "DIR")]
    pub install_to: Option<PathBuf>,

    /// The file for the container's termination message
    #[arg(long, value_name = "FILE", default_value = "/dev/termination-log")]
    pub termination_log: PathBuf,
}

/// The certificates for calls to other members.
#[derive(Debug, clap::Args)]
pub(crate) struct CertificateArgs {
    /// The CA certificates of the other members (PEM), for https
    #[arg(long, value_name = "FILE", requires = "cert")]
    pub cacert: Option<PathBuf>,

    /// The client certificate for calls to the other members (PEM)
    #[arg(long, value_name = "FILE", requires = "key")]
    pub cert: Option<PathBuf>,

    /// The key of the client certificate (PEM)
    #[arg(long, value_name = "FILE", requires = "cacert")]
    pub key: Option<PathBuf>,
}

/// The same words as in the role annotation of the pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Role {
    /// The first member of a new cluster.
    Seed,
    /// A member that is added to an existing cluster.
    Joiner,
}
