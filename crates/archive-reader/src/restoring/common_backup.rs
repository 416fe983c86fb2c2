//! Gives members that are restored separately the same backup, whatever backups arrive in between.
//!
//! Two backups of one revision have the same keys but may have different leases, and etcd lets such members form a
//! cluster. A new backup has at least etcd's current revision, so it can only change the choice for that revision.

use archive::choosing::marks;
use archive::choosing::moment::Moment;
use archive::choosing::timeline::{Choice, Snapshot};
use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::manifest::Manifest;
use archive::listing::catalogue::Committed;

use crate::base::error::{Error, Result};
use crate::listing::reader::Reader;
use crate::planning::restore_plan::RestorePlan;
use crate::restoring::database::log_error;
use crate::sources::RELISTS;

impl Reader {
    /// If the plan uses a backup alone, switches to the first stored way to the same revision that is undamaged. Keeps
    /// a backup that the user has named, and one with users or roles, which may have changed without a revision.
    pub async fn settle_backup(&self, plan: &mut RestorePlan) -> Result<()> {
        let mut relists = 0..RELISTS;
        loop {
            match Box::pin(self.settle_on_listing(plan)).await {
                Err(Error::Store(error @ archive::Error::NotFound(_))) => {
                    relists.next().ok_or_else(|| log_error(error))?;
                }
                settled => return settled,
            }
        }
    }

    async fn settle_on_listing(&self, plan: &mut RestorePlan) -> Result<()> {
        let newest = &plan.manifest;
        if plan.target.backup.is_some()
            || plan.revision != newest.revision
            || plan.manifest.is_from_file()
            || has_users(newest)
        {
            return Ok(());
        }
        let mut rows = self.rows().await?;
        rows.retain(|row| row.archive().uid() == plan.archive.uid());
        let catalog = self.describe_all(rows).await?;
        let timeline =
            self.timeline(&catalog, &[plan.archive.clone()].into(), Moment::Latest).await?;
        let ways = timeline.earlier_ways(&Snapshot::from(newest));
        let all: Vec<_> = ways.iter().map(|way| way.snapshot.id).chain([newest.id]).collect();
        for way in ways {
            let usable = self.usable(&plan.archive, &way, newest, &all).await?;
            let Some(committed) = usable else { continue };
            plan.manifest = committed.manifest;
            plan.digest = committed.digest;
            plan.pieces = way.pieces;
            plan.joint = way.joint;
            // The newer backup has the whole revision, so nothing justifies restoring less.
            plan.target.or_earlier = false;
            break;
        }
        Ok(())
    }

    /// The manifest of a way that can replace `newest`. Reads all of its data, because the restore would fail at damage
    /// that `newest` does not have. `all` are the backups of all ways.
    async fn usable(
        &self,
        archive: &ArchivePath,
        way: &Choice<'_>,
        newest: &Manifest,
        all: &[BackupId],
    ) -> Result<Option<Committed>> {
        let reading = async {
            let committed = self.source.manifest(archive, way.snapshot.id).await?;
            let earlier = &committed.manifest;
            if is_backdated(earlier, all) {
                return Ok(None);
            }
            // The etcd that will run may be too new for an older version.
            if has_users(earlier) || earlier.source.cluster_version != newest.source.cluster_version
            {
                return Ok(None);
            }
            self.read_back(archive, earlier, None, &|_, _| {}).await?;
            Ok(Some(committed))
        };
        let committed = match Box::pin(reading).await {
            Ok(Some(committed)) => committed,
            Ok(None) | Err(archive::Error::NotFound(_)) => return Ok(None),
            Err(error) if is_lasting(&error) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let log = self.source.log(archive);
        for step in &way.pieces {
            match marks::check_piece(&*log, *step).await {
                Err(error) if is_lasting(&error) => return Ok(None),
                checked => checked?,
            }
        }
        Ok(Some(committed))
    }
}

/// Whether a clock that went back has sorted this backup before one that was already stored.
fn is_backdated(manifest: &Manifest, all: &[BackupId]) -> bool {
    let seen =
        manifest.follows.valid().and_then(|follows| follows.seen(&manifest.cluster.uid)?.backup);
    seen.is_some_and(|seen| seen > manifest.id && all.contains(&seen))
}

/// Whether the other members get the same error, and so make the same choice.
fn is_lasting(error: &archive::Error) -> bool {
    error.is_unread() || matches!(error, archive::Error::Damaged { .. })
}

fn has_users(manifest: &Manifest) -> bool {
    let has_rows = |bucket: &str| manifest.counts.buckets.get(bucket).is_some_and(|rows| *rows > 0);
    has_rows("authUsers") || has_rows("authRoles")
}
