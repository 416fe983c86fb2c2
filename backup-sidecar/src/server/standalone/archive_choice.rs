//! Waits for etcd and the store, and chooses the archive that gets the backups.

use std::sync::Arc;
use std::time::Duration;

use archive::formats::{keyed::Keyed, layout::ArchivePath};
use archive::stores::Store;
use futures::FutureExt;
use tokio::time::{sleep, timeout};

use super::etcd_watch;
use super::options::Options;
use super::reporter::Reporter;
use crate::checks::Subject;
use crate::error::BackupError;
use crate::lineage::{archive_choice::ArchiveChoice, compare, present::Present};
use crate::members::source::ReachableMember;
use crate::server::settings::opener;

/// The pauses between attempts.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
const LONGEST_PAUSE: Duration = Duration::from_secs(10);
/// The limit for one attempt, which lists the stores a few times.
const TIMEOUT: Duration = Duration::from_mins(5);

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
