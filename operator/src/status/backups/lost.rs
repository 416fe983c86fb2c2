//! Backups that have disappeared from the store, in the condition `BackupHealthy`. Pure.

use api::condition::{BACKUPS_DISAPPEARED, reason};
use api::sidecar::{LostBackups, SidecarStatus};
use jiff::{SignedDuration, Timestamp};

use crate::k8s::seconds;
use crate::status::backups::health::{BackupCondition, unhealthy};

/// For how long the message names a loss that a new backup has made up for.
const NAMED_FOR: SignedDuration = SignedDuration::from_hours(24);

fn lost(status: Option<&SidecarStatus>) -> Option<&LostBackups> {
    status?.protection.as_ref()?.lost.as_ref()
}

/// The condition while the store has no current backup. `remedy` says how one gets there.
pub(super) fn unprotected(status: Option<&SidecarStatus>, remedy: &str) -> Option<BackupCondition> {
    let is_open = !lost(status)?.is_replaced;
    is_open.then(|| unhealthy(reason::BACKUPS_LOST, format!("the newest backup is gone: {remedy}")))
}

/// The sentence about the last loss.
pub(super) fn note(status: Option<&SidecarStatus>, now: Timestamp) -> Option<String> {
    let lost = lost(status)?;
    if lost.is_replaced && now.duration_since(lost.noticed) > NAMED_FOR {
        return None;
    }
    let backups = match lost.backups {
        1 => "1 backup".to_owned(),
        count => format!("{count} backups"),
    };
    Some(format!(
        "{backups} {BACKUPS_DISAPPEARED}{}: find out what deletes them, such as a lifecycle rule. In a bucket with \
         versioning, `etcd-backup-sidecar undelete` brings them back",
        seconds(lost.noticed).0
    ))
}

/// The time of the loss that a message names.
pub(super) fn named_in(message: &str) -> Option<&str> {
    message.split_once(BACKUPS_DISAPPEARED)?.1.split(' ').next()
}
