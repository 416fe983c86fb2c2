//! Waits for etcd and the store, and chooses the *archive*: the folder, named by a UID, that gets the backups.
//!
//! The UID is derived from etcd's cluster ID. An etcd that has gone back and kept its ID moves to the next archive
//! (`etcd-ID-2` and so on), because backups are ordered by revision. [`Destination`] decides that from the stored
//! backups. This module also considers the *change log*, which stores etcd's writes between backups, and the *copy*, a
//! second store that mirrors the first.

use std::sync::Arc;
use std::time::Duration;

use archive::{
    layout::ArchivePath,
    store::{Keyed, Store},
};
use futures::{FutureExt, future::BoxFuture};
use tokio::time::{sleep, timeout};

use super::etcd_watch;
use super::options::Options;
use super::reporter::Reporter;
use crate::checks::Subject;
use crate::error::BackupError;
use crate::lineage::present::{self, Present};
use crate::lineage::{Owner, compare, destination::Destination, rollback::is_rolled_back};
use crate::members::source::ReachableMember;
use crate::server::settings::opener;

/// The name by which `--log` filters select this module. It is the module's earlier name, so existing filters work.
const LOG_TARGET: &str = "etcd_backup_sidecar::server::standalone::place";
/// The pauses between attempts.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
const LONGEST_PAUSE: Duration = Duration::from_secs(10);
/// The limit for one attempt, which lists the stores a few times.
const TIMEOUT: Duration = Duration::from_mins(5);
/// A copy that does not answer must not delay the backups for long.
const COPY_TIMEOUT: Duration = Duration::from_secs(10);
/// The limit for comparing etcd with the log in a copy that has answered. etcd may need 10 seconds to resend changes.
const ROLLBACK_TIMEOUT: Duration = Duration::from_secs(20);

/// Where the backups of the etcd that answers belong.
pub(super) struct ChosenArchive {
    /// The first store, with the encryption keys.
    pub(super) store: Keyed,
    pub(super) archive: ArchivePath,
    /// The revision, cluster ID and Raft index of etcd that the choice is based on.
    pub(super) present: Present,
    /// etcd's Raft term when the member was found, which was before `present` was read.
    pub(super) term: u64,
}

/// Chooses the archive, and retries until that succeeds. `in_use` is the archive that this process has chosen last,
/// which counts even if it has no backup yet.
pub(super) async fn find(
    options: &Options,
    reporter: &Reporter,
    in_use: Option<&ArchivePath>,
) -> ChosenArchive {
    let mut pause = FIRST_PAUSE;
    loop {
        match Box::pin(attempt(options, reporter, in_use)).await {
            Ok(chosen) => return chosen,
            Err(problem) => reporter.count_failure(problem.reason),
        }
        sleep(pause).await;
        pause = LONGEST_PAUSE.min(pause * 2);
    }
}

/// Tries once, and reports a failure in the status. The session reports the success.
async fn attempt(
    options: &Options,
    reporter: &Reporter,
    in_use: Option<&ArchivePath>,
) -> Result<ChosenArchive, BackupError> {
    let member = etcd_watch::connect(&options.members, reporter).await?;
    let chosen = timeout(TIMEOUT, Box::pin(choose(options, &member, in_use))).await;
    let timed_out = |_| Err(archive::Error::Timeout("listing the backups".into()).into());
    let chosen = chosen.unwrap_or_else(timed_out);
    chosen.inspect_err(|problem| reporter.report(Subject::Archive, Some(problem.clone())))
}

/// Chooses the archive for the etcd of `member`. Fails if unencrypted backups would follow encrypted ones by mistake.
async fn choose(
    options: &Options,
    member: &ReachableMember,
    in_use: Option<&ArchivePath>,
) -> Result<ChosenArchive, BackupError> {
    let keyed = open(options, &options.store).await?;
    let store: Arc<dyn Store> = Arc::new(keyed.clone());
    let choice = ArchiveChoice {
        owner: &options.owner(),
        first: &*store,
        member,
        in_use,
        has_log: options.policy.change_log.is_some(),
    };
    let opening_copy = options.copy_to.as_ref().map(|url| open(options, url).boxed());
    let (archive, present) = Box::pin(choice.choose(opening_copy)).await?;
    // `--no-encryption` turns this check off.
    if options.guards_encryption && options.keys.is_empty() {
        Box::pin(compare::refuse_unencrypted(&store, &archive)).await?;
    }
    Ok(ChosenArchive { store: keyed, archive, present, term: member.status.raft_term })
}

/// Opens the store at `url`, with the encryption keys.
async fn open(options: &Options, url: &str) -> Result<Keyed, BackupError> {
    let open = opener(url).map_err(|error| BackupError::new("BadInput", error))?;
    Ok(Keyed::new(open().await?, options.keys.clone()))
}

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
                 `latest` in the copy may be a history that a restore has undone"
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
