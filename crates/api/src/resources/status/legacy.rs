//! Reads the state that a stored status without `records` has only in its messages. No other code parses a message of ours.
//!
//! The words here are those of the releases, and never change. Each function is for data that lacks the newer field.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use super::records::{LaterRecord, Records, RestoredInPlace};
use crate::names::condition::{BACKUP_HEALTHY, LATER_DATA};

/// `message` and `generation` are those of the status, and `last_restore` is that field's message.
pub(super) fn records(
    message: Option<&str>,
    generation: Option<i64>,
    conditions: &[Condition],
    last_restore: Option<&str>,
) -> Records {
    let message_of = |type_: &str| {
        conditions.iter().find(|it| it.type_ == type_).map_or("", |it| it.message.as_str())
    };
    let is_future = message.is_some_and(|it| it.contains("was in the future when it was set"));
    Records {
        backups_lost: time_of_loss(message_of(BACKUP_HEALTHY)),
        volume_lost: message_of(BACKUP_HEALTHY).contains("were lost with a volume"),
        later_data: later_data(message_of(LATER_DATA)),
        future_target: generation.filter(|_| is_future),
        restored_in_place: last_restore.and_then(restored_in_place),
        ..Records::default()
    }
}

fn time_of_loss(message: &str) -> Option<Time> {
    let (_, rest) = message.split_once("disappeared from the store shortly before ")?;
    rest.split(": ").next()?.parse().ok().map(Time)
}

fn later_data(message: &str) -> Option<LaterRecord> {
    let (_, rest) = message.split_once("(UID ")?;
    let (uid, rest) = rest.split_once(", revision ")?;
    let (revision, _) = rest.split_once(',')?;
    Some(LaterRecord { cluster_uid: uid.to_owned(), revision: revision.parse().ok()? })
}

fn restored_in_place(message: &str) -> Option<RestoredInPlace> {
    let rest = message.strip_prefix("restored in place, as EtcdRestore ")?;
    let (name, description) = rest.split_once(" asks: ")?;
    Some(RestoredInPlace { name: name.to_owned(), description: description.to_owned() })
}

/// Whether the message of a `Backup` says that it was lost with its volume.
pub fn is_lost_backup(message: &str) -> bool {
    message.starts_with("lost: the volume on which it lay was deleted")
}
