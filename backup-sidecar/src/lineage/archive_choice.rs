//! Chooses the archive for a session of `serve --standalone`.
//!
//! An etcd that has gone back and kept its ID moves to the next archive (`etcd-ID-2` and so on), because backups are
//! ordered by revision. [`Destination`] decides that from the stored backups. This module also considers the change log
//! and the copy.

use std::time::Duration;

use archive::formats::{keyed::Keyed, layout::ArchivePath};
use archive::stores::Store;
use futures::future::BoxFuture;
use tokio::time::timeout;

use super::present::{self, Present};
use super::{Owner, compare, destination::Destination, rollback::is_rolled_back};
use crate::error::BackupError;
use crate::members::source::ReachableMember;

/// The name by which `--log` filters select this module. It is the module's earlier name, so existing filters work.
const LOG_TARGET: &str = "etcd_backup_sidecar::server::standalone::place";
/// A copy that does not answer must not delay the backups for long.
const COPY_TIMEOUT: Duration = Duration::from_secs(10);
/// The limit for comparing etcd with the log in a copy that has answered. etcd may need 10 seconds to resend changes.
const ROLLBACK_TIMEOUT: Duration = Duration::from_secs(20);

type OpeningCopy<'a> = BoxFuture<'a, Result<Keyed, BackupError>>;

/// An etcd that needs an archive.
pub(crate) struct ArchiveChoice<'a> {
    pub(crate) owner: &'a Owner,
    pub(crate) first: &'a dyn Store,
    pub(crate) member: &'a ReachableMember,
    /// The archive that this process has chosen last, which counts even if it has no backup yet.
    pub(crate) in_use: Option<&'a ArchivePath>,
    pub(crate) has_log: bool,
}

impl ArchiveChoice<'_> {
    /// Returns the archive, and the state of etcd that the choice is based on.
    pub(crate) async fn choose(
        &self,
        opening_copy: Option<OpeningCopy<'_>>,
    ) -> Result<(ArchivePath, Present), BackupError> {
        let Self { owner, first, member, in_use, has_log } = *self;
        let cluster = member.status.cluster_id;
        let of_copy = match opening_copy {
            Some(opening) => Box::pin(self.choose_in_copy(opening)).await,
            None => None,
        };
        // `of_copy` already takes `in_use` into account.
        let lowest_allowed = of_copy.as_ref().or(in_use);
        // The choice starts from the highest-numbered archive with a backup in the first store, or from
        // `lowest_allowed` if that is higher.
        let destination = Destination::read(owner, first, cluster, lowest_allowed).await?;
        // Read etcd after the listing. Otherwise a backup stored in between would make etcd seem to have gone back.
        let present = present::read(member).await?;
        let mut archive = destination.archive(owner, &present)?;
        // If etcd's revision is below the end of a stored log with its cluster ID (`why_behind_log`), a restore would
        // wrongly apply that log to new backups. A running change log prevents that by recording a new history in this
        // archive. Without a change log, the new backups need another archive.
        if !has_log && Box::pin(compare::why_behind_log(first, &archive, member)).await?.is_some() {
            // `next_archive` returns `None` only for a UID that the user has chosen, and this `owner` has none.
            archive = owner.next_archive(cluster, &archive)?.unwrap_or(archive);
        }
        Ok((archive, present))
    }

    /// Returns the archive that the copy's contents call for, or `None` if it does not answer. After the loss or a
    /// rollback of the first store, only the copy shows which archives are taken.
    async fn choose_in_copy(&self, opening: OpeningCopy<'_>) -> Option<ArchivePath> {
        let Self { owner, first, member, in_use, .. } = *self;
        let choosing = Box::pin(async {
            let copy = opening.await?;
            let destination =
                Destination::read(owner, &copy, member.status.cluster_id, in_use).await?;
            let present = present::read(member).await?;
            Ok((destination.archive(owner, &present)?, copy))
        });
        let timed_out = |_| Err(archive::Error::Timeout("listing the copy".into()).into());
        let chosen = timeout(COPY_TIMEOUT, choosing).await.unwrap_or_else(timed_out);
        let warn = |problem: &BackupError| {
            tracing::warn!(
                target: LOG_TARGET,
                "choosing the archive without the copy: {problem}; if the first store has lost its backups, \
                 `latest` in the copy may be a timeline that a restore has undone"
            );
        };
        let (archive, copy) = chosen.inspect_err(warn).ok()?;
        // The change log reads only the first store and would not notice a rollback, so move to the next archive here.
        let checking = compare::retried(|| is_rolled_back(first, &copy, &archive, member));
        // After an error or a timeout the archive stays. `retried` has warned of an error.
        let checked = timeout(ROLLBACK_TIMEOUT, Box::pin(checking)).await.unwrap_or_else(|_| {
            tracing::warn!(
                target: LOG_TARGET,
                "cannot check whether etcd has gone back: timed out comparing it with the change log in the copy"
            );
            None
        });
        if checked == Some(true) {
            return owner.next_archive(member.status.cluster_id, &archive).ok()?;
        }
        Some(archive)
    }
}
