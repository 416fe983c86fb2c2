//! The warnings that most keys have vanished, and that retention deletes the backup that had them.

use std::iter::once;
use std::path::{Path, absolute};
use std::sync::Arc;

use archive::base::digest::Digest;
use archive::formats::{layout::ArchivePath, manifest::Manifest};
use archive::listing::catalogue::Committed;
use archive::stores::Store;
use archive_reader::{
    Backup, Decision, Inventory, KeyCount, KeyDrop, Reader, Scope, StoreSource, key_drops,
};

use crate::shell::quoted;

const UID_VARIABLE: &str = "ETCD_BACKUP_UID";

/// The drop in the `new` backup, if any. `before` has the other backups of its name, newest first.
pub(crate) fn find<'a>(
    new: &'a Backup,
    before: impl IntoIterator<Item = &'a Arc<Backup>>,
) -> Option<KeyDrop> {
    let later = KeyCount::of(new)?;
    let others = before.into_iter().map(|it| &**it).filter(|it| !later.is(it));
    key_drops(once(new).chain(others)).into_iter().find(|it| it.later == later)
}

/// Like [`find`], for a writer that has read only the newest backup of each archive. It makes no request, unless the
/// backup before has no count, which earlier releases could leave out, or etcd has gone back in its archive.
pub(crate) async fn find_in_overview(
    store: &Arc<dyn Store>,
    archive: &ArchivePath,
    new: &Manifest,
    overview: &Inventory,
) -> archive::Result<Option<KeyDrop>> {
    let committed = Committed { manifest: new.clone(), digest: Digest::of(b"") };
    let new = Backup::new("", archive, &committed);
    let previous =
        overview.backups_of(archive).chain(&overview.catalog.backups).find(|it| it.is_good());
    if previous.is_none_or(|it| KeyCount::of(it).is_some()) {
        let found = find(&new, &overview.catalog.backups);
        // The overview has the highest revision. If a lower one came after it, that backup may have had the drop.
        let last = new.follows.as_ref().and_then(|follows| follows.seen(archive.uid())?.last);
        let has_gone_back = |KeyDrop { earlier, .. }: &KeyDrop| {
            earlier.archive == *archive
                && last.is_some_and(|last| last.revision < earlier.id.revision())
        };
        if !found.as_ref().is_some_and(has_gone_back) {
            return Ok(found);
        }
    }
    let name = Scope::new(Some(archive.namespace()), Some(archive.cluster()), None);
    let reader = Reader::new(StoreSource::new(store.clone(), "", name));
    Ok(find(&new, &Box::pin(reader.catalog()).await?.backups))
}

/// The flags with which another command opens the same store.
#[derive(Clone, Debug)]
pub(crate) struct StoreFlags(String);

impl StoreFlags {
    pub(crate) fn new(url: &str, key_file: Option<&Path>) -> Self {
        // A pipe cannot be read again.
        let key_file = key_file.filter(|file| file.is_file()).and_then(|file| absolute(file).ok());
        let key_flag =
            key_file.map(|file| format!(" --key-file {}", quoted(&file.to_string_lossy())));
        Self(format!("--store {}{}", quoted(url), key_flag.unwrap_or_default()))
    }

    pub(crate) fn verify_command(&self, manifest: &Manifest) -> String {
        let cluster = &manifest.cluster;
        let [namespace, name, uid] =
            [&cluster.namespace, &cluster.name, &cluster.uid].map(|word| quoted(word));
        format!(
            "etcd-backup-sidecar verify {} {} --namespace {namespace} --cluster {name} --uid {uid}",
            manifest.id, self.0
        )
    }

    /// The warning about a new backup, with the commands that keep the earlier one and show what is missing.
    pub(crate) fn warning(&self, KeyDrop { earlier, later, .. }: &KeyDrop) -> String {
        let archive = &earlier.archive;
        let [namespace, cluster, uid] =
            [archive.namespace(), archive.cluster(), archive.uid()].map(quoted);
        let name = format!("{} --namespace {namespace} --cluster {cluster}", self.0);
        let own = format!("{name} --uid {uid}");
        let keep = format!("etcd-backup-sidecar prune {own} --max-backups 0 --keep {}", earlier.id);
        let diff = if *archive == later.archive {
            format!("etcd-backup-sidecar diff {own}")
        } else if std::env::var_os(UID_VARIABLE).is_some() {
            format!("env -u {UID_VARIABLE} etcd-backup-sidecar diff {name}")
        } else {
            format!("etcd-backup-sidecar diff {name}")
        };
        // `diff` refuses to go back to a lower revision.
        let (from, to, change) = if earlier.id.revision() <= later.id.revision() {
            (earlier.id, later.id, "deleted")
        } else {
            (later.id, earlier.id, "created")
        };
        format!(
            "most keys have vanished: backup {} has {}, but backup {} before it has {}. To protect that one from \
             retention, run `{keep}`. To see what is missing, run `{diff} --from {from} --to {to}`, which lists those \
             keys as {change}",
            later.id, later.keys, earlier.id, earlier.keys
        )
    }
}

/// A warning for each backup from directly before a drop that `is_deleted` selects. `action` begins the sentence.
pub(crate) fn deletion_warnings(
    decision: &Decision,
    action: &str,
    is_deleted: impl Fn(&Backup) -> bool,
) -> Vec<String> {
    let all = || decision.verdicts.iter().map(|(backup, _)| &**backup);
    let mut drops = key_drops(all());
    drops.retain(|it| all().any(|backup| it.earlier.is(backup) && is_deleted(backup)));
    let remaining = key_drops(all().filter(|backup| !is_deleted(backup)));
    let warning = |KeyDrop { earlier, later, .. }: &KeyDrop| {
        let next_best = remaining.iter().find(|it| it.later == *later).map(|it| {
            let KeyCount { id, keys, .. } = &it.earlier;
            format!(". Backup {id} has {keys}, and stays for now; to protect it, run `prune` with --keep {id}")
        });
        let revision = earlier.id.revision();
        format!(
            "{action} backup {} of {}, the last one before most keys vanished: it has {}, and backup {} has {}{}. \
             If you have a change log, revision {revision} stays restorable until that part of it expires",
            earlier.id,
            earlier.archive,
            earlier.keys,
            later.id,
            later.keys,
            next_best.unwrap_or_default()
        )
    };
    drops.iter().map(warning).collect()
}
