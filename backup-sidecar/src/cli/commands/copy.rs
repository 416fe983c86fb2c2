//! `copy`: copies archives to another store.

use std::sync::Arc;

use anyhow::bail;
use api::sidecar_protocol::store_identity;
use archive::deleting::{abandoned, retention::Policy};
use archive::formats::{keyed::Keyed, layout::ArchivePath};
use archive::listing::inventory;
use archive::stores::location::{Location, StoreUrl};
use archive_reader::{
    ArchiveSource, LaterKind, Reader, Scope, StoreSource, input, with_directions,
};
use jiff::SignedDuration;

use crate::change_log::Locks;
use crate::clock::Clock;
use crate::copy::{CheckedAttachments, Copier, Side, Summary};
use crate::error::Usage;
use crate::flags::args::{KeepArgs, KeyArgs, ScopeArgs};
use crate::flags::config;
use crate::reading::opened::open_store;
use crate::retention::{UNJUDGED, key_drop::KeyDropArgs};
use crate::terminal::output;
use crate::terminal::progress::Bar;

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
    #[command(flatten)]
    pub key_drop: KeyDropArgs,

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
    let (first, second) = tokio::try_join!(open_store(&from, keys.clone()), open_store(&to, keys))?;
    let ScopeArgs { namespace, cluster, uid, .. } = &args.scope;
    let scope = Scope::new(namespace.as_deref(), cluster.as_deref(), uid.as_deref());
    let source = StoreSource::new(Arc::new(first.clone()), &from.to_string(), scope.clone());
    let (bar, mut done) = (Bar::new("copying", args.json), Summary::default());
    let is_selected = |archive: &ArchivePath| scope.contains(archive);
    let listing = inventory::list_names(&first, &scope.folder()?, &is_selected).await?;
    if listing.archives.is_empty() {
        bail!("{}; nothing was copied", with_directions(source).why_empty().await);
    }
    let skipped = source.skipped_folders();
    done.skipped.extend(skipped.iter().map(|folder| format!("the folder {folder} was not copied")));
    let overview = Reader::new(source).overview_of(listing).await?;
    let mut unfinished = overview.unlisted();
    unfinished.retain(|later| matches!(later.kind, LaterKind::Incomplete(_)));
    done.warnings.extend(unfinished.iter().map(ToString::to_string));
    let clock = Clock::system();
    let mut outcome = Ok(());
    let skips_hold = !args.key_drop.hold_before_key_drop;
    let retention = Some(Policy::from(args.keep)).filter(|it| *it != Policy::default());
    for archive in overview.archives.keys() {
        if skipped.contains(&archive.folder()?) {
            continue;
        }
        let side = |store: &Keyed, url: &StoreUrl| Side {
            store: store.clone(),
            reader: Reader::of_archive(Arc::new(store.clone()), archive),
            lock: url.lock(),
            clock: clock.clone(),
        };
        let (from, to) = (side(&first, &from), side(&second, &to));
        let folder = archive.folder()?;
        let mut copier = Copier {
            from,
            to,
            archive: archive.clone(),
            retention: retention.map(|it| Policy { skips_hold, ..it }),
            keep_log: args.keep_log,
            locks: Locks::default(),
            attachments: CheckedAttachments::default(),
            listed: overview.clone(),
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
        0 if done.is_unjudged => bail!(UNJUDGED),
        0 => Ok(()),
        1 => bail!("1 backup or piece was not copied or repaired"),
        count => bail!("{count} backups or pieces were not copied or repaired"),
    }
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
    let (backups, pieces) = (output::counted(backups, "backup"), output::counted(pieces, "piece"));
    output::line(format!(
        "copied and read back {backups} ({}) and {pieces}, repaired {repaired}, deleted {deleted}",
        output::bytes(*bytes)
    ))
}
