//! Writes the database of a [`RestorePlan`] into a file.
//!
//! ```text
//! backup ─> gunzip ─┬─> check: raw digest, structure
//!                   └─> snapshot.db ─┬─> the log is appended, or
//! log pieces ─> log/ ────────────────┴─> rebuilt.db replaces snapshot.db
//! ```
//!
//! The caller syncs the file.

pub(crate) mod destination;
mod download;
pub(crate) mod file;
mod holders;
mod leased;
mod rebuild;
pub(crate) mod stall;
pub(crate) mod writer;

use std::fs;
use std::path::Path;
use std::time::Instant;

use archive::choosing::moment::Moment;
use archive::restoring::{download::Download, pieces::Pieces, users};
use futures::future::OptionFuture;

use crate::base::error::{Error, Result, why_unwritten};
use crate::listing::reader::Reader;
use crate::planning::restore_plan::{RestorePlan, Target};
use crate::planning::warning::Code;
use crate::sources::RELISTS;
use destination::{Destination, Leased};
use file::DatabaseFile;

impl Reader {
    /// Downloads the backup and checks it, and brings it to the revision of the plan. If the log is damaged and
    /// [`Target::or_earlier`] is set, `plan` is cut before the damage.
    pub async fn write_database(
        &self,
        plan: &mut RestorePlan,
        to: &Destination<'_>,
    ) -> Result<DatabaseFile> {
        let (archive, id) = (plan.archive.clone(), plan.manifest.id);
        if to.pins
            && let Err(error) = self.source.pin(&archive, id).await
        {
            plan.warn(Code::Unpinned, format!(
                "backup {id} could not be marked as being read, so do not prune this store now: {}",
                why_unwritten(&error)
            ));
        }
        let log = to.folder.join(Destination::LOG);
        let is_other = plan.revision != plan.manifest.revision;
        if is_other {
            fs::create_dir(&log).map_err(Error::disk(format!("creating {}", log.display())))?;
        }
        // The pieces do not wait for the snapshot, because the writer may merge them meanwhile.
        let pieces = async {
            match OptionFuture::from(is_other.then(|| self.pieces(plan, &log))).await {
                Some(Err(error)) if !matches!(error, Error::Log { .. }) => Err(error),
                pieces => Ok((pieces, Instant::now())),
            }
        };
        let download = async { Ok((self.download(plan, to).await?, Instant::now())) };
        let ((pieces, arrived), (mut file, downloaded)) =
            tokio::try_join!(Box::pin(pieces), Box::pin(download))?;
        file.store_wait += arrived.saturating_duration_since(downloaded);
        fault::point("downloaded");
        // A rebuild replaces the file, whose later rows show who held the locks next.
        let needs_later_rows = to.leased == Leased::Check && plan.revision < plan.manifest.revision;
        let uncut = needs_later_rows.then(|| leased::open(&file.path)).transpose()?;
        if let Some(pieces) = pieces {
            Box::pin(rebuild::up_to_damage(plan, pieces, to, &mut file)).await?;
            fault::point("mid-build");
            fs::remove_dir_all(&log).map_err(Error::disk(format!("removing {}", log.display())))?;
        }
        match to.leased {
            Leased::Keep => {}
            Leased::Check => {
                file.moved_locks = Box::pin(self.moved_locks(plan, to, &file, uncut)).await?;
            }
            Leased::Skip => Box::pin(leased::skip(plan.revision, to, &mut file)).await?,
        }
        Ok(file)
    }

    /// Whether the backup has no passwords although the log shows them after the plan's revision. A rebuild does not
    /// read that part of the log.
    pub async fn lacks_later_passwords(&self, plan: &RestorePlan) -> Result<bool> {
        if plan.manifest.auth_enabled {
            return Ok(false);
        }
        let log = self.source.log(&plan.archive);
        let (mut with_users, mut relists) = (plan.with_users.clone(), 0..RELISTS);
        loop {
            // If a backup has the whole revision, not even the piece that ends with it is read.
            let is_alone = plan.revision == plan.manifest.revision;
            with_users.retain(|step| {
                step.piece.first > plan.revision || is_alone && step.piece.last == plan.revision
            });
            match users::last_auth(&*log, with_users).await {
                Ok(auth) => return Ok(auth.is_some_and(|auth| auth.enabled)),
                Err(archive::Error::NotFound(_)) if relists.next().is_some() => {
                    let (backup, moment) =
                        (Some(plan.manifest.id), plan.target.moment.or(Some(Moment::Latest)));
                    let target = Target { backup, moment, or_earlier: true };
                    with_users =
                        Box::pin(self.plan_in(Some(&plan.archive), target)).await?.with_users;
                }
                Err(error) => return Err(log_error(error)),
            }
        }
    }

    async fn download(&self, plan: &RestorePlan, to: &Destination<'_>) -> Result<DatabaseFile> {
        let manifest = &plan.manifest;
        let download = Download::for_restore(self.data.data(&plan.archive, manifest)?, manifest)?;
        let path = to.folder.join(Destination::SNAPSHOT);
        match download::run(download, manifest, &path, to).await {
            Err(Error::Store(archive::Error::NotFound(_))) => Err(Error::Vanished(manifest.id)),
            written => written,
        }
    }

    pub(crate) async fn pieces(&self, plan: &RestorePlan, folder: &Path) -> Result<Pieces> {
        let (backup, revision) = (plan.manifest.id, plan.revision);
        let (log, etcd) = (self.source.log(&plan.archive), plan.manifest.cluster.etcd_cluster_id);
        let (mut steps, mut joint, mut relists) = (plan.pieces.clone(), plan.joint, 0..RELISTS);
        loop {
            let problem = match Pieces::download(&*log, steps, folder, etcd).await {
                Ok(pieces) => return Ok(pieces.through(joint)),
                Err(archive::Error::NotFound(_)) if relists.next().is_some() => {
                    let target = Target::new(Some(backup), Some(Moment::Revision(revision)));
                    let again = self.plan_in(Some(&plan.archive), target).await?;
                    (steps, joint) = (again.pieces, again.joint);
                    continue;
                }
                Err(error @ archive::Error::Damaged { .. }) => error.to_string(),
                Err(error) => return Err(log_error(error)),
            };
            return Err(Error::Log { backup, revision, problem, nearest: backup.revision() });
        }
    }
}

/// A piece that is gone since the listing says nothing about the backup, and another attempt finds its successor.
pub(crate) fn log_error(error: archive::Error) -> Error {
    match error {
        archive::Error::NotFound(piece) => Error::Stopped(format!(
            "{piece} of the change log was merged with other pieces in the meantime; try again"
        )),
        archive::Error::Disk { path, kind, detail } => {
            Error::disk(format!("writing {path}"))(std::io::Error::new(kind, detail))
        }
        error => error.into(),
    }
}
