//! `copy`: copies archives to a second store.

use std::sync::Arc;

use anyhow::bail;
use api::sidecar::store_identity;
use archive::{
    abandoned,
    inventory::{self, Listing},
    layout::ArchivePath,
    location::{Location, StoreUrl},
    retention::Policy,
    store::Keyed,
};
use archive_reader::{ArchiveSource, Reader, Scope, StoreSource, input};
use encryption::Keys;
use jiff::SignedDuration;

use crate::change_log::Locks;
use crate::cli::args::{KeepArgs, KeyArgs, ScopeArgs};
use crate::cli::{config, output, progress::Bar};
use crate::clock::Clock;
use crate::copy::{Copier, Side, Summary};
use crate::error::Usage;

#[derive(Debug, clap::Args)]
pub(crate) struct CopyArgs {
    /// The store to copy from, in the form of --store
    #[arg(long, value_name = "URL", env = "ETCD_BACKUP_STORE", value_parser = credentials::argument)]
    pub from: String,

    /// The store to copy to. With the option `env=FAR_`, its credentials come from `FAR_AWS_ACCESS_KEY_ID` and so on
    #[arg(long, value_name = "URL", value_parser = credentials::argument)]
    pub to: String,

    #[command(flatten)]
    pub key: KeyArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
    #[command(flatten)]
    pub keep: KeepArgs,

    /// How far back the copy's change log reaches, such as 24h. Default: no piece expires
    #[arg(long, value_name = "TIME", value_parser = input::duration)]
    pub keep_log: Option<SignedDuration>,

    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

pub(super) async fn run(args: CopyArgs) -> anyhow::Result<()> {
    let parse = |flag: &str, url: &str| {
        input::store(url).map_err(|error| Usage(format!("{flag}: {error}")))
    };
    let (from, to, keys) =
        (parse("--from", &args.from)?, parse("--to", &args.to)?, config::keys(&args.key, &[])?);
    if identity(&from) == identity(&to) {
        return Err(Usage(
            "--from and --to name the same store; pass another bucket, prefix or folder".into(),
        )
        .into());
    }
    let (first, second) = tokio::try_join!(open(&from, &keys), open(&to, &keys))?;
    let ScopeArgs { namespace, cluster, uid } = &args.scope;
    let scope = Scope::new(namespace.as_deref(), cluster.as_deref(), uid.as_deref());
    let source = StoreSource::new(Arc::new(first.clone()), "", scope.clone());
    let (bar, mut done) = (Bar::new("copying", args.json), Summary::default());
    let is_selected = |archive: &ArchivePath| scope.contains(archive);
    let listing = inventory::list_names(&first, &scope.folder()?, &is_selected).await?;
    if listing.archives.is_empty() {
        bail!("{}; nothing was copied", source.why_empty().await);
    }
    done.warnings = unfinished(&listing);
    let clock = Clock::system();
    let mut outcome = Ok(());
    for archive in listing.archives.into_keys() {
        let side = |store: &Keyed, url: &StoreUrl| Side {
            store: store.clone(),
            reader: Reader::of_archive(Arc::new(store.clone()), &archive),
            lock: url.lock(),
            clock: clock.clone(),
        };
        let (from, to) = (side(&first, &from), side(&second, &to));
        let (retention, folder) = (
            Some(Policy::from(args.keep)).filter(|it| *it != Policy::default()),
            archive.folder()?,
        );
        let mut copier = Copier {
            from,
            to,
            archive,
            retention,
            keep_log: args.keep_log,
            locks: Locks::default(),
        };
        let round = async {
            Box::pin(copier.round(&mut done)).await?;
            abandoned::remove(&second, &abandoned::find(&second, &folder, clock.now()).await?)
                .await
                .map(drop)
        };
        outcome = outcome.and(round.await);
    }
    drop(bar);
    print(&done, args.json)?;
    outcome?;
    match done.skipped.len() {
        0 => Ok(()),
        1 => bail!("1 backup or piece was not copied or repaired"),
        count => bail!("{count} backups or pieces were not copied or repaired"),
    }
}

/// Warnings about data without a manifest that is later than all backups of its archive.
fn unfinished(listing: &Listing) -> Vec<String> {
    let mut warnings = Vec::new();
    for (archive, contents) in &listing.archives {
        let backups = listing.backups.iter().filter(|listed| listed.archive == *archive);
        let newest = backups.map(|listed| listed.id.start()).max();
        if let Some(start) = contents.incomplete.iter().max().filter(|it| Some(**it) > newest) {
            warnings.push(format!(
                "the backup of {archive} from {start} has no manifest, and was not copied; it may still be running"
            ));
        }
    }
    warnings
}

async fn open(url: &StoreUrl, keys: &Keys) -> anyhow::Result<Keyed> {
    Ok(Keyed::new(url.open(config::store_timeouts()?).await?, keys.clone()))
}

/// Two URLs with this value name the same store, unless their variables name different endpoints.
fn identity(url: &StoreUrl) -> String {
    let text = url.to_string();
    match url.location() {
        Location::Files(folder) => {
            folder.canonicalize().as_ref().unwrap_or(folder).display().to_string()
        }
        Location::S3 { settings, .. } if settings.endpoint.is_none() => {
            format!("{} {}", store_identity(&text), text.split_once("env=").unwrap_or_default().1)
        }
        _ => store_identity(&text),
    }
}

fn print(done: &Summary, is_json: bool) -> anyhow::Result<()> {
    done.warnings.iter().chain(&done.skipped).for_each(output::warn);
    if is_json {
        return output::json(done);
    }
    let Summary { backups, bytes, pieces, repaired, deleted, .. } = done;
    let [backups, pieces] = [(backups, "backup"), (pieces, "piece")]
        .map(|(count, noun)| format!("{count} {noun}{}", if *count == 1 { "" } else { "s" }));
    output::line(format!(
        "copied and read back {backups} ({}) and {pieces}, repaired {repaired}, deleted {deleted}",
        output::bytes(*bytes)
    ))
}
