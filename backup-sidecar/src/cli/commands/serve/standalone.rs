//! The flags that only `serve --standalone` has.

use std::net::SocketAddr;
use std::path::PathBuf;

use archive::formats::layout::OUTSIDE_KUBERNETES;
use archive::stores::location::StoreUrl;
use archive_reader::input;
use clap::{Arg, ArgMatches, Command, FromArgMatches, builder::Resettable, parser::ValueSource};

use crate::backup::pipeline::Rate;
use crate::error::Usage;
use crate::flags::args::{EncryptionArgs, EtcdArgs, KeyArgs};
use crate::flags::attach::AttachArgs;
use crate::flags::config;
use crate::lineage::Owner;
use crate::members::{EtcdConnection, KnownMembers};
use crate::server::standalone::{Options, read_policy};

/// The flags of [`StandaloneArgs`] that the operator's sidecar does not use.
const FLAGS: [&str; 14] = [
    "store",
    "cluster",
    "policy",
    "health_port",
    "endpoints",
    "cacert",
    "cert",
    "key",
    "escrow",
    "no_encryption",
    "keys_kept_elsewhere",
    "accept_uid",
    "attach",
    "attach_if_present",
];

// clap's `requires` also counts variables, which `serve` ignores without --standalone.
#[derive(Clone, Debug, clap::Args)]
#[allow(clippy::duplicated_attributes, reason = "the arguments of two calls")]
#[command(mut_arg("cert", on_its_own), mut_arg("key", on_its_own))]
pub(crate) struct StandaloneArgs {
    // Must come first, because each of the other fields removes its flag from the matches.
    #[command(flatten)]
    typed: Typed,

    /// With --standalone: the location of the backups, in the same form as for `once`
    #[arg(long, value_name = "URL", env = "ETCD_BACKUP_STORE", value_parser = credentials::argument)]
    store: Option<String>,

    /// With --standalone: the name of the cluster in the store
    #[arg(long, value_name = "NAME", env = "ETCD_BACKUP_CLUSTER", value_parser = credentials::argument)]
    cluster: Option<String>,

    /// With --standalone: a YAML or JSON file with the schedule, the retention and the change log. Default: a backup every six
    /// hours, 14 daily backups, and a day of change log
    #[arg(long, value_name = "FILE")]
    policy: Option<PathBuf>,

    /// With --standalone: the port of /healthz, /readyz, /metrics and /status on all addresses. Default: 19998
    #[arg(long, value_name = "PORT", conflicts_with = "health_listen")]
    health_port: Option<u16>,

    /// With --standalone: you keep your own copy of the keys with which Kubernetes encrypts Secrets, so they need not
    /// be attached
    #[arg(long)]
    keys_kept_elsewhere: bool,

    /// With --standalone: accept that the etcd with this UID replaces the earlier one, although it lacks that one's data
    #[arg(long, value_name = "UID")]
    accept_uid: Option<String>,

    #[command(flatten)]
    pub etcd: EtcdArgs,

    #[command(flatten)]
    encryption: EncryptionArgs,

    #[command(flatten)]
    attach: AttachArgs,
}

impl StandaloneArgs {
    /// Fails if one of the flags is on the command line. Their variables are set in the pod of the operator's sidecar too,
    /// for other commands.
    pub(super) fn refuse_flags(&self) -> Result<(), Usage> {
        let Some(flag) = self.typed.0 else { return Ok(()) };
        Err(Usage(format!("--{} needs --standalone", flag.replace('_', "-"))))
    }

    pub(super) fn into_options(
        self,
        key: &KeyArgs,
        copy_to: Option<String>,
        rate: Option<Rate>,
        health_listen: Option<SocketAddr>,
    ) -> Result<Options, Usage> {
        let needs = |what: &str| Usage(format!("--standalone needs {what}"));
        let store = self.store.ok_or_else(|| needs("--store or ETCD_BACKUP_STORE"))?;
        let name = self.cluster.ok_or_else(|| needs("--cluster or ETCD_BACKUP_CLUSTER"))?;
        Owner::new(OUTSIDE_KUBERNETES, &name, None)?;
        refuse_other_archive()?;
        if self.etcd.cert.is_some() != self.etcd.key.is_some() {
            return Err(needs("both --cert and --key, or neither"));
        }
        let copy_to = copy_to.or_else(|| variable("ETCD_BACKUP_COPY"));
        let keys = config::keys(key, &self.encryption.escrow)?;
        let members = EtcdConnection::try_from(self.etcd)?;
        Ok(Options {
            name,
            store: url("--store", store)?,
            copy_to: copy_to.map(|text| url("--copy-to", text)).transpose()?,
            policy: read_policy(self.policy.as_deref())?,
            members: EtcdConnection { known: Some(KnownMembers::default()), ..members },
            attachments: self.attach.checked(&keys)?,
            keys,
            key_file: key.key_file.clone().filter(|file| file.is_file()),
            are_keys_kept_elsewhere: self.keys_kept_elsewhere,
            guards_encryption: !self.encryption.no_encryption,
            accept_uid: self.accept_uid,
            rate,
            health_listen,
            health_port: self.health_port.unwrap_or(api::sidecar_protocol::standalone::PORT),
        })
    }
}

fn on_its_own(flag: Arg) -> Arg {
    flag.requires(Resettable::Reset)
}

/// With these variables, `once` and the commands that read would use another archive than this process.
fn refuse_other_archive() -> Result<(), Usage> {
    let namespace = variable("ETCD_BACKUP_NAMESPACE").filter(|it| it != OUTSIDE_KUBERNETES);
    let variables =
        [("ETCD_BACKUP_NAMESPACE", namespace), ("ETCD_BACKUP_UID", variable("ETCD_BACKUP_UID"))];
    match variables.iter().find(|(_, value)| value.is_some()) {
        Some((name, _)) => {
            Err(Usage(format!("--standalone chooses the archive by itself; unset {name}")))
        }
        None => Ok(()),
    }
}

fn variable(name: &str) -> Option<String> {
    let value = std::env::var(name).ok()?;
    Some(value.trim().to_owned()).filter(|value| !value.is_empty())
}

/// Turns the path of a folder into a URL.
fn url(flag: &str, text: String) -> Result<String, Usage> {
    let store = input::store(&text).map_err(|error| Usage(format!("{flag}: {error}")))?;
    Ok(if text.parse::<StoreUrl>().is_ok() { text } else { store.to_string() })
}

/// The first of [`FLAGS`] that is on the command line. clap's own `requires` would also count variables.
#[derive(Clone, Debug)]
struct Typed(Option<&'static str>);

impl FromArgMatches for Typed {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let is_typed = |flag: &&str| matches.value_source(flag) == Some(ValueSource::CommandLine);
        Ok(Self(FLAGS.into_iter().find(is_typed)))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl clap::Args for Typed {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
