//! Orders the backup for a change of the declared users in the spec, or of their Secret.

use api::sidecar_protocol::BackupOrder;
use archive::formats::log::UsersChanged;
use tokio::sync::{mpsc, oneshot};

use crate::clock::now;
use crate::scheduler::{Command, SharedState};

/// Returns false if it is too soon after the last such backup.
pub(super) async fn order(shared: &SharedState, commands: &mpsc::Sender<Command>) -> bool {
    let is_rested = shared.newest_good().is_none_or(|newest| {
        let span = (newest.id.start(), newest.summary().finished);
        UsersChanged::may_follow(newest.stored.request.as_deref(), span, now())
    });
    if !is_rested {
        return false;
    }
    let id = format!("{}{:x}", UsersChanged::DECLARED, now().as_second());
    let order = BackupOrder { reason: "on-demand".to_owned(), ..BackupOrder::default() };
    let reply = oneshot::channel().0;
    commands.send(Command::Order { id, order, needed_for: None, reply }).await.is_ok()
}
