//! Reports etcd's state, and notices a restore that no change log reacts to.

use std::time::Duration;

use api::internal::Progress;
use etcd::{ClusterId, MemberId, Window};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::reporter::Board;
use crate::backup::continuity::has_lost_majority;
use crate::change_log::{Present, members::present};
use crate::checks::Subject;
use crate::error::BackupError;
use crate::members::EtcdConnection;
use crate::members::choice::{self, Purpose};
use crate::members::source::ReachableMember;
use crate::scheduler::{Command, SharedState};

const INTERVAL: Duration = Duration::from_secs(2);
/// After this many reads the members are discovered again.
const READS: u32 = 20;
/// Between two backups after outages, so that an unstable etcd gets no more load.
const BACKUP_PAUSE: Duration = Duration::from_mins(5);

/// A restore can keep the cluster ID and raise the revision, but it always interrupts etcd. Without a change log,
/// nothing else would show it, so each interruption is followed by a backup.
struct Outages {
    term: u64,
    is_backup_due: bool,
    ordered: Option<Instant>,
}

impl Outages {
    /// Call this when a member has answered. An election shows a restart that happened between two reads.
    fn see(&mut self, term: u64, commands: &mpsc::Sender<Command>) {
        self.is_backup_due |= self.term != term;
        self.term = term;
        let may_order = self.ordered.is_none_or(|time| time.elapsed() > BACKUP_PAUSE);
        if self.is_backup_due && may_order && commands.try_send(Command::BackupDue).is_ok() {
            self.is_backup_due = false;
            self.ordered = Some(Instant::now());
        }
    }
}

/// A member that is in contact with a majority.
pub(super) async fn connect(
    members: &EtcdConnection,
    board: &Board,
) -> Result<ReachableMember, BackupError> {
    let connecting = async {
        let found = members.find(None, Window::default()).await?;
        let chosen = choice::choose(&found, Purpose::Regular, None)?;
        board.update_etcd(|etcd| {
            etcd.version.clone_from(&chosen.status.version);
            etcd.cluster_id = chosen.status.cluster_id.to_string();
            etcd.revision = chosen.status.revision;
            etcd.members = u32::try_from(found.len()).unwrap_or(u32::MAX);
        });
        read(chosen).await?;
        Ok::<_, BackupError>(chosen.clone())
    };
    let connected = Box::pin(connecting).await;
    board.report(Subject::Etcd, connected.as_ref().err().cloned());
    connected
}

pub(super) async fn read(member: &ReachableMember) -> Result<Present, BackupError> {
    present(&member.client).await.map_err(|error| {
        BackupError::new(error.reason(), format!("cannot read from {}: {error}", member.url))
    })
}

/// Returns etcd's cluster ID as soon as the archive must be chosen again. `last` and `term` are from the last choice.
pub(super) async fn until_replaced(
    members: &EtcdConnection,
    board: &Board,
    shared: &SharedState,
    commands: mpsc::Sender<Command>,
    mut last: Present,
    term: u64,
) -> ClusterId {
    // The log starts another history in the same archive by itself.
    let has_log = shared.log.writer().is_some();
    let mut outages = Outages { term, is_backup_due: false, ordered: None };
    let mut voters = Vec::new();
    loop {
        sleep(INTERVAL).await;
        let Ok(member) = connect(members, board).await else {
            outages.is_backup_due = true;
            continue;
        };
        if let Some(present) = voters_of(&member).await {
            // Only the next backup shows whether the others go on without this member.
            if has_lost_majority(&voters, &present) {
                drop(commands.try_send(Command::BackupDue));
            }
            voters = present;
        }
        for _ in 0..READS {
            // Read before etcd's state, so that the backup is older than that state.
            let stored = shared.status.current().recent_backup.map_or(0, |it| it.revision);
            let Ok(present) = read(&member).await else {
                outages.is_backup_due = true;
                break;
            };
            let revision = present.revision.cast_signed();
            let is_behind = |earlier| present.progress().gone_back_from(earlier).is_some();
            let has_gone_back =
                is_behind(Progress::at(stored)) || !has_log && is_behind(last.progress());
            if present.cluster != last.cluster || has_gone_back {
                return ClusterId(present.cluster);
            }
            if !has_log && let Ok(status) = member.client.status().await {
                outages.see(status.raft_term, &commands);
            }
            board.update_etcd(|etcd| etcd.revision = revision);
            last = present;
            sleep(INTERVAL).await;
        }
    }
}

async fn voters_of(member: &ReachableMember) -> Option<Vec<MemberId>> {
    let list = member.client.member_list().await.ok()?;
    Some(list.members.iter().filter(|it| !it.is_learner).map(|it| it.id).collect())
}
