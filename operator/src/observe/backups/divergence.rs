//! Which backups a recovery may use if etcd has gone back, and the store has two histories. Pure.
//!
//! The planner prefers the highest revision, which may belong to the abandoned history. So it sees only what was chosen.

use std::cmp::Reverse;

use api::names::annotations::RECOVER_FROM;
use api::resources::status::{Choice, Question};
use kube::ResourceExt;
use planner::{Archive, BackupRef, OrderState};

use crate::observe::backups::restore_kind::RestoreKind;
use crate::observe::state::ClusterState;
use crate::sidecar::watch::SidecarReport;
use crate::spec::question;

/// Where the manual explains the choice.
pub const REPAIR: &str = "docs/rare.md#etcd-has-gone-back";

/// Keeps the status small if the sidecar does not say which backups end the histories.
const MOST_OFFERED: usize = 8;
const PROBLEM: &str = "etcd's data went back without a restore, as when a volume is reverted, so the recovery \
                       waits for you to choose a timeline";

/// The archive for the planner, or what the user has to answer before a recovery may begin.
pub fn narrow(
    archive: Archive,
    current: &ClusterState,
    seen: &SidecarReport,
) -> Result<Archive, Question> {
    let record = &current.observed.record;
    let is_down = current.members().is_none() || record.restore.is_some();
    let (Archive::Known { backups, unusable, order }, true) = (&archive, is_down) else {
        return Ok(archive);
    };
    let saved = match RestoreKind::of(current) {
        RestoreKind::Requested
        | RestoreKind::Copy
        | RestoreKind::InPlace(_)
        | RestoreKind::Repeat(_) => return Ok(archive),
        RestoreKind::Waking | RestoreKind::GivenUp(_) => {
            record.hibernation.as_ref().and_then(|it| it.backup.as_ref())
        }
        RestoreKind::Recovery => None,
    };
    // If the first store fails, the recovery must go on from the copy.
    if seen.status.as_ref().is_some_and(|it| it.unlisted && it.failing.is_none()) {
        return Ok(Archive::Unknown("the sidecar has not listed the store yet".into()));
    }
    if !has_diverged(current, seen) {
        return Ok(archive);
    }
    let Some(chosen) = saved.or_else(|| named(current, backups)) else {
        let offered = offered(current, backups, seen);
        if offered.is_empty() {
            return Ok(archive);
        }
        let choices = offered.iter().map(|backup| recover_from(backup, &offered)).collect();
        return Err(question::question(PROBLEM.into(), choices));
    };
    let status = current.cluster.status.as_ref();
    // A survivor is deleted only while its backup is listed.
    let of_survivor = match order {
        OrderState::Stored(backup) => Some(&backup.id),
        _ => status.and_then(|it| Some(&it.restore.as_ref()?.saved.as_ref()?.id)),
    };
    let usable = backups.iter().filter(|it| it.id == chosen.id || Some(&it.id) == of_survivor);
    Ok(Archive::Known {
        backups: usable.cloned().collect(),
        unusable: unusable.iter().filter(|it| it.id == chosen.id).cloned().collect(),
        order: order.clone(),
    })
}

/// Until the sidecar has listed the store, the record counts.
pub fn has_diverged(current: &ClusterState, seen: &SidecarReport) -> bool {
    if let Some(report) = seen.status.as_ref().filter(|it| !it.unlisted) {
        return report.diverged.is_some();
    }
    crate::record::records(&current.cluster).is_some_and(|it| it.has_diverged)
}

/// The backups of the present etcd cluster, or all if it has none.
fn eligible<'a>(current: &ClusterState, backups: &'a [BackupRef]) -> Vec<&'a BackupRef> {
    let is_current = |backup: &BackupRef| backup.cluster_id == current.observed.record.cluster_id;
    let has_current = backups.iter().any(is_current);
    backups.iter().filter(|backup| !has_current || is_current(backup)).collect()
}

/// An annotation that is left from an earlier recovery names a backup of an earlier etcd cluster, and chooses nothing.
fn named<'a>(current: &ClusterState, backups: &'a [BackupRef]) -> Option<&'a BackupRef> {
    let id = current.cluster.annotations().get(RECOVER_FROM)?;
    eligible(current, backups).into_iter().find(|backup| backup.id == *id)
}

