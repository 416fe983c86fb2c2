//! The arguments of the commands that read keys as they were at a moment.

use archive::{layout::LATEST, timeline::Moment};

use super::{EtcdArgs, ScopeArgs, StoreArgs};

/// `latest`, a revision or a time.
fn moment(text: &str) -> Result<Moment, archive::Error> {
    if text == LATEST { Ok(Moment::Latest) } else { text.parse() }
}

#[derive(Debug, clap::Args)]
pub(crate) struct KeysArgs {
    /// A revision of etcd, a time such as 2026-11-24T03:00:00Z, or `latest`
    #[arg(long, value_name = "REVISION|TIME", default_value = LATEST, value_parser = moment)]
    pub at: Moment,

    /// Only keys that begin with this
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub prefix: String,

    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

#[derive(Debug, clap::Args)]
pub(crate) struct GetArgs {
    /// The key
    pub key: String,

    /// A revision of etcd, a time such as 2026-11-24T03:00:00Z, or `latest`
    #[arg(long, value_name = "REVISION|TIME", default_value = LATEST, value_parser = moment)]
    pub at: Moment,

    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

#[derive(Debug, clap::Args)]
pub(crate) struct DiffArgs {
    /// A revision of etcd, or a time such as 2026-11-24T03:00:00Z
    #[arg(long, value_name = "REVISION|TIME", value_parser = moment)]
    pub from: Moment,

    /// A later revision or time, or `latest`
    #[arg(long, value_name = "REVISION|TIME", default_value = LATEST, value_parser = moment)]
    pub to: Moment,

    /// Only keys that begin with this
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub prefix: String,

    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

#[derive(Debug, clap::Args)]
pub(crate) struct PutBackArgs {
    /// A revision of etcd, a time such as 2026-11-24T03:00:00Z, or `latest`
    #[arg(long, value_name = "REVISION|TIME", value_parser = moment)]
    pub at: Moment,

    /// Only keys that begin with this; '' means all
    #[arg(long, value_name = "TEXT")]
    pub prefix: String,

    /// Write the changes. Without --yes, only print them
    #[arg(long)]
    pub yes: bool,

    #[command(flatten)]
    pub etcd: EtcdArgs,
    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}
