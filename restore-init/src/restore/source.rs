//! Finds the backup to restore.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use archive::{
    catalogue::{self, Committed, Listed},
    digest::Digest,
    download::{self, Download, Origin},
    layout::{ArchivePath, BackupId},
    log::{Position, Step},
    manifest::Manifest,
    store::{Store, Timeouts},
    timeline::{self, Log, Moment, Pieces, StoredLog, Timeline},
};

use jiff::Timestamp;
use snapshot::build;

use super::config::{Config, From};
use super::sidecar::{Sidecar, SidecarLog};
use crate::output::print;
use crate::problem::Problem;

#[derive(Debug)]
pub(crate) struct SelectedBackup {
    pub manifest: Manifest,
    /// SHA-256 of the manifest's bytes.
    pub digest: Digest,
    /// The last revision that is restored. Later revisions in the backup are dropped.
    pub revision: u64,
    pub log: SelectedLog,
    /// Whether the data may be restored without the passwords that protected it.
    pub allows_missing_passwords: bool,
    /// Whether the user asked for exactly this revision.
    pub is_exact: bool,
    /// Whether the history that leads to the revision is restored, too.
    pub keep_revisions: bool,
    source: Source,
    how: &'static str,
}

/// The part of the change log that is applied to the backup.
#[derive(Debug, Default)]
pub(crate) struct SelectedLog {
    pieces: Vec<Step>,
    /// A log position that the pieces must pass through.
    joint: Option<Position>,
    /// All pieces that were written since the backup, if the newest data is restored.
    since_backup: Vec<Step>,
    /// Why the rest of the log cannot be restored.
    pub problem: Option<String>,
}

#[derive(Debug)]
enum Source {
    Store(Arc<dyn Store>, ArchivePath),
    Sidecar(Arc<Sidecar>, Option<String>),
}

impl SelectedBackup {
    /// Begins to read the data. The caller must check the digest of the raw bytes.
    pub(crate) fn download(&self) -> Result<Download, Problem> {
        let origin: Arc<dyn Origin> = match &self.source {
            Source::Store(store, archive) => {
                download::object(store.clone(), archive, &self.manifest)?
            }
            Source::Sidecar(sidecar, uid) => Arc::new(sidecar.data(&self.manifest, uid.as_deref())),
        };
        Ok(Download::unproven(origin, &self.manifest)?)
    }

    /// When the data was written, by the clock of the store, if that is known.
    pub(crate) async fn written(&self) -> Option<Timestamp> {
        let (store, archive) = match &self.source {
            Source::Store(store, archive) => (store, archive),
            Source::Sidecar(sidecar, uid) => {
                return sidecar.written(&self.manifest, uid.as_deref()).await;
            }
        };
        let key = archive.object(self.manifest.id, &self.manifest.stored.object).ok()?;
        store.head(&key).await.ok().map(|entry| entry.modified)
    }

    /// Downloads the selected pieces of the change log into a folder.
    pub(crate) async fn pieces(&self, folder: &Path) -> Result<Pieces, Problem> {
        let (steps, etcd) = (self.log.pieces.clone(), self.manifest.cluster.etcd_cluster_id);
        let log = self.source.log();
        match Pieces::download(&*log, steps, folder, etcd).await {
            Ok(pieces) => Ok(pieces.through(self.log.joint)),
            Err(error) => {
                Problem::unless_damage(&error)?;
                Err(self.rebuild_failed(build::Error::Log(error.into()), 0))
            }
        }
    }

    /// Refuses a backup without passwords if the log shows authentication enabled after the restored revision. A
    /// rebuild does not read that part of the log.
    pub(crate) async fn check_passwords(&self) -> Result<(), Problem> {
        if self.allows_missing_passwords || self.manifest.auth_enabled {
            return Ok(());
        }
        let unread = self.log.since_backup.iter().filter(|step| step.piece.first > self.revision);
        match timeline::last_auth(&*self.source.log(), unread.copied().collect()).await {
            Ok(Some(auth)) if auth.enabled => {
                Err(Problem::WithoutPasswords(self.manifest.id.to_string()))
            }
            Ok(_) => Ok(()),
            Err(error) => Problem::unless_damage(&error),
        }
    }

