//! `import`: stores a snapshot file as a backup.

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;

use anyhow::bail;
use archive::formats::{layout::ArchivePath, manifest::ImportedFile};
use archive_reader::{ArchiveSource, FileOptions, FileSource, Reader, Selection, Target};

use crate::backup::{import, job::Progress};
use crate::clock::now;
use crate::error::Usage;
use crate::flags::args::{EncryptionArgs, FILE, ScopeArgs, StoreArgs};
use crate::lineage::compare::refuse_unencrypted;
use crate::reading::moment::blocking;
use crate::reading::opened::{OpenStore, Opened, open_file};
use crate::terminal::output;
use crate::terminal::progress::Bar;

#[derive(Debug, clap::Args)]
pub(crate) struct ImportArgs {
    #[arg(help = FILE)]
    pub file: PathBuf,

    /// The name under which the backup is stored. It must not be the name of a cluster that has backups in this store
    #[arg(long, value_name = "NAME", value_parser = credentials::argument)]
    pub cluster: String,

    /// The Kubernetes namespace under which the backup is stored; _ for none
    #[arg(long, value_name = "NAMESPACE", env = "ETCD_BACKUP_NAMESPACE", value_parser = credentials::argument,
          default_value = archive::formats::layout::OUTSIDE_KUBERNETES)]
    pub namespace: String,

    /// Import the file even if later changes may be missing, such as those in a member's write-ahead log
    #[arg(long)]
    pub allow_inexact: bool,

    /// For `kubectl etcd restore`: the name of the file that arrives on standard input
    #[arg(long, value_name = "NAME", hide = true)]
    pub file_name: Option<String>,

    #[command(flatten)]
    pub store: StoreArgs,
    #[command(flatten)]
    pub encryption: EncryptionArgs,
}

pub(super) async fn run(args: ImportArgs) -> anyhow::Result<()> {
    let archive = |uid: &str| {
        ArchivePath::new(&args.namespace, &args.cluster, uid).map_err(|it| Usage(it.to_string()))
    };
    let named = archive("unknown")?;
    let opened =
        OpenStore::with_escrow(&args.store, &ScopeArgs::default(), &args.encryption.escrow).await?;
    import::check_name(&*opened.store, &named).await?;
    if !args.encryption.no_encryption {
        refuse_unencrypted(&opened.store, &named).await?;
    }
    let mut options = FileOptions::new(None, args.allow_inexact);
    options.keys = Ok(opened.store.keys());
    let mut file = open_file(&args.file, options, opened.is_quiet).await?;
    if let Some(name) = &args.file_name {
        file = file.named(name);
    }
    if let Some(why) = file.inexact().filter(|_| !args.allow_inexact) {
        bail!("{why}. To import it anyway, pass --allow-inexact");
    }
    let (archive, counts) = (archive(file.uid())?, Progress::default());
    warn_of_variables(&archive);
    let keys = Box::pin(count_keys(&file, &archive, opened.is_quiet)).await.inspect_err(|error| {
        output::warn(format!(
            "cannot count the keys, to tell whether most have vanished: {error:#}"
        ));
    });
    let lock = opened.location.lock();
    let storing = import::run(&opened.store, &archive, &file, keys.ok(), lock, &counts);
    let transferred = || [counts.received(), counts.expected(), counts.sent()];
    let (manifest, key_drop) =
        pin!(Bar::new("import", opened.is_quiet).follow(transferred, storing)).await?;
    let imported = manifest.file.valid();
    if let Some(entry) = imported.and_then(|file| file.entry.as_ref()) {
        output::note(format!("using the entry {entry:?}"));
    }
    imported.and_then(ImportedFile::caveat).iter().for_each(output::warn);
    super::once::warn_of_drop(key_drop.as_deref());
    super::once::print_result(&manifest, args.store.json)
}

/// The check of the file has counted the keys, unless it was saved during a compaction, for example. They are then
/// sorted in `TMPDIR`.
async fn count_keys(
    file: &FileSource,
    archive: &ArchivePath,
    is_quiet: bool,
) -> anyhow::Result<u64> {
    if let Some(keys) = file.manifest_in(archive, now()).counts.live_keys {
        return Ok(keys);
    }
    let reader = Reader::new(file.clone());
    let opened = Opened { reader, store: None, is_quiet, substitutes: Arc::default() };
    let mut plan = opened.plan(Target::new(None, None)).await?;
    let keyspace = opened.keyspace(&mut plan).await?;
    blocking(move || {
        let mut keys = 0;
        for row in keyspace.rows(&Selection::new(Vec::new(), vec![Vec::new()]), false)? {
            let record = row?.record;
            // A restore that raises the revision adds a record without a key.
            keys += u64::from(!record.is_deletion && !record.key.is_empty());
        }
        Ok(keys)
    })
    .await
}

/// With these variables, the other commands would not find the imported backup.
fn warn_of_variables(archive: &ArchivePath) {
    for (variable, used) in
        [("ETCD_BACKUP_CLUSTER", archive.cluster()), ("ETCD_BACKUP_UID", archive.uid())]
    {
        if std::env::var(variable).is_ok_and(|value| !value.is_empty() && value != used) {
            output::warn(format!(
                "{variable} names other data, and is ignored; the file is stored in {archive}"
            ));
        }
    }
}