/// The last backup of each history, oldest first. If the sidecar does not name two usable ones, the backup with the
/// highest revision and the latest ones.
fn offered<'a>(
    current: &ClusterState,
    backups: &'a [BackupRef],
    seen: &SidecarReport,
) -> Vec<&'a BackupRef> {
    let mut all = eligible(current, backups);
    let ends = seen.status.as_ref().map_or(&[][..], |report| report.histories.as_slice());
    if all.iter().filter(|backup| ends.contains(&backup.id)).count() > 1 {
        all.retain(|backup| ends.contains(&backup.id));
    }
    let highest = all.iter().map(|backup| backup.revision).max();
    all.sort_by_key(|backup| Reverse((Some(backup.revision) == highest, backup.finished)));
    all.truncate(MOST_OFFERED);
    all.sort_by_key(|backup| (backup.finished, backup.revision));
    all
}

fn recover_from(backup: &BackupRef, offered: &[&BackupRef]) -> Choice {
    let describe = |it: &BackupRef| {
        format!("backup {} (revision {}, taken {:.0})", it.id, it.revision, it.finished)
    };
    let others: Vec<_> = offered.iter().copied().filter(|it| it.id != backup.id).collect();
    let gives_up = match others.as_slice() {
        [other] => format!("the writes that only {} and its change log have", describe(other)),
        _ => "the writes that only other backups and their change logs have".to_owned(),
    };
    let effect = format!(
        "the cluster is restored from {} and its change log, unless a surviving member has a higher revision",
        describe(backup)
    );
    let choice = question::choice(RECOVER_FROM, backup.id.clone(), effect, gives_up);
    question::with_suffix(choice, &backup.id)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::{from_value, json};

    use super::*;
    use crate::observe::state::fixture::{pinned, state};
    use crate::record::restore::backup;

    #[test]
    fn a_recovery_uses_only_the_chosen_history() {
        let backups =
            [("abandoned", 0xc2), ("present", 0xc2), ("earlier", 0xc1)].map(|(id, etcd)| {
                BackupRef {
                    cluster_id: Some(etcd),
                    ..backup(&from_value(pinned("u-1", id)).unwrap())
                }
            });
        let archive = Archive::Known {
            backups: backups.into(),
            unusable: Vec::new(),
            order: OrderState::None,
        };
        let diverged =
            json!({"protection": {"diverged": {"reason": "HistoryDiverged", "message": "why"}}});
        for (report, choice, expected) in [
            (&json!({}), "present", Some("abandoned present earlier")),
            (&json!({"unlisted": true}), "", Some("")),
            (&diverged, "", None),
            (&diverged, "earlier", None),
            (&diverged, "present", Some("present")),
            (&diverged, "abandoned", Some("abandoned")),
        ] {
            let mut current =
                state(&json!({"size": 1}), &json!({"served": true, "clusterId": "c2"}));
            Arc::make_mut(&mut current.cluster)
                .annotations_mut()
                .insert(RECOVER_FROM.into(), choice.into());
            let status = Some(Arc::new(from_value(report.clone()).unwrap()));
            let seen = SidecarReport { status, ..SidecarReport::default() };
            let narrowed = narrow(archive.clone(), &current, &seen).ok();
            let ids = narrowed
                .map(|it| it.backups().iter().map(|it| &*it.id).collect::<Vec<_>>().join(" "));
            assert_eq!(ids.as_deref(), expected, "{report} {choice}");
        }
    }

    #[test]
    fn the_question_offers_the_last_backup_of_each_history() {
        let backups = [("first", 5), ("abandoned", 30), ("present", 12)].map(|(id, revision)| {
            BackupRef { revision, ..backup(&from_value(pinned("u-1", id)).unwrap()) }
        });
        let archive = Archive::Known {
            backups: backups.into(),
            unusable: Vec::new(),
            order: OrderState::None,
        };
        let current = state(&json!({"size": 1}), &json!({"served": true, "clusterId": "c2"}));
        let asked = |histories: &[&str]| {
            let report = json!({"protection": {
                "diverged": {"reason": "HistoryDiverged", "message": "why"},
                "evidence": {"histories": histories},
            }});
            let status = Some(Arc::new(from_value(report).unwrap()));
            let seen = SidecarReport { status, ..SidecarReport::default() };
            narrow(archive.clone(), &current, &seen).unwrap_err().choices
        };
        let [present, abandoned]: [Choice; 2] =
            asked(&["abandoned", "present"]).try_into().unwrap();
        assert_eq!(abandoned.name, "recover-from-abandoned");
        assert_eq!(json!(present.annotations), json!({RECOVER_FROM: "present"}));
        assert!(present.gives_up.contains("backup abandoned (revision 30,"), "{present:?}");
        assert_eq!(asked(&[]).len(), 3, "the sidecar has not named the histories");
    }
}
