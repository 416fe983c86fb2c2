//! Polls etcd to report its state, and to notice that it was restored or replaced.
//!
//! Its backups may then belong into another archive. The change log notices most restores too, but it is optional.

use std::time::Duration;

use etcd::{ClusterId, MemberId, Window};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::reporter::Reporter;
use crate::checks::Subject;
use crate::error::BackupError;
use crate::lineage::continuity::has_lost_majority;
use crate::lineage::present::{Present, read};
use crate::members::EtcdConnection;
use crate::members::choice::{self, Purpose};
use crate::members::source::ReachableMember;
use crate::scheduler::{Command, SharedState};

const INTERVAL: Duration = Duration::from_secs(2);
/// After this many reads the members are discovered again.
const READS: u32 = 20;
/// The least time between two backups after outages, so that an unstable etcd gets no more load.
const BACKUP_PAUSE: Duration = Duration::from_mins(5);

/// Requests a backup after each interruption of etcd, if there is no change log. A restore can keep the cluster ID and
/// raise the revision, so that only a backup's comparison of keys shows it. But a restore always interrupts etcd.
struct Outages {
    term: u64,
    is_backup_due: bool,
    last_request: Option<Instant>,
}

impl Outages {
    /// Records that a member has answered with this Raft term, and requests the backup if one is due. A new term counts
    /// as an interruption, because etcd may have restarted between two reads.
    fn note_answer(&mut self, term: u64, commands: &mpsc::Sender<Command>) {
        self.is_backup_due |= self.term != term;
        self.term = term;
        let may_request = self.last_request.is_none_or(|time| time.elapsed() > BACKUP_PAUSE);
        if self.is_backup_due && may_request && commands.try_send(Command::BackupDue).is_ok() {
            self.is_backup_due = false;
            self.last_request = Some(Instant::now());
        }
    }
}

/// Returns a member that is in contact with a majority. Reports etcd's state, or the failure, in the status.
pub(super) async fn connect(
    members: &EtcdConnection,
    reporter: &Reporter,
) -> Result<ReachableMember, BackupError> {
    let connecting = async {
        let expected_cluster = None;
        let http2_window = Window::default();
        let found = members.find(expected_cluster, http2_window).await?;
        let required_url = None;
        let chosen = choice::choose(&found, Purpose::Regular, required_url)?;
        reporter.update_etcd(|etcd| {
            etcd.version.clone_from(&chosen.status.version);
            etcd.cluster_id = chosen.status.cluster_id.to_string();
            etcd.revision = chosen.status.revision;
            etcd.members = u32::try_from(found.len()).unwrap_or(u32::MAX);
        });
        // Only a member that reaches a majority can answer this read.
        read(chosen).await?;
        Ok::<_, BackupError>(chosen.clone())
    };
    let connected = Box::pin(connecting).await;
    reporter.report(Subject::Etcd, connected.as_ref().err().cloned());
    connected
}

/// Waits until etcd has another cluster ID or has gone back, and returns its cluster ID. The caller then chooses the
/// archive again. `last` and `term` are etcd's state when the current archive was chosen.
pub(super) async fn until_replaced(
    members: &EtcdConnection,
    reporter: &Reporter,
    shared: &SharedState,
    commands: mpsc::Sender<Command>,
    mut last: Present,
    term: u64,
) -> ClusterId {
    let has_log = shared.log.writer().is_some();
    let mut outages = Outages { term, is_backup_due: false, last_request: None };
    let mut voters = Vec::new();
    loop {
        sleep(INTERVAL).await;
        let Ok(member) = connect(members, reporter).await else {
            outages.is_backup_due = true;
            continue;
        };
        if let Some(listed_voters) = voters_of(&member).await {
            // If most of the earlier voters are no longer listed, the member may have been restarted with
            // `--force-new-cluster`, which keeps its IDs and its data. The next backup checks whether the other members
            // go on without it. It notices the loss by itself, so a request that is dropped only delays that check.
            if has_lost_majority(&voters, &listed_voters) {
                drop(commands.try_send(Command::BackupDue));
            }
            voters = listed_voters;
        }
        for _ in 0..READS {
            // Read this before etcd's state, or a backup that finishes in between would make etcd seem to have gone
            // back. `recent_backup` is the archive's newest good backup. Without one the revision is 0, which etcd
            // cannot be behind.
            let backup_revision = shared.status.current().recent_backup.map_or(0, |it| it.revision);
            let Ok(present) = read(&member).await else {
                outages.is_backup_due = true;
                break;
            };
            let revision = present.revision.cast_signed();
            if present.is_replaced_since(&last, backup_revision, has_log) {
                return ClusterId(present.cluster);
            }
            if !has_log && let Ok(status) = member.client.status().await {
                outages.note_answer(status.raft_term, &commands);
            }
            reporter.update_etcd(|etcd| etcd.revision = revision);
            last = present;
            sleep(INTERVAL).await;
        }
    }
}

async fn voters_of(member: &ReachableMember) -> Option<Vec<MemberId>> {
    let list = member.client.member_list().await.ok()?;
    Some(list.members.iter().filter(|it| !it.is_learner).map(|it| it.id).collect())
}
