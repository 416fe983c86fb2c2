//! `fetch`: writes the database of a backup into a file.

use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use archive::{
    layout::LATEST,
    timeline::{Moment, OtherUsers},
};
use snapshot::build::Options;
use tokio::{
    fs::{self, File},
    task::spawn_blocking,
};

use super::{
    database::{self, Written},
    moment::{self, Found},
    opened::OpenStore,
};
use crate::cli::args::{ScopeArgs, StoreArgs};
use crate::cli::output;
use crate::verification;

#[derive(Debug, clap::Args)]
pub(crate) struct FetchArgs {
    /// The backup, as `list` shows it, or `latest`. Optional with --revision or --time
    #[arg(required_unless_present_any = ["revision", "time"])]
    pub id: Option<String>,

    /// The database as it was after this revision of etcd, with all keys, values, versions and leases
    #[arg(long, value_name = "N", conflicts_with = "time")]
    pub revision: Option<u64>,

    /// The database as it was at this time, such as 2026-11-24T03:00:00Z, if a change log was written then; otherwise the
    /// last backup that was begun at this time or before
    #[arg(long, value_name = "TIME", conflicts_with = "id")]
    pub time: Option<jiff::Timestamp>,

    /// Keep the whole history up to the revision. By default, values that the change log overwrites are dropped as in a
    /// compaction, because the whole history may exceed etcd's quota
    #[arg(long)]
    pub keep_revisions: bool,

    /// The file to write; it appears only after every byte was checked
    #[arg(short, long, value_name = "FILE")]
    pub output: PathBuf,

    /// Replace the file if it exists
    #[arg(long)]
    pub force: bool,

    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: FetchArgs) -> anyhow::Result<()> {
    refuse_existing(&args)?;
    let opened = OpenStore::new(&args.store).await?;
    let found = find(&opened, &args).await?;
    let (id, revision) = (found.listed.id, found.revision);
    let partial = Partial::beside(&args.output)?;
    let options = Options { keep_revisions: args.keep_revisions };
    let written = database::write(&opened, &found, &partial.path, options, args.store.json).await?;
    let Written { size, unknown_leases, other_users, .. } = written;
    if let Some(opened @ OtherUsers::Opened) = other_users {
        bail!("revision {revision} cannot be restored: {opened}");
    }
    refuse_existing(&args)?;
    let hash = hash(&partial.path, size).await?;
    partial.keep(&args.output).await?;
    if args.store.json {
        let file = args.output.display().to_string();
        return output::json(&serde_json::json!({
            "id": id, "revision": revision, "file": file, "size": size, "hash": hash,
            "unknownLeases": unknown_leases, "otherUsers": other_users.is_some()
        }));
    }
    let (size, hash, file) = (output::bytes(size), output::hash(hash), args.output.display());
    output::line(format!("{id}: {size} in {file}, {hash}"))?;
    if revision != id.revision() {
        output::line(moment::remark(revision, unknown_leases))?;
    }
    other_users.map_or(Ok(()), |other| output::line(other.to_string()))
}

async fn find(opened: &OpenStore, args: &FetchArgs) -> anyhow::Result<Found> {
    let moment = args.revision.map(Moment::Revision).or(args.time.map(Moment::Time));
    if let Some(moment) = moment {
        return moment::find(opened, &args.scope, args.id.as_deref(), moment).await;
    }
    let listed = opened.find(args.id.as_deref().unwrap_or(LATEST), &args.scope).await?;
    let revision = listed.id.revision();
    Ok(Found { listed, pieces: Vec::new(), joint: None, revision })
}

/// The hash that `etcdutl snapshot status` prints. Fails if the file is no database.
async fn hash(path: &Path, size: u64) -> anyhow::Result<u32> {
    let failed = || format!("{} cannot be read back", path.display());
    let file = std::fs::File::open(path).with_context(failed)?;
    let hashing = spawn_blocking(move || verification::hash(file, size));
    hashing.await.with_context(failed)?.context("the fetched file is no etcd database")
}

fn refuse_existing(args: &FetchArgs) -> anyhow::Result<()> {
    if !args.force && args.output.exists() {
        bail!(
            "{} is there already; give another name, or --force to replace it",
            args.output.display()
        );
    }
    Ok(())
}

/// A temporary file, removed unless [`Partial::keep`] is called.
struct Partial {
    path: PathBuf,
}

impl Partial {
    fn beside(output: &Path) -> anyhow::Result<Self> {
        let name =
            output.file_name().with_context(|| format!("{} names no file", output.display()))?;
        let name = format!(".{}.{}.partial", name.to_string_lossy(), std::process::id());
        Ok(Self { path: output.with_file_name(name) })
    }

    /// Renames the file and syncs the folder.
    async fn keep(self, output: &Path) -> anyhow::Result<()> {
        let failed = || format!("{} cannot be written", output.display());
        fs::rename(&self.path, output).await.with_context(failed)?;
        let folder = output.parent().filter(|folder| !folder.as_os_str().is_empty());
        let folder = File::open(folder.unwrap_or(Path::new("."))).await.with_context(failed)?;
        folder.sync_all().await.with_context(failed)
    }
}

impl Drop for Partial {
    fn drop(&mut self) {
        // Fails after `keep`, which has renamed the file.
        let _gone = std::fs::remove_file(&self.path);
    }
}
