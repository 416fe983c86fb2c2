//! Which backups a recovery may use if etcd has gone back, and the store has two histories. Pure.
//!
//! The planner prefers the highest revision, which may belong to the abandoned history. So it sees only what was chosen.

use api::annotations::RECOVER_FROM;
use api::condition::reason;
use kube::ResourceExt;
use planner::{Archive, BackupRef, OrderState};

use crate::observe::restore_kind::RestoreKind;
use crate::observe::state::ClusterState;
use crate::sidecar::watch::SidecarReport;

/// Where the manual explains the choice.
pub const RUNBOOK: &str = "docs/runbook.md#etcd-has-gone-back";

/// The archive for the planner, or what the user has to do before a recovery may begin.
pub fn narrow(
    archive: Archive,
    current: &ClusterState,
    seen: &SidecarReport,
) -> Result<Archive, String> {
    let record = &current.observed.record;
    let is_down = current.members().is_none() || record.restore.is_some();
    let (Archive::Known { backups, order, .. }, true) = (&archive, is_down) else {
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
    let Some(why) = divergence(current, seen) else { return Ok(archive) };
    let Some(chosen) = saved.or_else(|| named(current, backups)) else {
        let name = &current.name;
        return Err(format!(
            "the recovery waits for you to choose a history: {why}; name the last backup of one with `kubectl -n {} \
             annotate --overwrite etcd/{} {RECOVER_FROM}=BACKUP_ID`",
            name.namespace, name.name
        ));
    };
    // A survivor is deleted only while its backup is listed.
    let of_survivor = match order {
        OrderState::Stored(backup) => Some(&backup.id),
        _ => current
            .cluster
            .status
            .as_ref()
            .and_then(|it| Some(&it.restore.as_ref()?.saved.as_ref()?.id)),
    };
    let usable = backups.iter().filter(|it| it.id == chosen.id || Some(&it.id) == of_survivor);
    Ok(Archive::Known {
        backups: usable.cloned().collect(),
        unusable: Vec::new(),
        order: order.clone(),
    })
}

/// Until the sidecar has listed the store, the condition counts.
fn divergence<'a>(current: &'a ClusterState, seen: &'a SidecarReport) -> Option<&'a str> {
    if let Some(report) = seen.status.as_ref().filter(|it| !it.unlisted) {
        return Some(&report.diverged.as_ref()?.message);
    }
    let mut conditions = current.cluster.status.as_ref()?.conditions.iter();
    Some(&conditions.find(|it| it.reason == reason::HISTORY_DIVERGED)?.message)
}

/// An annotation that is left from an earlier recovery names a backup of an earlier etcd cluster, and chooses nothing.
fn named<'a>(current: &ClusterState, backups: &'a [BackupRef]) -> Option<&'a BackupRef> {
    let id = current.cluster.annotations().get(RECOVER_FROM)?;
    let is_current = |backup: &BackupRef| backup.cluster_id == current.observed.record.cluster_id;
    let backup = backups.iter().find(|backup| backup.id == *id)?;
    (is_current(backup) || !backups.iter().any(is_current)).then_some(backup)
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
}