    /// The error for a revision that the backup and the change log cannot rebuild. The log is intact up to `sound`.
    pub(crate) fn rebuild_failed(&self, source: build::Error, sound: u64) -> Problem {
        let (backup, revision) = (self.manifest.id.to_string(), self.revision);
        Problem::RebuildFailed {
            backup,
            revision,
            source,
            nearest: sound.max(self.manifest.revision),
        }
    }

    /// Cuts the change log at `revision`. Drops the whole log if the backup already contains that revision.
    pub(crate) fn up_to(mut self, revision: u64, problem: &Problem) -> Self {
        let last = self.manifest.revision;
        self.log.pieces.retain(|step| revision > last && step.piece.first <= revision);
        self.log.problem = Some(problem.to_string());
        Self { revision: revision.max(last), ..self }
    }

    /// A sentence about the backup for the program's output.
    pub(crate) fn description(&self) -> String {
        let Manifest { id, cluster, source, started, raw, stored, .. } = &self.manifest;
        let how = self.how;
        let megabytes = |bytes: u64| bytes.div_ceil(1_000_000);
        format!(
            "restoring backup {id} ({how}) of {}/{} (UID {}), begun {started} on etcd {}: {} MB, stored \
             in {} MB",
            cluster.namespace,
            cluster.name,
            cluster.uid,
            source.etcd_version,
            megabytes(raw.size),
            megabytes(stored.size),
        )
    }
}

impl Source {
    fn log(&self) -> Box<dyn timeline::Source> {
        match self {
            Self::Store(store, archive) => {
                Box::new(StoredLog { store: store.clone(), archive: archive.clone() })
            }
            Self::Sidecar(sidecar, uid) => {
                Box::new(SidecarLog { sidecar: Sidecar::clone(sidecar), uid: uid.clone() })
            }
        }
    }
}

pub(crate) async fn select(config: &Config) -> Result<SelectedBackup, Problem> {
    let (committed, source) = match &config.from {
        From::Store { location, namespace, cluster } => {
            let store = location.open(Timeouts::default()).await?;
            in_store(config, store, namespace, cluster).await?
        }
        From::Sidecar { url, tls_dir } => {
            let sidecar = Arc::new(Sidecar::new(url.clone(), tls_dir)?);
            let uid = config.uid.as_deref();
            let id = match (config.backup, config.to) {
                (None, Some(to)) => Some(sidecar.at(to, uid).await?),
                (id, _) => id,
            };
            let (committed, uid) = sidecar.find(id, uid).await?;
            (committed, Source::Sidecar(sidecar, uid))
        }
    };
    let Committed { manifest, digest } = committed;
    if config.manifest_digest.is_some_and(|wanted| wanted != digest) {
        let [backup, found] = [manifest.id.to_string(), digest.to_string()];
        return Err(Problem::OtherManifest { backup, found });
    }
    let (log, revision) = follow(config, &source, &manifest).await?;
    let how = match (config.backup, config.to) {
        (Some(_), _) => "as requested",
        (None, Some(_)) => "which leads to what was asked for",
        (None, None) => "the newest",
    };
    Ok(SelectedBackup {
        manifest,
        digest,
        revision,
        log,
        allows_missing_passwords: config.without_passwords,
        is_exact: config.is_exact(),
        keep_revisions: config.bump.is_none(),
        source,
        how,
    })
}

/// Selects the log pieces to apply to the backup, and the last revision to restore.
async fn follow(
    config: &Config,
    source: &Source,
    manifest: &Manifest,
) -> Result<(SelectedLog, u64), Problem> {
    let alone =
        |problem| Ok((SelectedLog { problem, ..SelectedLog::default() }, manifest.revision));
    let to = match (config.backup, config.to) {
        (_, Some(to)) => to,
        (Some(_), None) => return alone(None),
        (None, None) => Moment::Latest,
    };
    let log = Log::read(&*source.log(), manifest.cluster.uid.clone(), to).await;
    let logs = match log {
        Err(error) if !config.is_exact() => {
            Problem::unless_damage(&error)?;
            return alone(Some(format!("the change log cannot be read: {error}")));
        }
        log => vec![log?],
    };
    let timeline = Timeline { snapshots: vec![manifest.into()], logs };
    let refused = |refusal| Problem::NoBackup(format!("backup {}: {refusal}", manifest.id));
    let choice = timeline.choose(to).map_err(refused)?;
    let is_latest = to == Moment::Latest;
    let since_backup = if is_latest { timeline.since(choice.snapshot) } else { Vec::new() };
    let last = timeline.behind_hole(&choice).filter(|_| is_latest);
    let problem =
        last.map(|last| format!("the change log has a hole there, and goes on to {last}"));
    Ok((
        SelectedLog { pieces: choice.pieces, joint: choice.joint, since_backup, problem },
        choice.revision,
    ))
}

