//! Reads where a cluster's data came from and what the user has declined, so that its backups can record that. Pure.

use api::names::annotations::{DECLINE_DATA, START_EMPTY};
use api::resources::Cluster;
use api::resources::status::{LastRestoreStatus, RestoreCause};
use api::sidecar_protocol::provenance::{Data, Others, Provenance, Start};
use kube::ResourceExt;

use crate::spec::confirmation::is_confirmed;
use crate::spec::origin::{self, uid_in};
use crate::spec::source;

/// What the sidecar is told.
pub fn of(cluster: &Cluster) -> Provenance {
    let (start, others) = start(cluster);
    let mut provenance = Provenance {
        start,
        others,
        restored_in_place: restored_in_place(cluster),
        declined: declined(cluster),
        ignores_later_data: origin::is_acknowledged(cluster),
        first_backup: None,
    };
    if declines_whatever_is_stored(&provenance) {
        provenance.first_backup = cluster.status.as_ref().and_then(|it| it.records().first_backup);
    }
    provenance
}

/// Such a choice names no revision, so it must be applied only once.
fn declines_whatever_is_stored(provenance: &Provenance) -> bool {
    matches!(provenance.start, Start::Moved { .. } | Start::Restored { is_rollback: true, .. })
        || provenance.others != Others::Undecided
        || provenance.ignores_later_data
        || !provenance.restored_in_place.is_empty()
}

/// The valid entries of the annotation. The condition `LaterData` keeps naming whatever an invalid one was meant for.
pub fn declined(cluster: &Cluster) -> Vec<Data> {
    let parse = |entry: &str| {
        let (uid, revision) = entry.trim().split_once(':')?;
        Some(Data { uid: uid.to_owned(), revision: revision.parse().ok()? })
    };
    let entries = cluster.annotations().get(DECLINE_DATA).into_iter().flat_map(|it| it.split(','));
    entries.filter_map(parse).collect()
}

fn start(cluster: &Cluster) -> (Start, Others) {
    let last_restore = cluster.status.as_ref().and_then(|status| status.last_restore.as_ref());
    let start = match (last_restore, origin::predecessor(cluster)) {
        (Some(last), _) if last.cause != RestoreCause::Manual => Start::Unknown,
        (last, _) if source::adoption(cluster).is_some() => {
            Start::Moved { revision: last.map_or(0, restored_revision) }
        }
        (Some(last), _) => return restored(cluster, last),
        (None, Some(uid)) => Start::TakenOver { uid: uid.clone() },
        (None, None) if is_confirmed(cluster, START_EMPTY) => {
            return (Start::Empty, Others::Declined);
        }
        (None, None) => Start::Empty,
    };
    (start, Others::Undecided)
}

fn restored(cluster: &Cluster, last: &LastRestoreStatus) -> (Start, Others) {
    let Some(uid) = uid_in(&last.backup.location) else { return Default::default() };
    let in_spec = cluster.spec.restore.as_ref().filter(|restore| origin::is_chosen(restore));
    let (is_rollback, others) = match (source::choice(cluster), in_spec) {
        (Some(choice), _) => (choice.contains('/'), Others::Declined),
        (None, Some(restore)) if !origin::wants_latest(cluster) => {
            (restore.target.is_some() || restore.backup.is_some(), Others::DeclinedBySpec)
        }
        (None, _) => (false, Others::Undecided),
    };
    let source = Data { uid, revision: restored_revision(last) };
    (Start::Restored { source, first_revision: last.revision.unsigned_abs(), is_rollback }, others)
}

fn restored_revision(last: &LastRestoreStatus) -> u64 {
    last.up_to.unwrap_or(last.backup.revision).unsigned_abs()
}

fn restored_in_place(cluster: &Cluster) -> Vec<Data> {
    let rows = cluster.status.iter().flat_map(|status| &status.in_place_restores);
    let sources = rows.filter(|row| row.has_succeeded()).filter_map(|row| {
        let uid = uid_in(&row.selected.backup.location)?;
        Some(Data { uid, revision: row.selected.revision.unsigned_abs() })
    });
    sources.filter(|source| Some(&source.uid) != cluster.metadata.uid.as_ref()).collect()
}

#[cfg(test)]
mod tests {
    use api::names::annotations::{IGNORE_LATER_DATA, LATEST_REVISION, RESTORE_FROM};
    use serde_json::json;

    use super::*;

    #[test]
    fn a_choice_comes_with_the_first_backup() {
        for (annotations, expected) in [
            (json!({}), None),
            (json!({START_EMPTY: "new"}), Some("b-1")),
            (json!({IGNORE_LATER_DATA: "new"}), Some("b-1")),
        ] {
            let cluster = json!({
                "metadata": {"uid": "new", "annotations": annotations},
                "spec": {"size": 1},
                "status": {"records": {"firstBackup": "b-1"}},
            });
            let provenance = of(&serde_json::from_value(cluster).unwrap());
            assert_eq!(provenance.first_backup.as_deref(), expected, "{annotations}");
        }
    }

    #[test]
    fn only_the_user_s_own_choice_declines_data() {
        let (from_git, target) =
            (json!({"ifNoBackup": "Wait"}), json!({"target": {"revision": 5}}));
        for (restore, annotations, is_rollback, others) in [
            (&from_git, json!({}), false, Others::Undecided),
            (&from_git, json!({RESTORE_FROM: "earlier/old"}), false, Others::Undecided),
            (&from_git, json!({RESTORE_FROM: "new/old"}), false, Others::Declined),
            (&from_git, json!({RESTORE_FROM: "new/old/b-1"}), true, Others::Declined),
            (&target, json!({}), true, Others::DeclinedBySpec),
            (&target, json!({LATEST_REVISION: "5"}), false, Others::Undecided),
        ] {
            let time = "2026-11-24T03:00:00Z";
            let backup = json!({"id": "b-1", "manifestDigest": "d", "revision": 2, "finishTime": time,
                                "location": "file:///b/v1/shop/kv/old/snapshots/b-1"});
            let cluster = json!({
                "metadata": {"uid": "new", "annotations": annotations},
                "spec": {"size": 1, "restore": restore},
                "status": {"lastRestore": {"cause": "Manual", "backup": backup, "revision": 9, "upTo": 5, "time": time}},
            });
            let source = Data { uid: "old".into(), revision: 5 };
            let expected = (Start::Restored { source, first_revision: 9, is_rollback }, others);
            assert_eq!(start(&serde_json::from_value(cluster).unwrap()), expected, "{annotations}");
        }
    }
}
