//! Reads the state that earlier releases kept only in conditions and messages. No other code parses a message of ours.
//!
//! The words here are those of the releases, and never change. Each function is for data that lacks the newer field.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use super::problem::Problem;
use super::records::{LaterRecord, Records, RestoredInPlace};
use crate::names::condition::status::{FALSE, TRUE};
use crate::names::condition::{
    AUTH_READY, AVAILABLE, BACKUP_HEALTHY, DEGRADED, LATER_DATA, READY, REBUILDABLE, RECOVERING,
    STALLED,
};
use crate::names::reason::{Need, Rank, Reason};

/// The problems that the conditions of a release up to 0.1.2 report. What they also remember goes into `records`.
pub(super) fn problems(conditions: &[Condition], records: &mut Records) -> Vec<Problem> {
    let mut problems = Vec::new();
    for it in conditions {
        match (&*it.type_, it.status == TRUE, &*it.reason) {
            (AUTH_READY, true, "AuthEnabled") => records.is_authenticated = true,
            (BACKUP_HEALTHY, _, "HistoryDiverged") => records.has_diverged = true,
            (LATER_DATA, _, reason) if reason != "OtherData" => records.is_comparing = true,
            (RECOVERING, true, _) => {
                records.recovering_since = Some(it.last_transition_time.clone());
            }
            (READY, true, _) => records.ready_generation = it.observed_generation,
            (REBUILDABLE, true, _) => records.rebuildable_generation = it.observed_generation,
            _ => {}
        }
        let find =
            |condition| Some(Problem::new(Reason::find(&it.reason, condition)?, &it.message));
        let summarized = || find(DEGRADED).or_else(|| find(""));
        problems.extend(match &*it.type_ {
            AVAILABLE if it.status == TRUE || it.reason == "Hibernated" => None,
            AVAILABLE => summarized().map(|it| Problem { rank: Rank::Outage, follows: true, ..it }),
            STALLED => {
                summarized().map(|it| Problem { rank: Rank::Members, ..it.needing(Need::User) })
            }
            BACKUP_HEALTHY if it.status == FALSE => find(BACKUP_HEALTHY)
                .or_else(|| Some(Problem::new(Reason::BackupFailed, &it.message))),
            BACKUP_HEALTHY if it.status == TRUE && records.backups_lost.is_some() => {
                Some(Problem::new(Reason::BackupsDisappeared, &it.message))
            }
            LATER_DATA if it.reason == "LaterVolumes" => {
                Some(Problem::new(Reason::LaterBackups, &it.message))
            }
            // Only the spec says whether this is a problem.
            REBUILDABLE => None,
            own => find(own).filter(|problem| problem.status() == it.status),
        });
    }
    problems
}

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