async fn in_store(
    config: &Config,
    store: Arc<dyn Store>,
    namespace: &str,
    cluster: &str,
) -> Result<(Committed, Source), Problem> {
    let (archive, id) = match (config.backup, &config.uid) {
        // No list is needed, so the credentials need no permission for it.
        (Some(id), Some(uid)) => (ArchivePath::new(namespace, cluster, uid)?, id),
        (id, _) => find_in_list(config, &store, namespace, cluster, id).await?,
    };
    // Mark the backup as being read, so that retention keeps it.
    if let Err(error) = catalogue::want(&*store, &archive, id, now()).await {
        eprintln!(
            "backup {id} could not be marked as being read, so do not prune there now: {error}"
        );
    }
    let committed = catalogue::read(&*store, &archive, id).await?;
    Ok((committed, Source::Store(store, archive)))
}

async fn find_in_list(
    config: &Config,
    store: &Arc<dyn Store>,
    namespace: &str,
    cluster: &str,
    id: Option<BackupId>,
) -> Result<(ArchivePath, BackupId), Problem> {
    let mut backups = catalogue::list_of_name(&**store, namespace, cluster).await?;
    backups.retain(|backup| config.uid.as_deref().is_none_or(|uid| backup.archive.uid() == uid));
    let found = match (id, config.to) {
        (Some(id), _) => catalogue::by_id(&backups, id, config.uid.as_deref())?.clone(),
        (None, Some(to)) => at(store, &backups, to).await?,
        (None, None) => newest(&**store, &backups).await?.ok_or_else(|| {
            Problem::NoBackup(format!(
                "{} holds no backup of {namespace}/{cluster}; check --from, --namespace, --cluster and --uid",
                store.name()
            ))
        })?,
    };
    log_other_clusters(&backups, &found);
    Ok((found.archive, found.id))
}

/// Finds the backup from which this moment can be restored.
async fn at(store: &Arc<dyn Store>, backups: &[Listed], to: Moment) -> Result<Listed, Problem> {
    let timeline = timeline::read(store, backups.to_vec(), to).await?;
    let choice = timeline.choose(to);
    let snapshot = choice
        .map_err(|refusal| Problem::NoBackup(format!("{}: {refusal}", store.name())))?
        .snapshot;
    Ok(catalogue::by_id(backups, snapshot.id, Some(&snapshot.uid))?.clone())
}

#[expect(clippy::disallowed_methods, reason = "an object beside the backup contains the time")]
pub(crate) fn now() -> Timestamp {
    Timestamp::now()
}

/// The newest backup that is not known to be damaged. Prints the newer backups that are skipped. If all backups are
/// damaged, returns the newest one, so that the restore reports its damage.
async fn newest(store: &dyn Store, backups: &[Listed]) -> Result<Option<Listed>, Problem> {
    let Some(newest) = catalogue::newest_whole(store, backups).await? else {
        return Ok(catalogue::newest(backups).cloned());
    };
    for (id, flaw) in &newest.passed_over {
        eprintln!("the newer backup {id} is passed over: {flaw}");
    }
    Ok(Some(newest.listed))
}

/// Prints other clusters with the same name and the sizes of their newest backups, so that users notice if they restore
/// the wrong one.
fn log_other_clusters(backups: &[Listed], found: &Listed) {
    let mut others: BTreeMap<&str, &Listed> = BTreeMap::new();
    for backup in backups.iter().filter(|backup| backup.archive.uid() != found.archive.uid()) {
        let newest = others.entry(backup.archive.uid()).or_insert(backup);
        if newest.id < backup.id {
            *newest = backup;
        }
    }
    if others.is_empty() {
        return;
    }
    let describe = |one: &Listed| {
        let stored = one.stored_size.unwrap_or_default().div_ceil(1_000_000);
        format!("revision {}, stored in {stored} MB, of {}", one.id.revision(), one.id.start())
    };
    print(format_args!(
        "other clusters of this name have backups too, and --uid chooses one; this is {}:",
        describe(found)
    ));
    for (uid, newest) in others {
        print(format_args!("  {uid}: {}", describe(newest)));
    }
}
